/** docs/reference/wal-segments.md, "Trimmed logs". */
import { test } from '../sim/world/virtual-test.js'
import { readdirSync, statSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { DurableLog, KeyRing } from '../../src/log.js'
import { openReplicaLog } from '../../src/wal/native-replica-log.js'
import type { Machine } from '../sim/world/runtime/machine.js'
import { find } from '../sim/world/runtime/syscalls.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const ring = { dek: { 1: Buffer.alloc(32, 1) }, mac: { 1: Buffer.alloc(32, 2) } }
const keys = KeyRing.fromBytes({ ...ring, activeDek: 1, activeMac: 1 })

const optionsOn = ({ name }: Machine) => ({
  directory: `/machines/${name}/log`,
  identity: { cluster: 'test', partition: 'p', replica: 1 },
  startSmall: true,
  keys,
})
const filesOn = ({ name }: Machine): string[] => readdirSync(`/machines/${name}/log/wal`).sort()

/** Runs code in a process of its own. A power failure ends that without a result. */
async function run<Result>(machine: Machine, work: () => Promise<Result>): Promise<unknown> {
  const process = machine.spawn(() => new Promise(() => undefined))
  const result = await Promise.race([process.call(work), pause(5_000, undefined, { ref: false })])
  if (process.isAlive) process.end({ kind: 'killed' })
  return result
}

/** Each open takes a page of the ledger, or more. */
async function append(machine: Machine, payloads: readonly string[]): Promise<void> {
  for (const payload of payloads) {
    const { log } = await DurableLog.open(optionsOn(machine))
    await log.append(Buffer.from(payload))
    await log.close()
  }
}

async function trim(machine: Machine, beforeClose: () => void = () => undefined): Promise<void> {
  const log = await openReplicaLog(optionsOn(machine))
  await pause(100)
  log.trimOnClose?.()
  beforeClose()
  await log.close()
}

async function read(machine: Machine): Promise<string[]> {
  const { log } = await DurableLog.open(optionsOn(machine))
  const payloads: string[] = []
  for await (const { payload } of log.read()) payloads.push(Buffer.from(payload).toString())
  await log.close()
  return payloads
}

test('a power failure at any point of trimming loses nothing', async (t) => {
  const payloads = Array.from({ length: 10 }, (_, number) => `entry ${number}`)
  let nth = 0
  for (let wasCut = true; wasCut;) {
    const machine = currentWorld()!.machine(`m${++nth}`)
    wasCut = false
    const cut = (): void => {
      wasCut = true
      machine.powerOff()
    }
    await run(machine, () => append(machine, payloads))

    await run(machine, () => trim(machine, () => machine.disk.interruptAfter(nth, cut)))
    machine.disk.cancelInterruption()
    machine.powerOff()
    await run(machine, () => append(machine, ['later']))

    t.deepEqual(await run(machine, () => read(machine)), [...payloads, 'later'])
  }
  // Replacing the ledger alone takes more changes than this.
  t.true(nth > 6)
})

test('a log whose segment is nearly full keeps its spare and its headroom', async (t) => {
  const machine = currentWorld()!.machine('m')
  await run(machine, () => append(machine, ['x'.repeat(100_000), 'x'.repeat(100_000)]))

  await run(machine, () => trim(machine))

  t.true(filesOn(machine).includes('headroom.log'))
  t.true(filesOn(machine).some((name) => name.startsWith('spare-')))
})

test('a log that is opened for one small write at a time keeps short segments', async (t) => {
  const machine = currentWorld()!.machine('m')
  const payloads = Array.from({ length: 40 }, (_, number) => String(number).repeat(8_000))

  for (const payload of payloads) {
    await run(machine, async () => {
      const { log } = await DurableLog.open(optionsOn(machine))
      await log.append(Buffer.from(payload))
      await pause(100)
      await log.close()
    })
    t.false(filesOn(machine).some((name) => name.startsWith('spare-')))
  }

  const segments = filesOn(machine).filter((name) => /^segment-.*\.log$/.test(name))
  const sizes = segments.map((name) => statSync(`/machines/m/log/wal/${name}`).size)
  t.deepEqual(sizes, [256 * 1024, 256 * 1024, 256 * 1024])
  t.deepEqual(await run(machine, () => read(machine)), payloads)
})

test('a trimmed log preallocates again, unless the disk is short of space', async (t) => {
  const machine = currentWorld()!.machine('m')
  const segmentBytes = (): number =>
    find(currentWorld()!, `/machines/m/log/wal/${filesOn(machine).at(-1)}`)!.usedBytes
  await run(machine, () => append(machine, ['first']))
  await run(machine, () => trim(machine))
  const trimmedBytes = segmentBytes()

  machine.disk.fill(2 ** 20)
  await run(machine, () => append(machine, ['second']))
  t.is(filesOn(machine).length, 2)
  t.is(segmentBytes(), trimmedBytes)

  machine.disk.free()
  await run(machine, async () => {
    const { log } = await DurableLog.open(optionsOn(machine))
    for (let count = 0; count < 12; count++) await log.append(Buffer.from('more'))
    await log.close()
  })
  t.true(filesOn(machine).includes('headroom.log'))
  t.is(segmentBytes(), 256 * 1024)
})
