/** A result that is too large is refused before the driver copies it. */
import type { ExecutionContext } from 'ava'

import { runSteps } from '../../src/database/statements/run-steps.js'
import { isStepError } from '../../src/database/statements/steps.js'
import { runScript } from '../../src/database/tasks/script.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqlDatabase } from '../../src/sqlite.js'
import { testNeeding } from '../support/needs.js'
import { connect, hasBuiltInDriver } from './fixtures/driver.js'
import { openDatabase, testOn } from './fixtures/lone-database.js'

const test = testOn(['pages', 'statements'], (title, run) =>
  testNeeding('node:sqlite, whose SQLite has progress handlers', hasBuiltInDriver, title, run),
)
const heapBytesMax = 3_000_000
const large = 'zeroblob(34e6)'

/** @returns the error code or the first value of each statement. */
function steps(db: SqlDatabase, statements: string[]): unknown[] {
  const list = { steps: statements.map((sql) => ({ sql })), mode: 'write', heapBytesMax } as const
  return runSteps(db, list).outcomes.map((outcome) =>
    isStepError(outcome) ? outcome.code : (outcome?.rows?.[0]?.[0] ?? null),
  )
}

/** Opens a database whose driver counts the large values that it has copied. */
function start(t: ExecutionContext) {
  const copied = { count: 0 }
  function* counting(rows: Iterable<unknown>): Generator {
    for (const row of rows) {
      const values = Object.values(row as Record<string, { length?: number } | null>)
      copied.count += values.filter((value) => (value?.length ?? 0) > 1e6).length
      yield row
    }
  }
  const app = defineDatabase({
    connect(file) {
      const connection = connect(file)
      const prepare = connection.prepare.bind(connection)
      connection.function(
        'count_rows',
        { deterministic: true, varargs: false },
        (sql: string) => prepare(sql).all().length,
      )
      connection.prepare = (sql) => {
        const statement = prepare(sql)
        const iterate = statement.iterate.bind(statement)
        statement.iterate = (...given: unknown[]) => counting(iterate(...given))
        return statement
      }
      return connection
    },
    migrations: [{ name: 'schema', sql: 'CREATE TABLE t (a)' }],
    commands: { steps, script: runScript },
    queries: { steps: (db: unknown, statements: string[]) => steps(db as SqlDatabase, statements) },
  })
  return { ...openDatabase(t, app), copied }
}

test('a row that is too large fails only its own statement, and is not copied', async (t) => {
  const { commands, queries, copied } = start(t)
  const reads = [
    `SELECT ${large};`,
    `/* é */ SELECT CAST(${large} AS TEXT) -- text`,
    'SELECT zeroblob(17e6), zeroblob(17e6)',
    `SELECT 1 UNION ALL SELECT ${large} WHERE count_rows('SELECT 1')`,
  ]
  const refusals = reads.map(() => 'SQLITE_TOOBIG')

  t.deepEqual(await commands.steps(['INSERT INTO t VALUES (7)', ...reads]), [null, ...refusals])
  t.deepEqual(await queries.steps([...reads, 'SELECT a FROM t']), [...refusals, 7n])
  await t.throwsAsync(commands.script(`SELECT ${large}`), { message: /exceeds 3 MiB after 0 rows/ })

  t.is(copied.count, 0)
})

test('a write that returns too much changes nothing, and its row is not copied', async (t) => {
  const { commands, queries, copied } = start(t)

  await t.throwsAsync(commands.steps(['INSERT INTO t VALUES (1) RETURNING zeroblob(2e6)']), {
    code: 'ERR_TOO_LARGE',
  })
  await commands.steps(['INSERT INTO t VALUES (2) RETURNING a'])

  t.deepEqual([await queries.steps(['SELECT sum(a) FROM t']), copied.count], [[2n], 0])
})

test('a statement and its functions may work with values that it could not return', async (t) => {
  const { queries } = start(t)

  const values = await queries.steps([
    "SELECT length(printf('%.34000000c', 'x'))",
    `SELECT count_rows('SELECT ${large}')`,
  ])

  t.deepEqual(values, [34_000_000n, 1])
})
