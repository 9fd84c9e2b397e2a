// The disk of a test is fast, so these tests tell the leader that its reads are slow.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { evict } from '../../bench/sql/eviction.js'
import type { CommandContext } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import type { SqlDatabase } from '../../src/sqlite.js'
import { PageLog } from '../../src/sqlite/page-log/page-log.js'
import { Rehearser } from '../../src/sqlite/page-log/rehearser.js'
import { TestCluster } from '../../src/testing.js'
import { testNeeding } from '../support/needs.js'
import { connect, hasBuiltInDriver } from './fixtures/driver.js'

const test = ava.serial

const rowCount = 2_000
const schema = `
  CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INT, filler);
  CREATE TABLE history (id INTEGER PRIMARY KEY AUTOINCREMENT, account INT);
  WITH RECURSIVE ids (id) AS (VALUES (1) UNION ALL SELECT id + 1 FROM ids LIMIT ${rowCount})
  INSERT INTO accounts SELECT id, 0, zeroblob(3000) FROM ids`
const credit = 'UPDATE accounts SET balance = balance + 1 WHERE id = ?'
const record = 'INSERT INTO history (account) VALUES (?)'
const connectionState =
  'SELECT total_changes(), changes(), (SELECT count(*) FROM sqlite_temp_schema), * FROM pragma_recursive_triggers'
const totals =
  'SELECT sum(balance) AS sum, (SELECT max(id) FROM history) AS lastId, (SELECT count(*) FROM history) AS count FROM accounts'

const callCount = 60

/** Watches the rehearsals until the test ends. */
function watchRehearsals(t: ExecutionContext) {
  const seen = { isSlow: true, isRehearsing: false, callCount: 0, fetchCount: 0, addedFetches: 1 }
  const { takeSlowReadCount } = Object.getOwnPropertyDescriptors(PageLog.prototype)
  const { run } = Object.getOwnPropertyDescriptors(Rehearser.prototype)
  PageLog.prototype.takeSlowReadCount = () => (seen.isSlow ? 1e6 : 0)
  Rehearser.prototype.run = function (...given) {
    seen.callCount += 1
    seen.isRehearsing = true
    const count = run.value!.apply(this, given)
    seen.isRehearsing = false
    seen.fetchCount += count
    return count + seen.addedFetches
  }
  t.teardown(() => {
    Object.defineProperties(PageLog.prototype, { takeSlowReadCount })
    Object.defineProperties(Rehearser.prototype, { run })
  })
  return seen
}

async function start(
  t: ExecutionContext,
  options: { readonly rehearse?: boolean; readonly connect?: typeof connect },
  { isSlow } = { isSlow: true },
) {
  const seen = Object.assign(watchRehearsals(t), { isSlow: false, rehearsedCommandCount: 0 })
  const messages = new Set<string>()
  const commands = {
    pay(db: SqlDatabase, id: number, { emit }: CommandContext) {
      if (seen.isRehearsing) seen.rehearsedCommandCount += 1
      try {
        db.prepare(credit).run(id)
      } catch (error) {
        messages.add(String(error))
        throw error
      }
      emit(id)
      return db.prepare(record).run(id).lastInsertRowid
    },
    /** Runs SQL only in its rehearsal. */
    misbehave(db: SqlDatabase, { sql, bytes }: { sql: string; bytes: Uint8Array }) {
      const [first] = bytes
      bytes.fill(0)
      if (seen.isRehearsing) {
        seen.rehearsedCommandCount += 1
        db.exec(sql)
      }
      return first
    },
    connectionState: (db: SqlDatabase) => db.prepare<unknown[]>(connectionState).raw().get(),
  }
  const migrations = [{ name: 'schema', sql: schema }]
  const definition = defineDatabase({ ...options, migrations, commands })
  const cluster = await TestCluster.start({ machines: { definition }, names: ['n1'] })
  t.teardown(() => cluster.remove())
  const open = async () => {
    const handle = await cluster.node('n1').replicate('default', definition)
    // A session sends more calls at once after it has had answers.
    await many(() => handle.commands.connectionState())
    return handle
  }
  const handle = await open()
  seen.isSlow = isSlow
  return { cluster, open, handle, seen, messages }
}

type Handle = Awaited<ReturnType<typeof start>>['handle']

const many = <Result>(call: (id: number) => Promise<Result>): Promise<Result[]> =>
  Promise.all(Array.from({ length: callCount }, (_, at) => call(1 + ((at * 97) % rowCount))))

const payWithSql = (handle: Handle, id: number) =>
  sqlClient(handle).batch(
    [credit, record].map((sql) => ({ sql, args: [id] })),
    'write',
  )

async function payBothWays(handle: Handle): Promise<void> {
  await many((id) => handle.commands.pay(id))
  await many((id) => payWithSql(handle, id))
  await many((id) => handle.commands.pay(id))
}

async function assertPaid(t: ExecutionContext, handle: Handle, count: number): Promise<void> {
  t.like((await sqlClient(handle).execute(totals)).rows, [{ sum: count, lastId: count, count }])
}

