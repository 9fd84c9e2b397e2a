import { hash } from 'node:crypto'
import { CratonError } from '../core/errors.js'
import type { Rule, Table } from './catalog.js'
import { allTargets, readRules, readSchema, readTables } from './catalog.js'
import type { Engine, Runner } from './database.js'
import { asOwner, errorOf, isSqlError, rehearse, selectValue } from './database.js'
import { beginBackfill, resetTables } from './backfill.js'
import { withDependencies } from './dependencies.js'
import type { MigrationStatement } from './determinism.js'
import { deriveFromEvent, findUnrepeatable } from './determinism.js'
import { unsupported } from './frames.js'
import { beginHistory, resumeHistory, retainHistories, suspendHistories } from './history.js'
import type { Answers, Links, Migration, Parking } from './messages.js'
import { migrationStream, parkingType } from './messages.js'
import { maySeeMetadata, withoutMetadata } from './metadata-columns.js'
import { isSameText } from './migration-text.js'
import { findWrongTables, readFlow } from './migration-warnings.js'
import { parkStopped } from './parking.js'
import { armRules, disarmRules } from './projections.js'
import { quote } from './quoting.js'
import { findRefillable } from './refill.js'
import { adoptSequences, readSequences } from './sequences.js'
import { migrationStatements } from './statements.js'

/** New rules are tried on so many events. A later one that they cannot take stops their table, as one that is still to come would. */
const eventsTried = 2000

/** Statements that change neither the columns nor the rows of an existing table. */
export const addingStatement =
  /^(Create|CreateSeq|CreateEnum|CreateFunction|Rule|Index|View|Comment)Stmt$/

/** The SQLSTATEs for too many columns, and for one that is repeated, ambiguous or not grouped. */
const columnErrors = ['42601', '42701', '42702', '42803']

/** Projections that begin again. */
interface Backfill {
  readonly names: readonly string[]
  readonly links: Links
  /** The position of the migration or the parking. */
  readonly cause: number
}

/** Runs a migration and takes it back. @throws what PostgreSQL says about it; already_exists for a known name with other contents. */
export async function checkMigration(
  database: Engine,
  migration: Migration,
  position: number,
): Promise<Answers['check']> {
  if ((await wasSavedAgain(database, migration)) || (await isApplied(database, migration)))
    return { known: true, warnings: [] }
  const warnings: string[] = []
  await rehearse(database, async (runner) => {
    const counters = await readCounters(runner)
    const flow = await readFlow(runner)
    await migrate(runner, migration, position)
    warnings.push(...(await findWrongTables(runner, migration.sql, flow)))
    if (await selectValue<boolean>(runner, 'backfilled IS NOT NULL FROM craton.progress'))
      await runner.exec(`SELECT craton.backfill_carefully(${eventsTried}, false)`)
    warnings.push(...(await findUnrepeatable(runner, migrationStatements(migration.sql))))
    for (const name of await readCounters(runner)) {
      if (counters.includes(name)) continue
      warnings.push(
        `sequence ${name} counts rows, so erasing an earlier event changes its numbers; an integer or bigint sequence that counts up by 1 keeps them, once the cluster's upgrade is finalized`,
      )
    }
  })
  return { known: false, warnings }
}

/** Whether it was applied with other line ends, as after a checkout on Windows. A replay does not ask, so that it stays the same on
 *  every release. */
async function wasSavedAgain(runner: Runner, { name, sql }: Migration): Promise<boolean> {
  const { rows } = await runner.query<{ sql: string }>(
    `SELECT data->>'sql' AS sql FROM craton.migrations JOIN public.events USING (position) WHERE name = $1 AND error IS NULL`,
    [name],
  )
  return rows.some((applied) => isSameText(applied.sql, sql))
}

/** The sequences that rules use and that do not follow positions. */
const readCounters = async (runner: Runner): Promise<string[]> =>
  (await readSequences(runner))
    .filter(({ base, followsPosition }) => base !== null && !followsPosition)
    .map(({ name }) => name)

/** Applies the newest stored event if it is a migration or a parking, which may begin a backfill. Calling it again changes nothing. */
export async function applySchemaEvent(database: Engine): Promise<void> {
  const { rows } = await database.query<{ position: number; type: string; data: unknown }>(
    `SELECT position, type, data FROM events WHERE position = (SELECT stored FROM craton.progress) AND stream = $1
     AND position NOT IN (SELECT position FROM craton.migrations)`,
    [migrationStream],
  )
  for (const { position, type, data } of rows) {
    if (type === parkingType)
      await asOwner(database, (runner) => resume(runner, data as Parking, position))
    else await apply(database, data as Migration, position)
  }
}

