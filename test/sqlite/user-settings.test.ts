/** The engine's own SQL does not depend on the statistics, pragmas and driver options of its user. */
import { StoredTimers } from '../../src/database/page-log/stored-feeds.js'
import { runScript } from '../../src/database/tasks/script.js'
import { defineDatabase } from '../../src/sqlite.js'
import { sqliteStoreOf } from '../../src/sqlite/store.js'
import { testNeeding } from '../support/needs.js'
import { connect, connectReturningArrays, hasBuiltInDriver } from './fixtures/driver.js'
import { openDatabase, testOn, testOnBothLogs } from './fixtures/lone-database.js'

const testOnPages = testOn(['pages'])
const testWithBuiltInDriver = testOn(['pages', 'statements'], (title, run) =>
  testNeeding('node:sqlite', hasBuiltInDriver, title, run),
)

const define = (open: typeof connect) =>
  defineDatabase({
    connect: open,
    idempotencyKeysMax: 3,
    migrations: [
      {
        name: 'schema',
        sql: 'CREATE TABLE p (id INTEGER PRIMARY KEY, v); CREATE TABLE c (p REFERENCES p DEFERRABLE INITIALLY DEFERRED)',
      },
    ],
    commands: {
      exec: (db, sql: string) => db.exec(sql),
      script: (db, sql: string) => runScript(db, sql).changes,
      add(db, key: string, { emit, schedule }) {
        emit(key)
        schedule('exec', 'SELECT 1', { afterMs: 1, key })
        return db
          .prepare<number>('INSERT INTO p (v) VALUES (:key) RETURNING id')
          .pluck()
          .get({ key })
      },
    },
    queries: { value: (db, sql: string) => db.prepare<unknown>(sql).pluck().get() },
  })

const withPragma = (pragma: string) => (file: string) => {
  const connection = connect(file)
  connection.exec(`PRAGMA ${pragma}`)
  return connection
}

testOnPages('statistics of tiny tables change no plan of the engine', async (t) => {
  const texts = new Set<string>()
  const { commands, machine } = openDatabase(
    t,
    define((file) => {
      const connection = connect(file)
      const prepare = connection.prepare.bind(connection)
      connection.prepare = (sql) => {
        if (/^(SELECT|DELETE).*_clustor_(keys|events|timers)/.test(sql)) texts.add(sql)
        return prepare(sql)
      }
      return connection
    }),
  )
  const store = sqliteStoreOf(machine.state)
  const plans = () => {
    using read = store.file.beginRead(new AbortController().signal)
    return [...texts].map((sql) => {
      const rows = read.reader.prepare(`EXPLAIN QUERY PLAN ${sql.replaceAll('?', '1')}`).all()
      return [sql, ...rows.map((row) => (row as { detail: string }).detail)]
    })
  }
  await commands.add('a', { idempotencyKey: 'a' })
  await commands.exec('ANALYZE')
  for (const key of 'bcde') await commands.add(key, { idempotencyKey: key })
  const timers = new StoredTimers(store)
  t.not(timers.due(timers.nextDueMs, 9).length, 0)
  const analyzed = plans()

  await commands.exec('DROP TABLE sqlite_stat1; DROP TABLE IF EXISTS sqlite_stat4')

  t.true([...texts].some((sql) => sql.startsWith('DELETE FROM _clustor_keys')))
  t.deepEqual(analyzed, plans())
  t.is(await commands.add('c', { idempotencyKey: 'c' }), 3)
  t.is(await commands.add('b', { idempotencyKey: 'b' }), 6)
})

testOnBothLogs('a violated deferred key is rejected under case_sensitive_like', async (t) => {
  const { commands } = openDatabase(t, define(withPragma('case_sensitive_like = ON')))
  await commands.add('a')

  await t.throwsAsync(commands.exec('INSERT INTO c VALUES (9)'), { code: 'ERR_REJECTED' })

  t.is(await commands.add('b'), 2)
})

testWithBuiltInDriver(
  'a driver whose rows are arrays writes, and opens its database again',
  async (t) => {
    const definition = define(connectReturningArrays)
    const first = openDatabase(t, definition)
    await first.commands.add('a', { idempotencyKey: 'a' })
    await first.machine.close()

    const { commands } = openDatabase(t, definition, first.directory)

    t.is(await commands.add('a', { idempotencyKey: 'a' }), 1)
    t.is(await commands.add('b'), 2)
  },
)

testOnPages('exec and a script run each statement to its end', async (t) => {
  const { commands, queries } = openDatabase(t, define(withPragma('auto_vacuum = INCREMENTAL')))

  for (const run of [commands.exec, commands.script]) {
    await run('INSERT INTO p (v) VALUES (zeroblob(100000)); DELETE FROM p')
    t.true(Number(await queries.value('PRAGMA freelist_count')) > 10)
    await run('PRAGMA incremental_vacuum')

    t.is(await queries.value('PRAGMA freelist_count'), 0)
    await t.throwsAsync(run("SELECT json(column1) FROM (VALUES ('1'), ('{'))"), { message: /JSON/ })
  }
})
