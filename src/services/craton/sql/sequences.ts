// A sequence ignores rollbacks and skips values after a crash. So `craton.sequences` keeps the committed state of each, and every
// transaction that runs rules or a migration loads it first and saves it last. A sequence that follows positions also jumps ahead before
// each rule that uses it, so that an event gets the same number whichever events before it were erased.
import type { Rule } from './catalog.js'
import type { Runner } from './database.js'

export interface Sequence {
  readonly oid: number
  readonly name: string
  /** With its schema, and quoted. */
  readonly reference: string
  /** The tables that own it, or have it in a default. */
  readonly tables: readonly string[]
  readonly followsPosition: boolean
  /** Its next value when it got its first rule; null before. */
  readonly base: string | null
}

export const sequencesSql = `
CREATE TABLE craton.sequences (
  relation oid PRIMARY KEY, value bigint, is_called boolean, follows_position boolean NOT NULL, seed bigint, seed_is_called boolean
);

CREATE FUNCTION craton.load_sequences() RETURNS void LANGUAGE plpgsql
  AS $$ BEGIN PERFORM setval(relation::regclass, value, is_called) FROM craton.sequences; END $$;

CREATE FUNCTION craton.save_sequences() RETURNS void LANGUAGE plpgsql AS $$
DECLARE known oid; state record;
BEGIN
  FOR known IN SELECT relation FROM craton.sequences LOOP
    EXECUTE format('SELECT last_value, is_called FROM %s', known::regclass) INTO state;
    UPDATE craton.sequences SET value = state.last_value, is_called = state.is_called
      WHERE relation = known AND (value, is_called) IS DISTINCT FROM (state.last_value, state.is_called);
  END LOOP;
END $$;
`

const userSequences = `pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_namespace n ON n.oid = relnamespace
  WHERE nspname NOT IN ('craton', 'history') AND relpersistence <> 't'`
/** Room for every position, counting up by one. */
const canFollow = 'seqincrement = 1 AND NOT seqcycle AND seqmax >= 2147483647'

/** Records the sequences that a migration has left. @param followsPosition whether the new ones do. */
export async function adoptSequences(
  runner: Runner,
  rules: readonly Rule[],
  { followsPosition }: { readonly followsPosition: boolean },
): Promise<void> {
  const { rows: cached } = await runner.query<{ name: string }>(
    `SELECT seqrelid::regclass::text AS name FROM ${userSequences} AND seqcache > 1`,
  )
  for (const { name } of cached) await runner.exec(`ALTER SEQUENCE ${name} CACHE 1`)
  await runner.exec(`
    DELETE FROM craton.sequences WHERE relation NOT IN (SELECT seqrelid FROM pg_sequence);
    INSERT INTO craton.sequences (relation, follows_position) SELECT seqrelid, ${followsPosition} FROM ${userSequences} ON CONFLICT DO NOTHING;
    SELECT craton.save_sequences()`)
  await runner.query(
    'UPDATE craton.sequences SET seed = value, seed_is_called = is_called WHERE seed IS NULL AND relation = ANY ($1::oid[])',
    [usedBy(rules, await readSequences(runner)).map(({ oid }) => oid)],
  )
}

export async function readSequences(runner: Runner): Promise<Sequence[]> {
  const { rows } = await runner.query<Sequence>(`
    SELECT c.oid, relname::text AS name, format('%I.%I', nspname, relname) AS reference,
      follows_position AND ${canFollow} AS "followsPosition", (seed::numeric + seed_is_called::int)::text AS base,
      array(SELECT t.relname::text FROM pg_class t WHERE t.oid IN (
        SELECT refobjid FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid
        UNION SELECT adrelid FROM pg_depend JOIN pg_attrdef a ON a.oid = objid
          WHERE classid = 'pg_attrdef'::regclass AND refobjid = c.oid)) AS tables
    FROM craton.sequences, ${userSequences} AND seqrelid = relation ORDER BY c.oid`)
  return rows
}

export const usedBy = (rules: readonly Rule[], sequences: readonly Sequence[]): Sequence[] =>
  sequences.filter(({ name, tables }) =>
    rules.some(
      ({ uses, targets }) => uses.includes(name) || targets.some((table) => tables.includes(table)),
    ),
  )

/** PL/pgSQL that lets a rule's sequences jump to the position of `event`. */
export const advanceSql = (rule: Rule, sequences: readonly Sequence[]): string =>
  usedBy([rule], sequences)
    .filter(({ followsPosition }) => followsPosition)
    .map(
      ({ oid, reference, base }) =>
        `PERFORM setval(${oid}::oid::regclass, greatest(last_value + is_called::int, ${base ?? 0} + event.position), false) FROM ${reference};`,
    )
    .join('\n')

/** Puts sequences back to where they were when they got their first rule. */
export async function rewindSequences(
  runner: Runner,
  sequences: readonly Sequence[],
): Promise<void> {
  await runner.query(
    `UPDATE craton.sequences SET value = seed, is_called = seed_is_called FROM pg_sequence
     WHERE seqrelid = relation AND seed BETWEEN seqmin AND seqmax AND relation = ANY ($1::oid[])`,
    [sequences.map(({ oid }) => oid)],
  )
}
