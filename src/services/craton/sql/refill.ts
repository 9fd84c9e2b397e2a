// A migration may add a constraint that the rows left by a later erasure violate, such as a foreign key to an erased customer. The
// replay then runs it on empty projections and backfills them, which parks the events that no longer apply.
import type { Table } from './catalog.js'
import { allTargets, readRules, readTables } from './catalog.js'
import type { Runner } from './database.js'
import { isSqlError } from './database.js'
import { withDependencies } from './dependencies.js'
import type { MigrationStatement } from './determinism.js'
import { followsConstraintsAt } from './parking.js'
import { readViewsAndFunctions, withReaders } from './readers.js'
import { migrationStatements } from './statements.js'
import { tokenize } from './tokens.js'

/** Statements that read or write the rows of the tables that they name. */
const rowStatement = /^(Insert|Update|Delete|Merge|Truncate|CreateTableAs|RefreshMatView)Stmt$/
/** Statements that run code, which may use any table. */
const codeStatement = /^(Select|Do|Call)Stmt$/

/** The projections to empty before a migration that failed is tried again. None if no erasure is to blame, or if the migration
 *  uses their rows, since it would then give a wrong result. */
export async function findRefillable(
  runner: Runner,
  error: unknown,
  migration: { readonly position: number; readonly sql: string },
): Promise<Table[]> {
  if (!isSqlError(error) || !error.code.startsWith('23')) return []
  const { table = '' } = error as { readonly table?: string }
  if (!allTargets(await readRules(runner)).includes(table)) return []
  if (!(await followsConstraintsAt(runner, migration.position))) return []
  const names = await withDependencies(runner, [table], 'constraints')
  const { views, functions } = await readViewsAndFunctions(runner)
  const sources = withReaders(names, [...views, ...functions])
  const usesRows = ({ kind, sql }: MigrationStatement): boolean =>
    codeStatement.test(kind) ||
    // The rows of a dropped rule stay, and no backfill makes them again.
    (kind === 'DropStmt' && tokenize(sql)[1]?.value === 'rule') ||
    (rowStatement.test(kind) && tokenize(sql).some(({ value }) => sources.includes(value)))
  if (migrationStatements(migration.sql).some(usesRows)) return []
  return (await readTables(runner)).filter(({ name }) => names.includes(name))
}
