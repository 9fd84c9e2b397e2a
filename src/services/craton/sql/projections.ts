// Events are copied into `events` in bulk, which fires no rule. A copy of each rule stands on a view of the schema `feed`, and is shown
// one event after the other. There `events` ends at that event, so a rule that reads it gets the same rows however the log was cut into batches.
import type { Rule } from './catalog.js'
import { readFailed, readRules, readTables } from './catalog.js'
import type { Engine, Runner } from './database.js'
import { asOwner, errorOf, execAsOwner, rehearse, selectValue } from './database.js'
import { eventsSoFar, projectorSql, quote, quoteAll } from './setup.js'

/** Events of one transaction. Each update of a row passes all versions that its transaction made before, so this stays small. */
const projectedAtOnce = 250

/** Stores rows of `events`, given as lines of COPY, and that the log was read up to a position. */
export async function storeEvents(
  database: Engine,
  lines: readonly string[],
  upTo: number,
): Promise<void> {
  const store = (): Promise<unknown> =>
    database.copy(
      `COPY events FROM STDIN; UPDATE craton.progress SET stored = ${upTo}`,
      lines.join(''),
    )
  if ((await errorOf(store())) === null) return
  await dropAddedIndexes(database)
  await store()
}

/** Runs the rules over the stored events that they have not seen. A rule that fails stops its own tables only. */
export async function project(database: Engine): Promise<{ readonly hasStopped: boolean }> {
  let hasStopped = false
  for (let count = projectedAtOnce; ;) {
    const step = execAsOwner(database, `SELECT craton.project(${count})`)
    if ((await errorOf(step)) === null) {
      if ((await step) === true) return { hasStopped }
    } else if (count > 1) count = Math.ceil(count / 2)
    else {
      await stopFailingRule(database)
      hasStopped = true
      count = projectedAtOnce
    }
  }
}

/** Lets those rules run that should: none of a stopped table, and during a backfill only its own. */
export async function armRules(runner: Runner): Promise<void> {
  await arm(runner, await readDueRules(runner))
}

export const disarmRules = (runner: Runner): Promise<unknown> =>
  runner.exec('DROP SCHEMA IF EXISTS feed CASCADE')

/** Does what autovacuum would: PostgreSQL has no background processes here. Rows of `events` never change. */
export async function vacuum(database: Engine): Promise<void> {
  const tables = (await readTables(database)).map(({ name }) => name)
  await database.exec('ANALYZE events')
  if (tables.length > 0) await database.exec(`VACUUM (ANALYZE) ${quoteAll(tables)}`)
}

async function readDueRules(runner: Runner): Promise<Rule[]> {
  const failed = await readFailed(runner)
  const backfilled = await selectValue<string[] | null>(runner, 'backfilled FROM craton.progress')
  const isDue = (table: string): boolean =>
    !failed.includes(table) && (backfilled?.includes(table) ?? true)
  return (await readRules(runner)).filter(({ targets }) => targets.every(isDue))
}

async function arm(runner: Runner, rules: readonly Rule[]): Promise<void> {
  await disarmRules(runner)
  const viewOf = (order: number): string => `feed."rule ${order}"`
  const copies = rules.map(
    ({ definition }, order) => `
    CREATE VIEW ${viewOf(order)} AS TABLE public.events;
    CREATE RULE "stored already" AS ON INSERT TO ${viewOf(order)} DO INSTEAD NOTHING;
    ${definition.replace(/(\bON INSERT TO\s+)\S+/, `$1${viewOf(order)}`)}`,
  )
  const steps = rules.map(
    (rule, order) =>
      `IF ${guardOf(rule)} THEN INSERT INTO ${viewOf(order)} VALUES (event.*); END IF;`,
  )
  await runner.exec(`
    CREATE SCHEMA feed; SET LOCAL search_path = feed, public;
    CREATE VIEW events AS ${eventsSoFar};
    ${copies.join('')}
    ${projectorSql(steps)};
    SET LOCAL search_path = public`)
}

/** How PostgreSQL prints a rule whose condition is `NEW.type = '…'`, alone or as the first of several that must all hold. */
const typeCondition =
  /^.*\n +ON INSERT TO \S+\n +WHERE (?:\(new\.type = ('[^']*')::text\) DO|\(\(new\.type = ('[^']*')::text\) AND) /

/** A statement costs nearly as much when its condition is false, and most rules are for one type of many. */
function guardOf({ definition }: Rule): string {
  const [, alone, first] = typeCondition.exec(definition) ?? []
  const type = alone ?? first
  return type === undefined ? 'true' : `event.type = ${type}`
}

/** Finds the rule that cannot take the next event. Each is tried with those before it, whose rows it may need. */
async function stopFailingRule(database: Engine): Promise<void> {
  const rules = await readDueRules(database)
  for (const [order, rule] of rules.entries()) {
    const error = await errorOf(
      rehearse(database, async (runner) => {
        await arm(runner, rules.slice(0, order + 1))
        await runner.exec('SELECT craton.project(1)')
        if (order === rules.length - 1) await runner.exec('SET CONSTRAINTS ALL IMMEDIATE')
      }),
    )
    if (error === null) continue
    await stop(
      database,
      withCompany(
        rule.targets,
        rules.map(({ targets }) => targets),
      ),
      error,
    )
    return
  }
}

function stop(database: Engine, tables: readonly string[], error: string): Promise<void> {
  return asOwner(database, async (runner) => {
    await runner.query(
      `INSERT INTO craton.failures SELECT name::regclass, (SELECT min(position) FROM events WHERE position > projected), $2
       FROM craton.progress, unnest($1::text[]) name`,
      [tables.map(quote), error],
    )
    await armRules(runner)
  })
}

/** The tables, and all that share a group with one of them, directly or through others. */
export function withCompany(
  tables: readonly string[],
  groups: readonly (readonly string[])[],
): string[] {
  const found = new Set(tables)
  for (const table of found) {
    for (const other of groups.filter((group) => group.includes(table)).flat()) found.add(other)
  }
  return [...found]
}

/** An index that a migration put on `events` may fail for an event, by a cast for example. Without it every answer is the same. */
function dropAddedIndexes(database: Engine): Promise<void> {
  return asOwner(database, async (runner) => {
    const names = await selectValue<string[]>(
      runner,
      `array(SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = 'events'::regclass
             EXCEPT VALUES ('events_pkey'), ('events_by_stream'))`,
    )
    if (names.length === 0) return
    await runner.exec(`DROP INDEX ${names.join(', ')}`)
    database.warn(`An index cannot take an event, so these were dropped: ${names.join(', ')}`)
  })
}