test('nothing that is rehearsed is stored, answered, emitted or counted', async (t) => {
  const { handle, seen, cluster } = await start(t, { connect, rehearse: true })
  const names: string[] = []
  const listener = (call: unknown): void => void names.push((call as { name: string }).name)
  subscribe('clustor:call', listener)
  t.teardown(() => unsubscribe('clustor:call', listener))

  const ids = await many((id) => handle.commands.pay(id, { idempotencyKey: `key ${id}` }))
  const { rehearsedCommandCount, callCount: countBeforeSql } = seen
  t.deepEqual(await many((id) => handle.commands.pay(id, { idempotencyKey: `key ${id}` })), ids)
  t.is(seen.rehearsedCommandCount, rehearsedCommandCount, 'a used key runs no command')
  await many((id) => payWithSql(handle, id))

  t.true(rehearsedCommandCount > 0 && seen.callCount > countBeforeSql)
  t.is(Math.max(...ids), callCount)
  t.is(names.filter((name) => name === 'pay').length, callCount)
  t.is(names.filter((name) => name.startsWith('UPDATE')).length, callCount)
  await assertPaid(t, handle, 2 * callCount)
  await handle.commands.pay(-1)
  for await (const { event, index } of handle.events()) {
    if (event !== -1) continue
    t.is(index, callCount + 1)
    break
  }
  t.deepEqual(cluster.problems, [])
})

const endless =
  'WITH RECURSIVE ids (id) AS (VALUES (1) UNION ALL SELECT id FROM ids) SELECT count(*) FROM ids'

test('a rehearsal is interrupted, and changes neither the writing connection nor the input', async (t) => {
  const { handle, seen, cluster } = await start(t, { connect, rehearse: true })
  const { misbehave, connectionState } = handle.commands
  await handle.commands.pay(1)
  const before = await connectionState()

  for (const sql of [
    'UPDATE accounts SET balance = 7 WHERE id < 5',
    'BEGIN; DELETE FROM history; COMMIT',
    'INSERT OR ROLLBACK INTO accounts (id) VALUES (1)',
    'CREATE TEMP TABLE accounts (id)',
    'PRAGMA recursive_triggers = ON',
    'DROP TABLE history',
    endless,
  ]) {
    await many(() => connectionState())
    seen.rehearsedCommandCount = 0
    const results = await Promise.all(
      Array.from({ length: 8 }, () => misbehave({ sql, bytes: Uint8Array.of(9) })),
    )

    t.true(seen.rehearsedCommandCount > 0, sql)
    t.deepEqual(new Set(results), new Set([9]), sql)
    t.deepEqual(await connectionState(), before, sql)
  }
  await assertPaid(t, handle, 1)
  t.deepEqual(cluster.problems, [])
})

testNeeding(
  'Linux',
  process.platform === 'linux',
  'calls whose rehearsal ends at a cold page have their usual results, and see no lock to wait for',
  async (t) => {
    const { cluster, open, seen, messages } = await start(t, { connect, rehearse: true })
    await cluster.stop('n1')
    await cluster.open('n1')
    const handle = await open()
    const directory = cluster.dataDir('n1')
    for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
      if (name.endsWith('state.db')) await evict(join(directory, name))

    await payBothWays(handle)

    // Not every file system evicts pages, or tells which are cold.
    t.log(`${seen.fetchCount} reads were started`)
    t.notRegex([...messages].join(), /locked|busy/i)
    await assertPaid(t, handle, 3 * callCount)
    t.deepEqual(cluster.problems, [])
  },
  ava.serial,
)

test('nothing is rehearsed while reads are fast', async (t) => {
  const { handle, seen } = await start(t, { connect, rehearse: true }, { isSlow: false })

  await payBothWays(handle)

  t.is(seen.callCount, 0)
})

test('rehearsals end when they find no cold pages', async (t) => {
  const { handle, seen } = await start(t, { connect, rehearse: true })
  await payBothWays(handle)
  Object.assign(seen, { isSlow: false, addedFetches: 0 })
  await payBothWays(handle)
  const countBefore = seen.callCount

  await payBothWays(handle)

  t.true(countBefore > 0)
  t.is(seen.callCount, countBefore)
})

test('with a connect of the user, nothing is rehearsed unless they ask for it', async (t) => {
  const { handle, seen } = await start(t, { connect })

  await payBothWays(handle)

  t.is(seen.callCount, 0)
})

for (const [title, options, rehearsesSql] of [
  ['by default only SQL is rehearsed', {}, true],
  ['rehearse: false turns that off', { rehearse: false }, false],
] as const) {
  const body = async (t: ExecutionContext): Promise<void> => {
    const { handle, seen } = await start(t, options)

    await payBothWays(handle)

    t.is(seen.callCount > 0, rehearsesSql)
    t.is(seen.rehearsedCommandCount, 0)
    await assertPaid(t, handle, 3 * callCount)
  }
  testNeeding('node:sqlite', hasBuiltInDriver, title, body, ava.serial)
}

ava('rehearse must be a boolean', (t) => {
  t.throws(() => defineDatabase({ connect, rehearse: 'yes' as never }), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /rehearse/,
  })
})
