// A parked event is one that some tables go on without. An event is parked when a rule fails for it in the replay after an erasure, or
// when an operator says so. Both follow from the log, so every node and every rebuild parks the same events.
import { allTargets, readRules, readTables } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import type { Erasure, Progress, Stop } from './messages.js'
import { readViewsAndFunctions, withReaders } from './readers.js'

/** A backfill tries parked events again. Their rows stay as `is_retried`, which allows them to fail once more. */
export const parkingSql = `
CREATE TABLE craton.parked (
  relation oid, position bigint, rule text NOT NULL, error text NOT NULL, reason text NOT NULL, is_retried boolean NOT NULL DEFAULT false,
  PRIMARY KEY (relation, position)
);
CREATE VIEW craton.parked_events AS SELECT relname::text AS "table", position, stream, type, rule, reason, error
  FROM craton.parked JOIN pg_class c ON c.oid = relation JOIN public.events USING (position) WHERE NOT is_retried;

CREATE FUNCTION craton.park(tables oid[], at bigint, applied_at bigint, failed text, message text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE why text := (SELECT max(reason) FROM craton.parked WHERE relation = ANY (tables) AND position = at);
BEGIN
  IF why IS NULL AND NOT (SELECT applied_at < erasure
    AND NOT stopped_at_erasure @> jsonb_build_array(jsonb_build_object('rule', failed, 'position', at)) FROM craton.progress)
  THEN RETURN false; END IF;
  INSERT INTO craton.parked SELECT unnest(tables), at, failed, message, coalesce(why, 'erasure')
    ON CONFLICT (relation, position) DO UPDATE SET rule = failed, error = message, is_retried = false;
  RETURN true;
END $$;
`

/** Its links stand among its stops, because another column would make every node rebuild its tables. */
export async function noteErasure(
  runner: Runner,
  { position, stopped, links }: Erasure,
): Promise<void> {
  await runner.query(
    'UPDATE craton.progress SET erasure = $1, stopped_at_erasure = $2::text::jsonb',
    [position, JSON.stringify(links === undefined ? stopped : [...stopped, { links }])],
  )
}

/** Whether the last erasure is after a position, and its replay follows constraints. */
export const followsConstraintsAt = (runner: Runner, position: number): Promise<boolean> =>
  selectValue<boolean>(
    runner,
    `erasure > ${position} AND stopped_at_erasure @> '[{"links": "constraints"}]' FROM craton.progress`,
  )

/** What queries must know about the tables. */
export async function readCondition(runner: Runner): Promise<Omit<Progress, 'position'>> {
  const { rows: stopped } = await runner.query<Stop>(`
    SELECT relname::text AS "table", position, rule, error FROM craton.failures JOIN pg_class c ON c.oid = relation ORDER BY 1`)
  const { rows: parked } = await runner.query<{ table: string; count: number }>(`
    SELECT relname::text AS "table", count(*)::int FROM craton.parked JOIN pg_class c ON c.oid = relation
    WHERE NOT is_retried GROUP BY 1 ORDER BY 1`)
  const { rows: migrations } = await runner.query<{ name: string; error: string }>(`
    SELECT DISTINCT ON (name) name, error FROM craton.migrations
    WHERE name NOT IN (SELECT name FROM craton.migrations WHERE error IS NULL) ORDER BY name, position`)
  const backfilled = await selectValue<string[] | null>(runner, 'backfilled FROM craton.progress')
  const { views, functions } = await readViewsAndFunctions(runner)
  const readers = [...views, ...functions, ...(await readRules(runner))]
  const readersOf = (tables: readonly string[]): string[] => withReaders(tables, readers)
  const messages = [
    ...stopped.map(({ table, position, error }) => ({
      table,
      message: `table ${table} is stopped, and lacks the events from position ${position} on: ${error}; replace its rule, or park the event`,
    })),
    ...parked.map(({ table, count }) => ({
      table,
      message: `table ${table} is incomplete: it lacks ${count} parked event${count === 1 ? '' : 's'}; see craton.parked_events`,
    })),
  ]
  return {
    failed: stopped.map(({ table }) => table),
    stopped,
    failedMigrations: migrations.map(({ name }) => name),
    warnings: [
      ...messages.map(({ table, message }) => ({ relations: readersOf([table]), message })),
      ...migrations.map(({ name, error }) => ({
        relations: null,
        message: `migration ${name} failed on this node, so the tables lack its changes: ${error}; apply a corrected migration of the same name`,
      })),
    ],
    backfilling: readersOf(backfilled ?? []),
  }
}

/** Parks the event at which a table is stopped. @returns the tables that go on; none if the table is not stopped there. */
export async function parkStopped(
  runner: Runner,
  table: string,
  position: number,
): Promise<string[]> {
  const tables = await readTables(runner)
  const oid = tables.find(({ name }) => name === table)?.oid ?? 0
  // The replay after an erasure may have parked it already.
  await runner.query(
    `UPDATE craton.parked SET reason = 'operator' WHERE position = $2
     AND rule = (SELECT rule FROM craton.parked WHERE relation = $1 AND position = $2)`,
    [oid, position],
  )
  const { rows } = await runner.query<{ relation: number }>(
    `WITH resumed AS (DELETE FROM craton.failures WHERE position = $2
       AND rule = (SELECT rule FROM craton.failures WHERE relation = $1 AND position = $2) RETURNING *)
     INSERT INTO craton.parked SELECT relation, position, rule, error, 'operator' FROM resumed RETURNING relation`,
    [oid, position],
  )
  const projections = allTargets(await readRules(runner))
  return tables
    .filter(
      ({ oid, name }) => rows.some((row) => row.relation === oid) && projections.includes(name),
    )
    .map(({ name }) => name)
}
