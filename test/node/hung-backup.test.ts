/** A node beside a backup directory that has stopped answering. test/process/hung-archive.test.ts has the real threads. */
import { test } from '../sim/world/virtual-test.js'
import { readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine, verifyBackup } from '../../src/index.js'
import { loneDataDir, openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const backupTo = '/backup'
const shutdownTimeoutMs = 2_000
const hangMs = 30_000
/** More than may call the directory at a time. */
const names = Array.from({ length: 10 }, (_, number) => `p${number}`)

/** Each partition has a write whose upload hangs. One was created since the calls hang. */
async function start(t: ExecutionContext) {
  const machines = { store: () => new KeyValueMachine() }
  const options = { machines, backupTo, backupLagMs: 500, shutdownTimeoutMs }
  const { node, problems } = await openLone(t, options)
  await node.ready()
  const create = (partition: string): Promise<unknown> =>
    node.cluster.createPartition({ partition, machine: 'store' })
  for (const name of names.slice(1)) await create(name)
  await pause(2_000)
  const { machine } = currentWorld()!.current
  machine.extraCallMs = (_, file) => (file.startsWith(backupTo) ? hangMs : 0)
  await create('p0')
  for (const name of names) await node.keyValue(name).put('key', 'value')
  await pause(4_000)
  const leftOut = (): string[] =>
    problems
      .filter(({ code }) => code === 'ERR_BACKUP_INCOMPLETE')
      .map(({ fields }) => String(fields['partition']))
      .filter((name) => names.includes(name))
      .sort()
  const answerAgain = (): Promise<void> => {
    machine.extraCallMs = () => 0
    return pause(hangMs + 5_000)
  }
  return { node, leftOut, answerAgain }
}

for (const steps of [['close'], ['drain', 'close']] as const) {
  test(`a stop by ${steps.join(' and ')} ends in time, and names what the backup lacks`, async (t) => {
    const { node, leftOut, answerAgain } = await start(t)
    const startMs = performance.now()

    for (const step of steps) await node[step]()

    t.true(performance.now() - startMs <= shutdownTimeoutMs)
    t.deepEqual(leftOut(), names)
    await answerAgain()
    const files = readdirSync(backupTo, { recursive: true }).map(String)
    t.false(files.some((name) => name.endsWith('.part')))
  })
}

test('a partition can be deleted meanwhile, and the uploads of the others resume', async (t) => {
  const { node, answerAgain } = await start(t)

  await node.cluster.deletePartition({ partition: 'p1' })
  await pause(1_000)
  t.is(readdirSync(`${loneDataDir}/trash`).length, 1)
  await answerAgain()

  const { snapshots, appliedIndex } = node.partition('p0')!.status()
  t.is(snapshots?.backup?.index, appliedIndex)
  t.false((await verifyBackup(backupTo)).some(({ damage }) => damage !== null))
})
