import { Worker } from 'node:worker_threads'
import { once } from 'node:events'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { decodeReply } from '../../src/machine/codec/replies.js'
import { encodeCommand, seedOf } from '../../src/machine/entries/entries.js'
import { defineDatabase } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { testNeeding } from '../support/needs.js'
import { connect, hasBuiltInDriver } from './fixtures/driver.js'
import { openDatabase, testOn } from './fixtures/lone-database.js'
import { newDirectory, texts } from './fixtures/notes.js'
import { endless, numbers, slowApp } from './fixtures/slow-sql.js'

const test = ava.serial

const testOnBothLogs = testOn(['pages', 'statements'], ava.serial)
const testOnStatements = testOn(['statements'], ava.serial)

const app = slowApp()
const endlessWrite = `${numbers(-1)} INSERT INTO notes (id) SELECT i FROM n WHERE i < 3`

async function start(t: ExecutionContext, options: TestClusterOptions = {}) {
  const cluster = await TestCluster.start({ names: ['n1'], machines: { app }, ...options })
  t.teardown(() => cluster.remove())
  const node = cluster.node('n1')
  const endpoint = node.status().clientListen
  const sql = (...words: string[]) =>
    runInProcess(['sql', 'default', ...words, '--endpoints', endpoint], {})
  return { cluster, node, endpoint, sql, ...(await node.replicate('default', app)) }
}

test('an endless query or command ends with the time of its caller, local or remote', async (t) => {
  const { endpoint, ...local } = await start(t)
  await using client = await Client.connect({ endpoints: [endpoint] })
  const remote = await client.machine('default', app)
  const briefly = { timeoutMs: 300 }

  await t.throwsAsync(local.queries.column(endless, briefly), {
    code: 'ERR_TIMEOUT',
    message: /^column was stopped and has changed nothing, because its SQL was still running/,
  })
  await t.throwsAsync(remote.queries.column(endless, briefly), { code: 'ERR_TIMEOUT' })
  await t.throwsAsync(remote.commands.tryEach([endlessWrite], briefly), { code: 'ERR_TIMEOUT' })

  await remote.commands.tryEach(["INSERT INTO notes VALUES (0, 'after')"])
  t.deepEqual(await remote.queries.column(texts), ['after'])
})

testOnBothLogs(
  'a command that catches an interrupt runs no more SQL, and the rest of its batch is applied',
  async (t) => {
    const { applyAll, queries, machine } = openDatabase(t, app)
    const insert = (text: string): string => `INSERT INTO notes VALUES (0, '${text}')`
    const call = (input: string[], key: string | null = null): Uint8Array =>
      encodeCommand({ name: 'tryEach', input, key, fence: 0 })
    machine.defaultTimeoutMs = () => 200

    const [, stopped] = applyAll([
      call([insert('before')]),
      call([insert('lost'), endlessWrite, insert('late')], 'key'),
      call([insert('after')]),
    ])
    machine.defaultTimeoutMs = () => Infinity
    applyAll([call([insert('same key')], 'key')])

    t.throws(() => decodeReply(stopped!, 'tryEach'), { code: 'ERR_TIMEOUT' })
    t.deepEqual(await queries.column(texts), ['before', 'after', 'same key'])
  },
)

testOnBothLogs('a late interrupt reaches no later call', async (t) => {
  const { queries, commands, machine } = openDatabase(t, app)
  const count = `${numbers(20_000)} SELECT count(*) FROM n`

  for (let round = 0; round < 20; round++) {
    machine.defaultTimeoutMs = () => round % 4
    await Promise.allSettled([queries.column(count), commands.tryEach([count])])
    machine.defaultTimeoutMs = () => Infinity
    t.deepEqual(await queries.column(count), [20_000])
    t.is(await commands.tryEach([count]), 0)
  }
})

