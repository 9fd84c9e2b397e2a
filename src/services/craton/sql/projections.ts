// Events are copied into `events` in bulk, which fires no rule. A copy of each rule stands on a view of the schema `feed`, and is shown
// one event after the other. There `events` ends at that event, so a rule that reads it gets the same rows however the log was cut into batches.
import type { Rule } from './catalog.js'
import { readFailed, readRules, readTables } from './catalog.js'
import type { Engine, Runner } from './database.js'
import { asOwner, errorOf, execAsOwner, selectValue } from './database.js'
import type { Lane, Step } from './projector.js'
import { projectorSql } from './projector.js'
import { quoteAll } from './quoting.js'
import { advanceSql, readSequences } from './sequences.js'
import { eventsSoFar } from './setup.js'

/** Events of one transaction. Each update of a row passes all versions that its transaction made before, so this stays small. */
const projectedAtOnce = 250

/** Stores rows of `events`, given as lines of COPY, notes that the log was read up to a position, and runs the live rules over them.
 *  Unless something fails that is one message, since a server would be idle between two. */
export async function storeEvents(
  database: Engine,
  lines: readonly string[],
  upTo: number,
): Promise<{ readonly hasFailures: boolean }> {
  const store = `COPY events FROM STDIN; UPDATE craton.progress SET stored = ${upTo}`
  const step = `BEGIN; SELECT craton.live(${projectedAtOnce}); COMMIT;`
  const all = `BEGIN; ${store}; COMMIT; ${step.repeat(Math.floor(lines.length / projectedAtOnce) + 1)}`
  const rows = lines.join('')
  if ((await errorOf(database.copy(all, rows))) === null) return { hasFailures: false }
  await database.exec('ROLLBACK')
  if ((await selectValue<number>(database, 'stored FROM craton.progress')) !== upTo) {
    await dropAddedIndexes(database)
    await database.copy(store, rows)
  }
  return project(database, 'live')
}

/** Runs the rules of a lane over the events that they have not seen, or over `eventsMax` of them. A rule that fails affects its own
 *  tables only. @returns whether the lane has caught up, and whether an event was parked or a table stopped. */
export async function project(
  database: Engine,
  lane: Lane,
  eventsMax = Infinity,
): Promise<{ readonly isDone: boolean; readonly hasFailures: boolean }> {
  let hasFailures = false
  let isDone = false
  for (let events = 0; !isDone && events < eventsMax; events += projectedAtOnce) {
    const step = execAsOwner(database, `SELECT craton.${lane}(${projectedAtOnce})`)
    const hasFailed = (await errorOf(step)) !== null
    isDone = hasFailed ? await projectCarefully(database, lane) : (await step) === true
    hasFailures ||= hasFailed
  }
  return { isDone, hasFailures }
}

function projectCarefully(database: Engine, lane: Lane): Promise<boolean> {
  return asOwner(database, async (runner) => {
    const failed = await readFailed(runner)
    const isDone = await selectValue<boolean>(
      runner,
      `craton.${lane}_carefully(${projectedAtOnce}, true)`,
    )
    if ((await readFailed(runner)).length > failed.length) await armRules(runner)
    return isDone
  })
}

/** Lets the rules of all tables run that are not stopped, each in its lane. */
export async function armRules(runner: Runner): Promise<void> {
  await disarmRules(runner)
  await runner.exec('SET LOCAL search_path = public')
  const [failed, tables] = [await readFailed(runner), await readTables(runner)]
  const rules = (await readRules(runner)).filter(
    ({ targets }) => !targets.some((name) => failed.includes(name)),
  )
  const backfilled = await selectValue<string[]>(
    runner,
    `coalesce(backfilled, '{}') FROM craton.progress`,
  )
  const sequences = await readSequences(runner)
  const needs = {
    hasSequences: sequences.length > 0,
    hasDeferrable: await selectValue<boolean>(
      runner,
      'EXISTS (SELECT FROM pg_constraint WHERE condeferrable)',
    ),
  }
  const groups = rules.map(({ targets }) => targets)
  const steps: Record<Lane, Step[]> = { live: [], backfill: [] }
  const copies = rules.map((rule, order) => {
    const view = `feed."rule ${order}"`
    const company = withCompany(rule.targets, groups)
    steps[company.some((name) => backfilled.includes(name)) ? 'backfill' : 'live'].push({
      rule: rule.name,
      tables: tables.filter(({ name }) => company.includes(name)).map(({ oid }) => oid),
      guard: guardOf(rule),
      statements: `${advanceSql(rule, sequences)} INSERT INTO ${view} VALUES (event.*);`,
    })
    return `
    CREATE VIEW ${view} AS TABLE public.events;
    CREATE RULE "stored already" AS ON INSERT TO ${view} DO INSTEAD NOTHING;
    ${rule.definition.replace(/(\bON INSERT TO\s+)\S+/, `$1${view}`)}`
  })
  await runner.exec(`
    CREATE SCHEMA feed; SET LOCAL search_path = feed, public;
    CREATE VIEW events AS ${eventsSoFar};
    ${copies.join('')}
    ${projectorSql('live', steps.live, needs)}
    ${projectorSql('backfill', steps.backfill, needs)}
    SET LOCAL search_path = public`)
}

export const disarmRules = (runner: Runner): Promise<unknown> =>
  runner.exec('DROP SCHEMA IF EXISTS feed CASCADE')

/** Does what autovacuum would: PostgreSQL has no background processes here. Rows of `events` never change. */
export async function vacuum(database: Engine): Promise<void> {
  const tables = (await readTables(database)).map(({ name }) => name)
  await database.exec('ANALYZE events')
  if (tables.length > 0) await database.exec(`VACUUM (ANALYZE) ${quoteAll(tables)}`)
}

/** How PostgreSQL prints a rule whose condition is `NEW.type = '…'`, alone or as the first of several that must all hold. */
const typeCondition =
  /^.*\n +ON INSERT TO \S+\n +WHERE (?:\(new\.type = ('[^']*')::text\) DO|\(\(new\.type = ('[^']*')::text\) AND) /

/** A statement costs nearly as much when its condition is false, and most rules are for one type of many. */
export function guardOf({ definition }: Rule): string {
  const [, alone, first] = typeCondition.exec(definition) ?? []
  const type = alone ?? first
  return type === undefined ? 'true' : `event.type = ${type}`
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
