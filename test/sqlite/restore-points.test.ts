import { test } from '../sim/world/virtual-test.js'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { describeEntry } from '../../src/database/describe-entry.js'
import { sqlClient } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
// It loads the commands, which cannot be read from the real disk in virtual time.
import '../sim/world/host.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

async function start(t: ExecutionContext) {
  const backupTo = temporaryDirectory(t)
  const started = await pageCluster(t, { names: ['n1'], backupTo, proposalBytesMax: 20_000 })
  const node = () => started.cluster.node('n1')
  const backUp = () => until(() => node().partition(partition)?.snapshots.backUp())
  return { ...started, node, backUp, backupTo }
}

/** Backs up the call `before`, a group of `a`, `b` and a write in several parts, and the call `after`. */
async function withGroup(t: ExecutionContext) {
  const { on, node, backUp, values } = await start(t)
  const handle = await on('n1')
  const { add, exec } = handle.commands
  await add('before')
  const blocking = await sqlClient(handle).transaction()
  const group = Promise.all([
    add('a'),
    add('b'),
    exec('CREATE TABLE b AS SELECT randomblob(90000)'),
  ])
  await pause(50)
  await Promise.all([blocking.rollback(), group])
  await add('after')
  await backUp()
  const indexes: number[] = []
  for await (const { index, payload } of node().partition(partition)!.subscribe())
    if ('command' in describeEntry(payload)! && indexes.push(index) === 4) break
  const [before, a, b, last] = indexes as [number, number, number, number]
  return { cluster: node().cluster, values, before, a, b, last }
}

test("a rollback to the index of a group's last call includes that group", async (t) => {
  const { cluster, values, last } = await withGroup(t)

  const { warnings } = await cluster.rollBackPartition({ partition, index: last })

  t.deepEqual([await values(), warnings], [['before', 'a', 'b'], []])
})

test('a rollback to an earlier call of a group says which calls it leaves out', async (t) => {
  const { cluster, values, before, a, b, last } = await withGroup(t)

  const preview = await cluster.previewRollback({ partition, index: b })
  const done = await cluster.rollBackPartition({ partition, index: b })

  t.deepEqual(await values(), ['before'])
  for (const { index, warnings } of [preview, done]) {
    t.is(index, a - 1)
    t.regex(
      warnings.join(),
      new RegExp(
        `2 calls in entries ${a} to ${b} are left out.*--index ${last} .*is entry ${before}$`,
      ),
    )
  }
})

test('a keyed rollback with a long warning completes, and its repetition gives that warning', async (t) => {
  const { cluster, values, b } = await withGroup(t)
  const request = { partition, index: b, idempotencyKey: 'undo' }

  const done = await cluster.rollBackPartition(request)

  t.true(JSON.stringify(done).length > 255)
  t.deepEqual(await values(), ['before'])
  t.deepEqual(await cluster.rollBackPartition(request), done)
})

/** Switches the log four times, with one backed-up write on each log. @returns a time after each write. */
async function writeAcrossSwitches({
  backUp,
  restart,
  logsPages,
}: Awaited<ReturnType<typeof start>>): Promise<number[]> {
  const times: number[] = []
  for (const databaseFormat of ['auto', 'wal', 'auto', 'wal', 'auto'] as const) {
    const { commands } = await restart('n1', { databaseFormat })
    await until(() => logsPages('n1') === (databaseFormat === 'auto'))
    await commands.add(String(times.length))
    await backUp()
    await pause(2_000)
    times.push(Date.now())
    await pause(2_000)
  }
  return times
}

test('a rollback to a time between switches of the log has the rows and events of that time', async (t) => {
  const started = await start(t)
  const { on, node, values } = started
  const times = await writeAcrossSwitches(started)

  for (const [position, atMs] of [...times.entries()].reverse()) {
    await node().cluster.rollBackPartition({ partition, atMs })

    const expected = ['0', '1', '2', '3', '4'].slice(0, position + 1)
    const events: unknown[] = []
    for await (const { event } of (await on('n1')).events({ after: 0 }))
      if (events.push(event) === expected.length) break
    t.deepEqual([await values(), events], [expected, expected])
  }
})

for (const databaseFormat of ['auto', 'wal'] as const) {
  test(`a restore with --at between switches has all earlier events and then new ones, in the format ${databaseFormat}`, async (t) => {
    const started = await start(t)
    const { backupTo, restart, logsPages, values } = started
    const times = await writeAcrossSwitches(started)

    for (const [position, atMs] of times.entries()) {
      const dataDir = join(temporaryDirectory(t), 'restored')
      const flags = [`--to=${dataDir}`, `--at=${new Date(atMs).toISOString()}`]
      const { code, stderr } = await runInProcess(['backup', 'restore', backupTo, ...flags], {})
      t.is(code, 0, stderr)
      const handle = await restart('n1', {
        cluster: 'test-restored',
        dataDir,
        databaseFormat,
        backupTo: temporaryDirectory(t),
      })

      const feed = handle.events({ after: 0 })[Symbol.asyncIterator]()
      const earlier = ['0', '1', '2', '3', '4'].slice(0, position + 1)
      for (const [at, event] of earlier.entries())
        t.deepEqual((await feed.next()).value, { event, index: at + 1 })
      const next = feed.next()
      await until(() => logsPages('n1') === (databaseFormat === 'auto'))
      await handle.commands.add('new')
      t.deepEqual((await next).value, { event: 'new', index: earlier.length + 1 })
      t.deepEqual(await values(), [...earlier, 'new'])
    }
  })
}
