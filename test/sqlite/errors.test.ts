import { buffer } from 'node:stream/consumers'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { decodeReply } from '../../src/machine/codec/replies.js'
import { outcomeOf } from '../../src/sqlite/driver/sql-errors.js'
import type { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect } from './fixtures/driver.js'
import { defineShop, shop } from './fixtures/shop.js'

function open(t: ExecutionContext, definition = shop) {
  const replica = loneReplica(definition, temporaryDirectory(t))
  t.teardown(() => replica.machine.close())
  return replica
}

const digestOf = (machine: TypedMachine): Promise<Buffer> =>
  buffer(machine.stateDigest({ index: asIndex(1), signal: new AbortController().signal }))

test('an extended code decides before its primary one, by name and by number', (t) => {
  for (const [name, errcode, outcome] of [
    ['CONSTRAINT_UNIQUE', 19 | (8 << 8), 'rejection'],
    ['CORRUPT_VTAB', 11 | (1 << 8), 'rejection'],
    ['CORRUPT_INDEX', 11 | (3 << 8), 'damaged'],
    ['BUSY_SNAPSHOT', 5 | (2 << 8), 'locked'],
    ['IOERR_SHORT_READ', 10 | (2 << 8), 'damaged'],
    ['IOERR_FSYNC', 10 | (4 << 8), 'failure'],
    ['IOERR_SHMSIZE', 10 | (19 << 8), 'full'],
    ['IOERR_GETTEMPPATH', 10 | (25 << 8), 'no-temporary-directory'],
    ['IOERR_CORRUPTFS', 10 | (33 << 8), 'damaged'],
    ['NOMEM', 7, 'failure'],
  ] as const) {
    t.deepEqual([outcomeOf({ code: `SQLITE_${name}` }), outcomeOf({ errcode })], [outcome, outcome])
  }
})

test('a disk error while the database is opened has its own code', (t) => {
  for (const [name, code] of [
    ['SQLITE_FULL', 'ERR_DISK_FULL'],
    ['SQLITE_IOERR_WRITE', 'ERR_IO'],
  ] as const) {
    const failing = (path: string): SqliteConnection => {
      if (path.endsWith('state.db')) throw Object.assign(new Error('failed'), { code: name })
      return connect(path)
    }

    t.throws(() => open(t, defineShop(failing)), { code, message: /cannot open .*state\.db/ })
  }
})

test('a disk error in a query makes the replica unavailable, while a write in a query is rejected', async (t) => {
  let failure: object | null = null
  const failing = (path: string): SqliteConnection => {
    const connection = connect(path)
    const prepare = connection.prepare.bind(connection)
    connection.prepare = (sql) => {
      if (failure !== null) throw Object.assign(new Error('disk I/O error'), failure)
      return prepare(sql)
    }
    return connection
  }
  const { commands, queries } = open(t, defineShop(failing))
  await commands.order('tea')

  for (failure of [{ code: 'SQLITE_IOERR_READ' }, { errcode: 266 }, { code: 'SQLITE_CANTOPEN' }])
    await t.throwsAsync(queries.items(), { code: 'ERR_UNAVAILABLE', message: /disk I\/O error/ })

  failure = null
  t.deepEqual(await queries.items(), ['tea'])
  await t.throwsAsync(queries.select('DELETE FROM orders RETURNING id'), { code: 'ERR_REJECTED' })
})

test('a full-text index that lacks a row rejects the command, and can be rebuilt', async (t) => {
  const { commands, queries } = open(t)
  await commands.order('tea')
  await commands.exec(`
    CREATE VIRTUAL TABLE search USING fts5(item, content=orders, content_rowid=id);
    CREATE TRIGGER d AFTER DELETE ON orders BEGIN
      INSERT INTO search (search, rowid, item) VALUES ('delete', old.id, old.item);
    END`)

  await t.throwsAsync(commands.expire(1), { code: 'ERR_REJECTED' })

  t.deepEqual(await queries.items(), ['tea'])
  await commands.exec("INSERT INTO search (search) VALUES ('rebuild')")
  t.is(await commands.expire(1), 1)
})

test('an exhausted row id rejects its command alone, however the entries are batched', async (t) => {
  const { commands, log, machine } = open(t)
  await commands.exec(`
    CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES (9223372036854775807)`)
  for (const item of ['tea', 'jam']) {
    await commands.order(item, { idempotencyKey: item })
    await t.throwsAsync(commands.swallow('INSERT INTO t VALUES (NULL)'), {
      code: 'ERR_REJECTED',
      message: /no row id left/,
    })
  }
  await commands.order('bun')
  const follower = open(t)

  const replies = follower.machine.apply(log.slice(1))

  t.is(decodeReply(replies.at(-1)!, 'order'), 3)
  t.deepEqual(await follower.queries.items(), ['tea', 'jam', 'bun'])
  t.deepEqual(follower.machine.metadata.results.newest, machine.metadata.results.newest)
  t.deepEqual(
    [follower.machine.metadata.events.lastIndex, machine.metadata.events.lastIndex],
    [3, 3],
  )
})

test('without a temporary directory, a command works in memory', async (t) => {
  const withoutDirectory = (file: string): SqliteConnection => {
    const connection = connect(file)
    const exec = connection.exec.bind(connection)
    connection.exec = (sql) => {
      const { temp_store } = connection.prepare('PRAGMA temp_store').get() as { temp_store: number }
      if (!sql.startsWith('UPDATE') || temp_store === 2) return exec(sql)
      throw Object.assign(new Error('disk I/O error'), { code: 'SQLITE_IOERR_GETTEMPPATH' })
    }
    return connection
  }
  const { commands, queries } = open(t, defineShop(withoutDirectory))

  await commands.exec("INSERT INTO orders VALUES (1, 'tea');UPDATE orders SET item = item || '!'")

  t.deepEqual(await queries.items(), ['tea!'])
})

test("the digest has exact values instead of SQLite's text for them", async (t) => {
  const { commands, machine } = open(t)
  await commands.exec(`
    CREATE TABLE t (a);
    INSERT INTO t VALUES (1.0 / 3), (1.0), (1), ('1'), (x'31'), (NULL), ('a' || char(0) || 'b')`)

  t.regex(
    String(await digestOf(machine)),
    /^t a\ni31,0\.3333333333333333\ni32,1\ni33,i31\ni34,t31\ni35,b31\ni36,n\ni37,t610062\n/m,
  )
})
