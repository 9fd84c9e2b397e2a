import { hash } from 'node:crypto'
import { CratonError } from '../core/errors.js'
import type { Rule, Table } from './catalog.js'
import { allTargets, readRules, readSchema, readTables } from './catalog.js'
import type { Engine, Runner } from './database.js'
import { asOwner, errorOf, rehearse, selectValue } from './database.js'
import { beginHistory, resumeHistory, retainHistories, suspendHistories } from './history.js'
import type { Migration } from './messages.js'
import { migrationStream } from './messages.js'
import { armRules, disarmRules, project, withCompany } from './projections.js'
import { quote, quoteAll } from './setup.js'
import { migrationBody, unsupported } from './statements.js'

/** New rules are tried on so many events. A later one that they cannot take stops their table, as one that is still to come would. */
const eventsTried = 2000

/** Runs a migration and takes it back. @throws what PostgreSQL says about it; already_exists for a known name with other contents. */
export async function checkMigration(
  database: Engine,
  migration: Migration,
  position: number,
): Promise<{ readonly known: boolean }> {
  if (await isApplied(database, migration)) return { known: true }
  await rehearse(database, async (runner) => {
    await migrate(runner, migration.sql, position)
    await runner.exec(`SELECT craton.project(${eventsTried}); SET CONSTRAINTS ALL IMMEDIATE`)
  })
  return { known: false }
}

/** Applies the newest stored event if it is a migration, and backfills the tables of its rules. What a killed process left undone is
 *  finished by calling this again. */
export async function finishMigration(database: Engine): Promise<void> {
  const { rows } = await database.query<{ position: number; data: Migration }>(
    `SELECT position, data FROM events WHERE position = (SELECT stored FROM craton.progress) AND stream = $1
     AND position NOT IN (SELECT position FROM craton.migrations)`,
    [migrationStream],
  )
  for (const { position, data } of rows) await apply(database, data, position)
  if (await selectValue<boolean>(database, 'backfilled IS NULL FROM craton.progress')) return
  await project(database)
  await asOwner(database, async (runner) => {
    await runner.exec('UPDATE craton.progress SET backfilled = NULL')
    await armRules(runner)
  })
}

async function isApplied(runner: Runner, { name, sql }: Migration): Promise<boolean> {
  const { migrations } = await readSchema(runner)
  const known = migrations.find((other) => other.name === name && other.error === null)
  if (known === undefined) return false
  if (known.checksum === hash('sha256', sql)) return true
  const message = `migration ${name} was applied at position ${known.position} with other contents; a change needs a file of its own`
  throw new CratonError('already_exists', message)
}

/** A migration was checked before it was written, but other events may have come between: the same migration, for one. */
async function apply(database: Engine, migration: Migration, position: number): Promise<void> {
  const note = (runner: Runner, error: string | null): Promise<unknown> =>
    runner.query(
      'INSERT INTO craton.migrations SELECT position, $2, $3, time, $4 FROM events WHERE position = $1',
      [position, migration.name, hash('sha256', migration.sql), error],
    )
  const error = await errorOf(
    asOwner(database, async (runner) => {
      if (await isApplied(runner, migration)) return
      await migrate(runner, migration.sql, position)
      await note(runner, null)
    }),
  )
  if (error !== null) await asOwner(database, (runner) => note(runner, error))
}

async function migrate(runner: Runner, sql: string, position: number): Promise<void> {
  // Every reader's transaction holds a lock on `events`, so none sees half of a migration.
  await runner.exec('LOCK events')
  const rulesBefore = await readRules(runner)
  const tablesBefore = await readTables(runner)
  const digests = await Promise.all(tablesBefore.map((table) => digestOf(runner, table)))
  await disarmRules(runner)
  await suspendHistories(runner, tablesBefore)

  await runGuarded(runner, migrationBody(sql))

  const tables = await readTables(runner)
  const rules = await readRules(runner)
  for (const rule of rules) refuseUnfit(rule, tables)
  const names = tablesToBackfill(rules, rulesBefore)
  const backfilled = tables.filter(({ name }) => names.includes(name))
  await retainHistories(
    runner,
    tables.filter((table) => !backfilled.includes(table)),
  )
  if (backfilled.length > 0) await beginBackfill(runner, backfilled)
  for (const table of tables) {
    if (backfilled.includes(table)) await beginHistory(runner, table, -1)
    else if (!digests.includes(await digestOf(runner, table)))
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
async function runGuarded(runner: Runner, statements: string): Promise<void> {
  await runner.exec(
    'CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON events EXECUTE FUNCTION craton.guard()',
  )
  const before = await selectValue(runner, shapeOfEvents)
  await runner.exec(statements)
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

/** The tables of new and replaced rules. Projections that read each other are made together, since each needs the other as it was. */
function tablesToBackfill(rules: readonly Rule[], before: readonly Rule[]): string[] {
  const changed = rules.filter(({ digest }) => !before.some((rule) => rule.digest === digest))
  const projections = allTargets(rules)
  const groups = rules.map(({ uses }) => uses.filter((name) => projections.includes(name)))
  return withCompany(allTargets(changed), groups)
}

/** Puts tables back to their seeds: the rows that they had when they got their first rule, such as a total of 0. */
async function beginBackfill(runner: Runner, tables: readonly Table[]): Promise<void> {
  const names = tables.map(({ name }) => name)
  const used: Table[] = []
  for (const table of tables) if (!(await keepSeed(runner, table))) used.push(table)
  if (used.length > 0) {
    await runner.exec(`TRUNCATE ${quoteAll(names)}`)
    // A table is older than those that refer to it.
    for (const table of tables.toSorted((one, other) => one.oid - other.oid))
      await plantSeed(runner, table)
  }
  await runner.query('DELETE FROM craton.failures WHERE relation = ANY ($1::oid[])', [
    tables.map(({ oid }) => oid),
  ])
  await runner.query('UPDATE craton.progress SET projected = -1, backfilled = $1', [names])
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
