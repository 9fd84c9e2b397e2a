/** Every way in which a library's connection may differ from one to a file. docs/reference/sql-access.md has a row for each name. */
import type { Call } from './calls.js'
import type { Outcome } from './subjects.js'

/** Before a call. */
export interface Situation {
  readonly isInTransaction: boolean
  readonly isReadOnly: boolean
  readonly hasDeferredKeys: boolean
  readonly hasNestedSql: boolean
  readonly client: 'libsql' | 'sqlClient'
}

interface Difference {
  readonly name: string
  /** Calls, of which the last shows it. One with a semicolon is a script. */
  readonly example?: readonly string[]
  /** Such a call is not made. */
  readonly excludes?: (call: Call, situation: Situation) => boolean
  /** Given what the file has answered, and still within its transaction: only the codes are compared, and both sides roll back. */
  readonly abortsTransaction?: (call: Call, situation: Situation, outcome: Outcome) => boolean
}

const has = ({ statements }: Call, pattern: RegExp): boolean =>
  statements.some(({ sql }) => pattern.test(sql))

export const differences: readonly Difference[] = [
  { name: 'A plain `BEGIN`' },
  {
    name: 'A `COMMIT` that violates a deferred key',
    example: ['BEGIN', 'INSERT INTO late VALUES (9)', 'COMMIT', 'SELECT * FROM late'],
    abortsTransaction: (call, _, { error }) =>
      has(call, /^(COMMIT|END|RELEASE)/) && error?.code === 'SQLITE_CONSTRAINT',
  },
  {
    name: 'A script that stops after its `BEGIN`',
    example: ['BEGIN; SELEC; COMMIT', 'SELECT 1'],
    abortsTransaction: ({ kind }, { isInTransaction }) => kind === 'script' && !isInTransaction,
  },
  {
    name: 'Several writes in one request, without `BEGIN`',
    example: ['INSERT INTO late VALUES (9); INSERT INTO parent (id) VALUES (9)'],
    excludes: (call, { hasDeferredKeys, isInTransaction }) =>
      call.kind === 'script' && hasDeferredKeys && !isInTransaction && !has(call, /^BEGIN/),
  },
  {
    name: '`defer_foreign_keys` outside a transaction',
    example: ['PRAGMA defer_foreign_keys = ON', 'SELECT 1', 'PRAGMA defer_foreign_keys'],
    excludes: (call, { isInTransaction }) =>
      has(call, /defer_foreign_keys./) && !isInTransaction && call.kind !== 'batch',
  },
  {
    name: 'A read-only transaction, and `query_only`',
    example: ['PRAGMA query_only = ON', 'CREATE TABLE IF NOT EXISTS parent (id)'],
    excludes: (call, { isReadOnly }) =>
      (has(call, /IF NOT EXISTS/) && (isReadOnly || has(call, /query_only/))) ||
      // The file has only that pragma to stand for such a transaction, and takes its lock at BEGIN IMMEDIATE.
      (isReadOnly && has(call, /^BEGIN/)),
  },
  { name: '`DROP TABLE` with foreign keys on', example: ['DROP TABLE parent'] },
  {
    name: 'Temporary tables, views and triggers',
    example: ['CREATE TEMP TABLE t (a)', 'SELECT * FROM t'],
  },
  {
    name: '`total_changes()`',
    example: ['SELECT total_changes()'],
    excludes: (call) => has(call, /total_changes/),
  },
  {
    name: 'Counters in a view or trigger',
    example: ['CREATE VIEW v AS SELECT changes()', 'DELETE FROM child', 'SELECT * FROM v'],
  },
  {
    name: '`changes()` after the SQL of a function or virtual table',
    example: ["BEGIN; INSERT INTO texts VALUES ('a'), ('b'); COMMIT", 'SELECT changes()'],
    excludes: (call, { hasNestedSql }) => hasNestedSql && has(call, /changes\(\)/),
  },
  { name: 'The clock' },
  { name: 'Pragmas that tune the file', example: ['PRAGMA cache_size = 7', 'PRAGMA cache_size'] },
  { name: 'Other pragmas, `ATTACH` and `VACUUM`', example: ["ATTACH ':memory:' AS other"] },
  { name: 'Names that begin with `_clustor`', example: ['CREATE TABLE _clustor_mine (a)'] },
  {
    name: 'An open transaction of `sqlClient`',
    excludes: (call, { client, isInTransaction }) =>
      client === 'sqlClient' && !isInTransaction && has(call, /^SAVEPOINT/),
  },
]
