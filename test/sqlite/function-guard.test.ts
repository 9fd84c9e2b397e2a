/** While the gate `function-results` is closed, as it is without a node, a statement log refuses the calls whose SQL functions a replay
 *  could not repeat, and no others. */
import { randomUUID } from 'node:crypto'
import type { ExecutionContext } from 'ava'

import { defineDatabase } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { testNeeding } from '../support/needs.js'
import { connect, hasBuiltInDriver } from './fixtures/driver.js'
import { openDatabase, testOn, testOnStatements as test } from './fixtures/lone-database.js'

const testWithNestedSql = testOn(['statements'], (title, run) =>
  testNeeding('node:sqlite, whose functions may run SQL', hasBuiltInDriver, title, run),
)
const options = { deterministic: false, varargs: false }
const draw = "run('UPDATE counter SET n = n + 1 RETURNING n')"
const schema = `
  CREATE TABLE t (v);
  CREATE TABLE counter (n);
  INSERT INTO counter VALUES (0);
  CREATE VIRTUAL TABLE texts USING fts5(v)`

function addFunctions(connection: SqliteConnection): void {
  const notified: unknown[] = []
  connection.function('UUID', options, () => randomUUID())
  connection.function('salted', options, (text: string) => text + randomUUID())
  connection.function('now_ms', options, () => Date.now())
  connection.function('shout', options, (text: string) => text.toUpperCase())
  connection.function('reversed', options, (bytes: Uint8Array) => bytes.reverse())
  connection.function('notify', options, (value: unknown) => notified.push(value))
  connection.function('run', options, (sql: string) => {
    const [row] = connection.prepare(sql).all()
    return Object.values<unknown>((row ?? {}) as Record<string, unknown>)[0] ?? null
  })
}

function start(t: ExecutionContext, setUp = addFunctions) {
  const app = defineDatabase({
    connect(file) {
      const connection = connect(file)
      setUp(connection)
      return connection
    },
    migrations: [{ name: 'schema', sql: schema }],
    commands: {
      exec: (db, sql: string) => db.exec(sql),
      iterate: (db, sql: string) => [...db.prepare<unknown>(sql).pluck().iterate()],
      ignoringErrors(db, statements: string[]) {
        for (const sql of statements) {
          try {
            db.prepare(sql).run()
          } catch {
            // The refusal must not depend on the command.
          }
        }
      },
    },
    queries: { column: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
  })
  const { commands, queries } = openDatabase(t, app)
  return { commands, values: (table = 't') => queries.column(`SELECT * FROM ${table}`) }
}

const varying = (name: string) => ({
  code: 'ERR_INVALID_ARGUMENT',
  message: new RegExp(`has changed nothing, because the SQL function ${name}\\(\\) gives another`),
})

test('a write is refused if its function gives another value when it is repeated', async (t) => {
  const { commands, values } = start(t)
  await commands.exec(`
    CREATE TABLE ids (id PRIMARY KEY DEFAULT (uuid())) WITHOUT ROWID;
    CREATE TRIGGER copy AFTER UPDATE ON counter BEGIN INSERT INTO t SELECT salted('a'); END`)
  const kept = 'INSERT INTO t VALUES (1)'

  for (const [name, sql] of [
    ['uuid', 'INSERT INTO ids DEFAULT VALUES'],
    ['uuid', 'CREATE TABLE more AS SELECT uuid()'],
    ['salted', 'UPDATE counter SET n = 1'],
    ['now_ms', 'INSERT INTO texts VALUES (now_ms())'],
  ] as const) {
    await t.throwsAsync(commands.exec(`${kept}; ${sql}`), varying(name))
    await t.throwsAsync(commands.ignoringErrors([sql, kept]), varying(name))
  }
  await commands.exec("INSERT INTO ids VALUES ('given')")

  t.deepEqual([await values(), await values('ids')], [[], ['given']])
})

test('pure functions need no flag, and a read may call any function', async (t) => {
  const { commands, values } = start(t)

  await commands.exec(`
    INSERT INTO t VALUES (shout('a')), (hex(reversed(x'0102')));
    INSERT INTO texts VALUES ('tea');
    SELECT uuid(), highlight(texts, 0, '[', ']') FROM texts('tea') ORDER BY rank`)

  t.deepEqual(await values(), ['A', '0201'])
})

test('a trigger may call a varying function whose value it discards', async (t) => {
  const { commands, values } = start(t)
  await commands.exec('CREATE TRIGGER tell AFTER INSERT ON t BEGIN SELECT notify(new.v); END')

  await commands.exec('INSERT INTO t VALUES (1)')
  await t.throwsAsync(commands.exec('INSERT INTO t SELECT notify(2)'), varying('notify'))

  t.deepEqual(await values(), [1])
})

test('a function that cannot be wrapped, like that of an extension, is checked too', async (t) => {
  const sample = connect(':memory:')
  const register = Reflect.get(sample, 'function')
  sample.close()
  const { commands, values } = start(t, (connection) => {
    register.call(connection, 'uuid4', options, () => randomUUID())
    register.call(connection, 'answer', options, () => 42)
  })
  await commands.exec('CREATE TABLE ids (id DEFAULT (uuid4()))')

  await t.throwsAsync(commands.exec('INSERT INTO ids DEFAULT VALUES'), varying('uuid4'))
  await commands.exec('INSERT INTO ids VALUES (answer())')

  t.deepEqual(await values('ids'), [42])
  t.is(Reflect.get(sample, 'function'), register)
})

testWithNestedSql('a function that writes, or draws from random(), is not repeated', async (t) => {
  const { commands, values } = start(t)

  const told = await commands.iterate(
    `INSERT INTO t VALUES (${draw}), (${draw}), (run('SELECT hex(random())')) RETURNING v`,
  )

  t.deepEqual(told.slice(0, 2), [1, 2])
  t.deepEqual([await values(), await values('counter')], [told, [2]])
})

testWithNestedSql('a call is refused if a function writes within its SELECT', async (t) => {
  const { commands, values } = start(t)
  const refusal = { code: 'ERR_INVALID_ARGUMENT', message: /run\(\) has written within a SELECT/ }

  for (const sql of [`SELECT ${draw}`, "SELECT run('CREATE TABLE more (a)')"]) {
    await t.throwsAsync(commands.iterate(sql), refusal)
    await t.throwsAsync(commands.ignoringErrors([sql, 'INSERT INTO t VALUES (1)']), refusal)
  }

  t.deepEqual(await commands.iterate("SELECT run('SELECT n FROM counter')"), [0])
  t.deepEqual(await values(), [])
})
