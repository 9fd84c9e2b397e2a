import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { Node } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { connectSimulated, runSqlFor } from '../sim/world/runtime/sqlite.js'
import { currentWorld } from '../sim/world/runtime/world.js'

/** The default of `sqlTimeoutMs`. */
const limitMs = 60_000
const patiently = { timeoutMs: 300_000 }

const app = defineDatabase({
  connect(file) {
    const connection = connectSimulated(file)
    connection.function('work', { deterministic: false, varargs: true }, runSqlFor)
    return connection
  },
  migrations: [{ name: 'schema', sql: 'CREATE TABLE done (name)' }],
  commands: {
    note: (db, name: string) => void db.prepare('INSERT INTO done VALUES (?)').run(name),
    work(db, durationMs: number) {
      db.prepare('SELECT work(?)').get(durationMs)
      db.exec("INSERT INTO done VALUES ('timer')")
    },
    workAndFill(db, durationMs: number) {
      db.prepare('SELECT work(?)').get(durationMs)
      db.exec(
        "CREATE TABLE filled AS SELECT randomblob(3000000); INSERT INTO done VALUES ('large')",
      )
    },
    workLater: (_db, durationMs: number, { schedule }) =>
      schedule('work', durationMs, { afterMs: 1_000 }),
  },
  queries: { done: (db) => db.prepare<string>('SELECT name FROM done').pluck().all() },
})

/** Starts nodes that have a process each, and the default timing. */
async function start(t: ExecutionContext, nodeCount: number) {
  const members = Object.fromEntries(
    Array.from({ length: nodeCount }, (_, at) => [
      `n${at + 1}`,
      { listen: `127.0.0.1:${7000 + at}`, clientListen: `127.0.0.1:${7100 + at}` },
    ]),
  )
  const problems: string[] = []
  for (const nodeId of Object.keys(members)) {
    const options = { cluster: 'c', nodeId, members, machines: { app }, segmentBytes: 1 << 20 }
    const dataDir = `/machines/${nodeId}/data`
    currentWorld()!
      .machine(nodeId)
      .spawn(async () => {
        await Node.open({ ...options, dataDir, onProblem: ({ code }) => problems.push(code) })
        return new Promise(() => undefined)
      })
  }
  const endpoints = Object.values(members).map(({ clientListen }) => clientListen)
  const client = await until(() => Client.connect({ endpoints }))
  t.teardown(() => client.close())
  return { ...(await until(() => client.machine('default', app))), problems }
}

/** Runs a timer. @returns once a later write has been applied. */
async function writeAfterTimer(t: ExecutionContext, nodeCount: number, durationMs: number) {
  const { commands, queries, problems } = await start(t, nodeCount)
  await commands.workLater(durationMs, patiently)
  await pause(2_000)
  const startMs = performance.now()
  await commands.note('write', patiently)
  const waitedMs = performance.now() - startMs
  // The timer must not come back.
  await pause(1_000)
  return { waitedMs, problems, done: (await queries.done()).toSorted() }
}

for (const nodeCount of [3, 5]) {
  test(`an endless timer ends on ${nodeCount} nodes, and writes resume soon after its time limit`, async (t) => {
    const { waitedMs, problems, done } = await writeAfterTimer(t, nodeCount, 1e12)

    t.deepEqual(done, ['write'])
    t.true(problems.includes('ERR_TIMER_FAILED'))
    t.true(waitedMs < limitMs + 15_000, `the write took ${waitedMs} ms of virtual time`)
  })
}

test('a timer that needs most of its time limit is applied once', async (t) => {
  const { done } = await writeAfterTimer(t, 3, limitMs - 1_000)

  t.deepEqual(done, ['timer', 'write'])
})

test('a slow write of many parts is committed, although it stalls each leader that runs it', async (t) => {
  const { commands, queries } = await start(t, 3)

  await commands.workAndFill(4_000, { timeoutMs: 60_000 })

  t.deepEqual(await queries.done(), ['large'])
})