/** Lets stopped tables go on behind a parked event. If they are linked to other projections, all begin again. */
async function resume(runner: Runner, parking: Parking, cause: number): Promise<void> {
  const resumed = await parkStopped(runner, parking.projection, parking.position)
  if (resumed.length === 0) return
  await runner.exec(`LOCK events; ${asMigration(cause)}`)
  const { links = 'rules' } = parking
  const names = await withDependencies(runner, resumed, links)
  await beginBackfill(runner, resumed, { after: parking.position, cause })
  if (names.length > resumed.length) {
    await runner.exec('SAVEPOINT resume')
    // A foreign key of a table outside the backfill forbids emptying them; they go on where they are then.
    if ((await errorOf(restart(runner, { names, links, cause }))) !== null)
      await runner.exec('ROLLBACK TO resume')
  }
  await armRules(runner)
}

/** Empties projections, and lets their rules see all events again. */
export async function restart(runner: Runner, backfill: Backfill): Promise<void> {
  const tables = await readTables(runner)
  await suspendHistories(runner, tables)
  await backfillFromStart(runner, tables, backfill)
  for (const table of tables) await resumeHistory(runner, table)
}

/** @param tables all tables; the histories of dropped ones go too. */
async function backfillFromStart(
  runner: Runner,
  tables: readonly Table[],
  { names, links, cause }: Backfill,
): Promise<void> {
  const backfilled = tables.filter(({ name }) => names.includes(name))
  await retainHistories(
    runner,
    tables.filter((table) => !backfilled.includes(table)),
  )
  if (backfilled.length === 0) return
  await resetTables(runner, backfilled, links)
  await beginBackfill(runner, names, { after: -1, cause })
  for (const table of backfilled) await beginHistory(runner, table, -1)
}

/** Time and random values derive from the event at this position, until the transaction ends. */
export const asMigration = (position: number): string =>
  `SET LOCAL craton.position = ${position}; SET LOCAL craton.rule = '$schema'`

async function isApplied(runner: Runner, { name, sql }: Migration): Promise<boolean> {
  const { migrations } = await readSchema(runner)
  const known = migrations.find((other) => other.name === name && other.error === null)
  if (known === undefined) return false
  if (known.checksum === hash('sha256', sql)) return true
  const message = `migration ${name} was applied at position ${known.position} with other contents; a change needs a file of its own`
  throw new CratonError('already_exists', message)
}

/** A migration was checked before it was written, but other events may have come between: the same migration, for one. */
async function apply(
  database: Engine,
  migration: Migration,
  position: number,
  refilled: readonly Table[] = [],
): Promise<void> {
  const note = (runner: Runner, error: string | null): Promise<unknown> =>
    runner.query(
      'INSERT INTO craton.migrations SELECT position, $2, $3, time, $4 FROM events WHERE position = $1',
      [position, migration.name, hash('sha256', migration.sql), error],
    )
  const attempt = asOwner(database, async (runner) => {
    if (await isApplied(runner, migration)) return
    await migrate(runner, migration, position, refilled)
    await note(runner, null)
  })
  const error = await errorOf(attempt)
  if (error === null) return
  const cause = await attempt.catch((thrown: unknown) => thrown)
  const more = (await findRefillable(database, cause, { position, sql: migration.sql })).filter(
    ({ oid }) => !refilled.some((table) => table.oid === oid),
  )
  if (more.length > 0) await apply(database, migration, position, [...refilled, ...more])
  else await asOwner(database, (runner) => note(runner, error))
}