testOnStatements("the caller's time leaves no trace in the seed of an entry", async (t) => {
  const { commands, log } = openDatabase(t, app)

  for (let count = 0; count < 3; count++) await commands.tryEach([])

  const ends = log.slice(-3).map(({ payload }) => seedOf(payload).subarray(-4).join())
  t.is(new Set(ends).size, 3)
})

test('with several voters, an endless timer is interrupted and ends', async (t) => {
  const { cluster, commands, queries } = await start(t, { names: ['n1', 'n2'], sqlTimeoutMs: 300 })

  await commands.later([endlessWrite])
  await until(() => cluster.problems.some(({ code }) => code === 'ERR_TIMER_FAILED'))

  t.deepEqual(await queries.column(texts, { timeoutMs: 10_000 }), [])
})

test('an endless report leaves the node serving, and ends with its timeout', async (t) => {
  const { sql, node } = await start(t)

  const { stderr } = await sql(endless, '--timeout', '2s')
  const { stdout } = await sql(`${numbers(3)} SELECT i, 'é', x'00', 0.5, NULL FROM n`, '--csv')

  t.regex(stderr, /ERR_TIMEOUT/)
  t.notRegex(JSON.stringify(await node.why.reasons('slow-call')), /clustor sql/)
  t.true(stdout.endsWith("3,é,x'00',0.5,\n"))
})

test("a report that needs the user's function runs it once, and an endless write is stopped", async (t) => {
  const { sql, queries } = await start(t)

  t.is((await sql("SELECT trim('A') AS a, runs() AS b", '--csv')).stdout, 'a,b\nown A,1\n')
  t.regex((await sql(endlessWrite, '--write', '--timeout', '1s')).stderr, /ERR_TIMEOUT/)

  t.deepEqual(await queries.column(texts), [])
})

testOnBothLogs(
  'rows that would exhaust the heap fail, and as many as fit are read',
  async (t, log) => {
    const worker = new Worker(new URL('fixtures/small-heap.js', import.meta.url), {
      workerData: { directory: newDirectory(t), log },
      resourceLimits: { maxOldGenerationSizeMb: 64 },
    })

    const [outcomes] = (await once(worker, 'message')) as unknown[]

    t.deepEqual(outcomes, {
      fitting: 15_000,
      query: 'ERR_TOO_LARGE',
      write: 'ERR_TOO_LARGE',
      left: 0,
    })
  },
)

const testWithNestedSql = testOn(['pages', 'statements'], (title, run) =>
  testNeeding('node:sqlite, whose functions may run SQL', hasBuiltInDriver, title, run, ava.serial),
)

testWithNestedSql(
  'a timeout fails only its own call, although a statement stays open',
  async (t) => {
    const unfinished: unknown[] = []
    const leaking = defineDatabase({
      connect(file) {
        const connection = connect(file)
        connection.function('leak', { deterministic: false, varargs: false }, () => {
          const rows = connection.prepare('SELECT name FROM sqlite_schema').iterate()
          unfinished.push(rows, rows[Symbol.iterator]().next())
          return null
        })
        return connection
      },
      migrations: [{ name: 'schema', sql: 'CREATE TABLE notes (id)' }],
      commands: { exec: (db, sql: string) => db.exec(sql) },
      queries: { ids: (db) => db.prepare<number>('SELECT id FROM notes').pluck().all() },
    })
    const { applyAll, commands, queries, machine } = openDatabase(t, leaking)
    const input = `SELECT leak(); ${endlessWrite}`
    machine.defaultTimeoutMs = () => 100

    const [stopped] = applyAll([encodeCommand({ name: 'exec', input, key: null, fence: 0 })])
    machine.defaultTimeoutMs = () => Infinity
    await commands.exec('INSERT INTO notes VALUES (7)')

    t.throws(() => decodeReply(stopped!, 'exec'), { code: 'ERR_TIMEOUT' })
    t.deepEqual(await queries.ids(), [7])
  },
)
