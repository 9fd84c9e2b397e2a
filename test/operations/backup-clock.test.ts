import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { test } from '../sim/world/virtual-test.js'

import { pruneBackup, verifyBackup } from '../../src/snapshot.js'
import { clustor } from '../cluster/command.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const hourMs = 3_600_000

/** A true time, and the last write that was acknowledged by then. */
interface Moment {
  readonly at: string
  readonly index: number
}

async function startNode(t: ExecutionContext, { offsetMs = 0 } = {}) {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`, '--backup-lag-ms=500ms'])
  const setClock = (ms: number): void => {
    currentWorld()!.machine('n1').clockOffsetMs = ms
  }
  setClock(offsetMs)
  await nodes.start('n1', ['n1'])
  const write = async (): Promise<Moment> => {
    const { version } = await nodes.ask(['n1'], (client) =>
      client.keyValue('default').put('k', 'v'),
    )
    await sleep(150)
    const at = new Date().toISOString()
    await sleep(1_000)
    return { at, index: version }
  }
  const restore = async ({ at }: Moment) => {
    const to = `--to=${temporaryDirectory(t)}`
    const words = ['backup', 'restore', place, to, '--partition=default', `--at=${at}`, '--json']
    const { stdout, stderr } = await clustor(words)
    return { index: (JSON.parse(stdout) as Moment).index, warnings: stdout + stderr }
  }
  return { nodes, place, setClock, write, restore }
}

for (const offsetMs of [hourMs, 2_000, -hourMs]) {
  test(`every time is restored exactly after the clock was off by ${offsetMs} ms for a while`, async (t) => {
    const { setClock, write, restore } = await startNode(t)
    const moments = [await write()]

    setClock(offsetMs)
    moments.push(await write(), await write())
    setClock(0)
    moments.push(await write(), await write())
    await write()

    for (const moment of moments) t.is((await restore(moment)).index, moment.index)
  })
}

test('a restart after the clock was set right again leaves the times exact', async (t) => {
  const { nodes, setClock, write, restore } = await startNode(t)
  await write()
  setClock(hourMs)
  const moments = [await write()]

  await nodes.kill('n1')
  setClock(0)
  await nodes.start('n1', ['n1'])
  moments.push(await write(), await write())
  await write()

  for (const moment of moments) t.is((await restore(moment)).index, moment.index)
})

test('a restore names the writes that it may lack after a clock that began ahead was corrected', async (t) => {
  const { setClock, write, restore } = await startNode(t, { offsetMs: 3_000 })
  for (let count = 0; count < 4; count++) await write()
  const before = await write()

  setClock(0)
  const after = await write()
  for (let count = 0; count < 4; count++) await write()

  for (const moment of [before, after]) {
    const { index, warnings } = await restore(moment)
    t.true(index < moment.index)
    t.regex(warnings, new RegExp(`a clock has stepped.*--index ${moment.index}\\b`))
  }
})

test('a restore names the writes of a run whose clock was ahead from its start to its end', async (t) => {
  const { nodes, setClock, write, restore } = await startNode(t)
  const restartWith = async (offsetMs: number): Promise<void> => {
    await nodes.kill('n1')
    await sleep(10_000)
    setClock(offsetMs)
    await nodes.start('n1', ['n1'])
  }
  await write()

  await restartWith(hourMs)
  const moments = [await write(), await write()]
  await restartWith(0)
  await write()

  for (const moment of moments) {
    const [, named] = /--index (\d+)/.exec((await restore(moment)).warnings) ?? []
    t.true(Number(named) >= moment.index)
  }
})

test('a restore warns while the clock is still ahead, and why reports it once it is corrected', async (t) => {
  const { nodes, setClock, write, restore } = await startNode(t)
  await write()

  setClock(hourMs)
  const moment = await write()
  await write()
  const { warnings } = await restore(moment)
  setClock(0)
  await sleep(1_000)
  const { stdout } = await nodes.command(['why'], ['n1'])

  t.regex(warnings, new RegExp(`--index ${moment.index}\\b`))
  t.regex(stdout, /times in the backup of default are 60 min ahead of the clock of n1/)
})

test('a rollback to a time keeps the writes that followed the correction of a clock', async (t) => {
  const { nodes, setClock, write } = await startNode(t)
  await write()
  setClock(hourMs)
  await write()
  setClock(0)
  const { at, index } = await write()
  await write()

  const request = { partition: 'default', atMs: Date.parse(at) }
  const result = await nodes.ask(['n1'], ({ cluster }) => cluster.rollBackPartition(request))

  t.is(result.index, index)
})

test('a restored cluster is told that it may lack a partition from before the chosen time', async (t) => {
  const { nodes, place, setClock, write } = await startNode(t)
  await write()
  setClock(hourMs)
  await nodes.ask(['n1'], ({ cluster }) =>
    cluster.createPartition({ partition: 'orders', machine: 'key-value' }),
  )
  const { at } = await write()
  await write()

  const to = `--to=${temporaryDirectory(t)}`
  const { stdout, stderr } = await clustor(['backup', 'restore', place, to, `--at=${at}`])

  t.regex(stdout + stderr, /partitions, roles and revocations from before the chosen time may be/)
})

for (const [clock, laterOffsetMs] of [
  ['is ahead', hourMs],
  ['began ahead and was corrected', 0],
] as const) {
  test(`a backup is pruned to a number of snapshots if the leader's clock ${clock}`, async (t) => {
    const { nodes, place, setClock, write } = await startNode(t, { offsetMs: hourMs })
    await write()
    setClock(laterOffsetMs)
    await write()
    const { index } = (await nodes.ask(['n1'], (client) =>
      client.operate('default', { operation: 'snapshot' }),
    )) as { index: number }
    const { index: lastIndex } = await write()
    const partition = 'default'

    const withPeriod = await pruneBackup(place, { partition, keepSnapshots: 1, keepMs: hourMs })
    const withoutPeriod = await pruneBackup(place, { partition, keepSnapshots: 1 })

    t.like(withPeriod, [{ deleted: [] }])
    t.like(withoutPeriod, [{ firstIndex: index, damage: null }])
    t.like(await verifyBackup(place), [{ snapshots: 1, lastIndex, damage: null }])
  })
}