/** @param refilled projections that are emptied before the statements, and backfilled after them. */
async function migrate(
  runner: Runner,
  migration: Migration,
  position: number,
  refilled: readonly Table[] = [],
): Promise<void> {
  // Every reader's transaction holds a lock on `events`, so none sees half of a migration.
  await runner.exec('LOCK events')
  const rulesBefore = await readRules(runner)
  const tablesBefore = await readTables(runner)
  const statements = migrationStatements(migration.sql)
  // Reading every table takes long, and queries wait for it.
  const onlyAdds = statements.every(({ kind }) => addingStatement.test(kind))
  const identify = async (table: Table): Promise<string> =>
    onlyAdds ? String(table.oid) : digestOf(runner, table)
  const digests = await Promise.all(tablesBefore.map(identify))
  await disarmRules(runner)
  await suspendHistories(runner, tablesBefore)

  if (refilled.length > 0) {
    await runner.exec(asMigration(position))
    await resetTables(runner, refilled, 'constraints')
    // A table cannot be altered while checks of its seeds are pending.
    await runner.exec('SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED')
  }

  await runner.exec(`SELECT craton.load_sequences(); ${asMigration(position)}`)
  await runStatements(runner, migration, statements)
  await runner.exec(`${asMigration(position)}; SET LOCAL craton.rule = '$seeds'`)

  const tables = await readTables(runner)
  const rules = await readRules(runner)
  for (const rule of rules) refuseUnfit(rule, tables)
  await adoptSequences(runner, rules, { followsPosition: migration.sequences === 'position' })
  const changed = rules.filter(({ digest }) => !rulesBefore.some((rule) => rule.digest === digest))
  const emptied = tables.filter(({ oid }) => refilled.some((table) => table.oid === oid))
  const links = refilled.length > 0 ? 'constraints' : (migration.links ?? 'rules')
  const roots = [...allTargets(changed), ...emptied.map(({ name }) => name)]
  const names = await withDependencies(runner, roots, links)
  await backfillFromStart(runner, tables, { names, links, cause: position })
  for (const table of tables) {
    if (!names.includes(table.name) && !digests.includes(await identify(table)))
      await beginHistory(runner, table, position)
    await resumeHistory(runner, table)
  }
  await armRules(runner)
}

/** Changes with the columns or the rows of a table. */
async function digestOf(runner: Runner, { oid, name, columns }: Table): Promise<string> {
  const sum = `sum(hashtextextended(ROW(t.*)::text, 0))::text FROM public.${quote(name)} t`
  return JSON.stringify([oid, columns, await selectValue(runner, sum)])
}

const shapeOfEvents = `json_build_array(c.oid, relrowsecurity,
  array(SELECT (attname, atttypid, atttypmod, attnotnull) FROM pg_attribute WHERE attrelid = c.oid ORDER BY attnum),
  (SELECT count(*) FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal),
  (SELECT count(*) FROM pg_constraint WHERE conrelid = c.oid))::text
  FROM pg_class c WHERE c.oid = to_regclass('public.events')`

/** Runs the statements of a migration. `events` must stay a copy of the log that can take every event, and settings end with them. */
async function runGuarded(
  runner: Runner,
  statements: readonly MigrationStatement[],
): Promise<void> {
  await runner.exec(
    'CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON events EXECUTE FUNCTION craton.guard()',
  )
  const before = await selectValue(runner, shapeOfEvents)
  await runner.exec(statements.map(deriveFromEvent).join('\n;'))
  await runner.exec(
    'SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED; RESET ALL; RESET ROLE',
  )
  if ((await selectValue(runner, shapeOfEvents)) !== before) {
    throw unsupported(
      'a migration may add rules and indexes to events, and change nothing else of it',
    )
  }
  await runner.exec('DROP TRIGGER guard ON events')
}

/** A migration from before the gate `craton-projections` sees the seven columns that `events` had then. So does a later one that fails
 *  only because of the other columns, such as an old file that is applied to a new tenant. */
async function runStatements(
  runner: Runner,
  { sql, sequences }: Migration,
  statements: readonly MigrationStatement[],
): Promise<void> {
  const run = (): Promise<void> => runGuarded(runner, statements)
  if (!maySeeMetadata(sql)) return run()
  if (sequences === undefined) return withoutMetadata(runner, run)
  await runner.exec('SAVEPOINT statements')
  try {
    await run()
  } catch (error) {
    if (!isSqlError(error) || !columnErrors.includes(error.code)) throw error
    await runner.exec('ROLLBACK TO statements; SELECT craton.load_sequences()')
    if ((await errorOf(withoutMetadata(runner, run))) !== null) throw error
  }
}

function refuseUnfit({ name, targets, readsEventsByView }: Rule, tables: readonly Table[]): void {
  const other = targets.find((target) => !tables.some((table) => table.name === target))
  if (other !== undefined) {
    throw unsupported(
      `rule ${name} writes ${other}; it may write ordinary tables that a migration made in the schema public`,
    )
  }
  if (readsEventsByView) {
    throw unsupported(
      `rule ${name} reads events through a view, which would show it later events; let it read events itself`,
    )
  }
}
