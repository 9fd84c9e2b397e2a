// Finds what depends on erased events. Nodes may take different ways to the same tables, so a plan exists only where its result is
// certain to be that of a replay of the whole log.
import type { Rule, Table } from './catalog.js'
import { allTargets, readRules, readTables } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import { readForeignKeys, withDependencies } from './dependencies.js'
import { newestHistory } from './history.js'
import type { Migration } from './messages.js'
import { migrationStream, parkingType } from './messages.js'
import { addingStatement } from './migrations.js'
import { guardOf } from './projections.js'
import { quoteAll } from './quoting.js'
import { readSequences, usedBy } from './sequences.js'
import { isRowLocal, migrationStatements, readsEvents } from './statements.js'

/** Positions of erased events. */
export interface ErasedEvents {
  readonly all: readonly number[]
  /** Those that an event with retained data replaces. */
  readonly retained: readonly number[]
}

export interface ErasurePlan {
  /** Tables in which only erased events have written the rows that they wrote. Those rows are deleted. */
  readonly pruned: readonly Table[]
  /** Tables whose rules run over all events again. */
  readonly refilled: readonly string[]
}

/** A stopped table and a parked event depend on when they happened. Functions, inheritance and rules on other tables read and write
 *  tables without a trace in the catalog. */
const isOrdinarySql = `NOT EXISTS (
  SELECT FROM craton.failures UNION ALL SELECT FROM craton.parked
  UNION ALL SELECT FROM craton.migrations WHERE error IS NOT NULL
  UNION ALL SELECT FROM craton.progress WHERE backfilled IS NOT NULL
  UNION ALL SELECT FROM pg_inherits
  UNION ALL SELECT FROM pg_depend JOIN pg_proc p ON p.oid = refobjid
    WHERE refclassid = 'pg_proc'::regclass AND pronamespace = 'public'::regnamespace)`

/** @returns null if only a replay gives the right tables. */
export async function planErasure(
  runner: Runner,
  erased: ErasedEvents,
): Promise<ErasurePlan | null> {
  if (!(await selectValue<boolean>(runner, isOrdinarySql))) return null
  const rules = await readRules(runner)
  const linked = (await readForeignKeys(runner)).flat()
  const migrations = await readMigrations(runner)
  if (!onlyRulesWriteRows(migrations, rules)) return null
  // Without this, the backfill of a migration did not follow foreign keys.
  if (linked.length > 0 && migrations.some(({ links }) => links !== 'constraints')) return null

  const affected = await withDependencies(
    runner,
    await targetsFor(runner, rules, erased.all),
    'constraints',
  )
  const affectedRules = rules.filter(({ targets }) =>
    targets.some((name) => affected.includes(name)),
  )
  if (usedBy(affectedRules, await readSequences(runner)).length > 0) return null
  const entangled = [
    ...linked,
    ...(await targetsFor(runner, rules, erased.retained)),
    ...allTargets(
      affectedRules.filter((rule) => !isRowLocal(rule.definition) || drawsPerRow(rule)),
    ),
  ].filter((name) => affected.includes(name))
  const tables = (await readTables(runner)).filter(({ name }) => affected.includes(name))
  for (const table of tables)
    if (!entangled.includes(table.name) && (await sharesRows(runner, table, erased.all)))
      entangled.push(table.name)
  const refilled = await withDependencies(runner, entangled, 'constraints')
  // A replay builds such an index from the rows of that time, which may now violate it.
  if (refilled.length > 0 && migrations.slice(1).some(({ sql }) => /\bunique\s+index\b/i.test(sql)))
    return null
  return { pruned: tables.filter(({ name }) => !refilled.includes(name)), refilled }
}

/** The condition for the rows of a table, or of its history, that events at some positions have written. */
export async function writtenAt(
  runner: Runner,
  table: Table,
  positions: readonly number[],
): Promise<string> {
  const key = table.columns.filter((column) => column.key).map(({ name }) => name)
  const identity =
    key.length > 0 ? quoteAll(key) : `ROW(${quoteAll(table.columns.map(({ name }) => name))})::text`
  return `(${identity}) IN (SELECT ${identity} FROM ${await newestHistory(runner, table)} WHERE "$position" = ${anyOf(positions)})`
}

export const anyOf = (positions: readonly number[]): string =>
  `ANY ('{${positions.join()}}'::bigint[])`

async function readMigrations(runner: Runner): Promise<Migration[]> {
  const { rows } = await runner.query<{ data: Migration }>(
    'SELECT data FROM events WHERE stream = $1 AND type <> $2',
    [migrationStream, parkingType],
  )
  return rows.map(({ data }) => data)
}

/** Whether every row is the work of today's rules on `events`: no migration has written rows, or replaced a rule or a view. */
function onlyRulesWriteRows(migrations: readonly Migration[], rules: readonly Rule[]): boolean {
  const statements = migrations.flatMap(({ sql }) => migrationStatements(sql))
  const isAddition = ({ kind, sql }: (typeof statements)[number]): boolean =>
    addingStatement.test(kind) &&
    !(kind === 'ViewStmt' && /\breplace\b/i.test(sql)) &&
    !hiddenAccess.test(sql)
  return (
    statements.every(isAddition) &&
    statements.filter(({ kind }) => kind === 'RuleStmt').length === rules.length
  )
}

/** Built-in ways to read or keep state outside the tables that a rule names. */
const hiddenAccess =
  /_to_xml|\b(ts_stat|set_config|(next|set|curr|last)val|lo_\w+)\W*\(|\b(craton|history)"?\s*\./i

/** A random value depends on how many the rule has drawn before, and so on the other rows that it visits. */
const drawsPerRow = ({ definition }: Rule): boolean =>
  /random|uuidv\d|\bDEFAULT\b/.test(definition) && /\b(UPDATE|DELETE)\b/.test(definition)

/** The tables whose rules may have seen the events at some positions. */
async function targetsFor(
  runner: Runner,
  rules: readonly Rule[],
  positions: readonly number[],
): Promise<string[]> {
  const found: Rule[] = []
  for (const rule of rules) {
    const guard = readsEvents(rule.definition) ? 'true' : guardOf(rule)
    if (
      await selectValue<boolean>(
        runner,
        `EXISTS (SELECT FROM events event WHERE position = ${anyOf(positions)} AND ${guard})`,
      )
    )
      found.push(rule)
  }
  return allTargets(found)
}

/** Whether another event has written a row that an erased one wrote too. */
async function sharesRows(
  runner: Runner,
  table: Table,
  positions: readonly number[],
): Promise<boolean> {
  return selectValue(
    runner,
    `count(*) > 0 FROM ${await newestHistory(runner, table)}
    WHERE ${await writtenAt(runner, table, positions)} AND NOT "$position" = ${anyOf(positions)}`,
  )
}
