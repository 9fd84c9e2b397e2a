// A backfill shows older events to the rules of some tables. It runs in steps, so queries of the other tables go on.
import type { Rule, Table } from './catalog.js'
import { allTargets, readRules } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import { findEmptyReferrers } from './dependencies.js'
import type { Links } from './messages.js'
import { quote, quoteAll } from './quoting.js'
import { readSequences, rewindSequences, usedBy } from './sequences.js'

/** `beside`: the other tables take new events meanwhile. `first`: new events wait, because the result could depend on how far the other
 *  tables are. `at-once`: queries wait too, because one could read a half-filled table through a function. */
export type BackfillMode = 'beside' | 'first' | 'at-once'

/** Lets the rules of these tables see the events after a position. @param cause the position of the migration or the parking. */
export async function beginBackfill(
  runner: Runner,
  tables: readonly string[],
  { after, cause }: { readonly after: number; readonly cause: number },
): Promise<void> {
  await runner.query(
    'UPDATE craton.progress SET backfilled = $1, backfill_position = $2, backfill_cause = $3, backfill_mode = $4',
    [tables, after, cause, await modeOf(runner, tables)],
  )
}

/** Puts tables back to their seeds: the rows that they had when they got their first rule, such as a total of 0. */
export async function resetTables(
  runner: Runner,
  tables: readonly Table[],
  links: Links,
): Promise<void> {
  const names = tables.map(({ name }) => name)
  const { own, shared } = await sequencesOf(runner, names)
  await rewindSequences(
    runner,
    own.filter((sequence) => !shared.includes(sequence)),
  )
  const used: Table[] = []
  for (const table of tables) if (!(await keepSeed(runner, table))) used.push(table)
  if (used.length > 0) {
    const referrers = links === 'constraints' ? await findEmptyReferrers(runner, names) : []
    await runner.exec(
      `TRUNCATE ${quoteAll([...names, ...referrers])}; SELECT craton.load_sequences()`,
    )
    // A table is older than those that refer to it.
    for (const table of tables.toSorted((one, other) => one.oid - other.oid))
      await plantSeed(runner, table)
    await runner.exec('SELECT craton.save_sequences()')
  }
  const oids = tables.map(({ oid }) => oid).join()
  await runner.exec(`
    DELETE FROM craton.failures WHERE relation IN (${oids});
    UPDATE craton.parked SET is_retried = true WHERE relation IN (${oids})`)
}

async function modeOf(runner: Runner, tables: readonly string[]): Promise<BackfillMode> {
  const others = allTargets(await readRules(runner)).filter((name) => !tables.includes(name))
  const code = await selectValue<string>(
    runner,
    `coalesce(lower(string_agg(pg_get_functiondef(p.oid), ' ')), '') FROM pg_proc p JOIN pg_language l ON l.oid = prolang
     WHERE pronamespace = 'public'::regnamespace AND prokind IN ('f', 'p') AND lanname IN ('sql', 'plpgsql')`,
  )
  const mentions = (name: string): boolean => code.includes(name.toLowerCase())
  if (tables.some(mentions)) return 'at-once'
  const { rows: links } = await runner.query(
    `SELECT 1 FROM pg_constraint JOIN pg_class a ON a.oid = conrelid JOIN pg_class b ON b.oid = confrelid
       WHERE ARRAY[a.relname, b.relname]::text[] && $1::text[] AND ARRAY[a.relname, b.relname]::text[] && $2::text[]
     UNION SELECT 1 FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
       WHERE NOT tgisinternal AND tgname <> '$history' AND relname::text = ANY ($1::text[])`,
    [tables, others],
  )
  const { shared } = await sequencesOf(runner, tables)
  const isLinked = links.length + shared.length > 0 || [...others, 'nextval'].some(mentions)
  return isLinked ? 'first' : 'beside'
}

/** The sequences that the rules of these tables use, and those of them that other rules use too. */
async function sequencesOf(runner: Runner, tables: readonly string[]) {
  const rules = await readRules(runner)
  const isOwn = ({ targets }: Rule): boolean => targets.some((name) => tables.includes(name))
  const own = usedBy(rules.filter(isOwn), await readSequences(runner))
  return {
    own,
    shared: usedBy(
      rules.filter((rule) => !isOwn(rule)),
      own,
    ),
  }
}

/** @returns false when the table had a rule before, and so has its seed. */
async function keepSeed(runner: Runner, { oid, name, columns }: Table): Promise<boolean> {
  const { affectedRows } = await runner.query(
    `INSERT INTO craton.seeds SELECT ${oid}, $1, (SELECT jsonb_agg(t.*) FROM ${quote(name)} t)
     WHERE ${oid} NOT IN (SELECT relation FROM craton.seeds)`,
    [columns.map((column) => column.name)],
  )
  return affectedRows === 1
}

/** Columns that were added since get their defaults. */
async function plantSeed(runner: Runner, { oid, name }: Table): Promise<void> {
  const list = await selectValue<string | null>(
    runner,
    `string_agg(quote_ident(attname), ', ') FROM craton.seeds JOIN pg_attribute ON attrelid = relation
     WHERE relation = ${oid} AND attname = ANY (columns) AND attgenerated = ''`,
  )
  if (list === null) return
  await runner.exec(`
    INSERT INTO ${quote(name)} (${list}) OVERRIDING SYSTEM VALUE SELECT ${list}
    FROM jsonb_populate_recordset(NULL::public.${quote(name)}, (SELECT rows FROM craton.seeds WHERE relation = ${oid}))`)
}
