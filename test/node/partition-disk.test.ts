import { test } from '../sim/world/virtual-test.js'

import { mkdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { NodeVolumes } from '../../src/node/common/node-volumes.js'
import { startBytes } from '../../src/node/common/volume.js'
import { PartitionDisk } from '../../src/node/replicas/partition-disk.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const mebibyte = 2 ** 20
const dataDir = '/machines/a/data'

function openDisk(walDir: string | null = null) {
  for (const name of ['a', 'b']) currentWorld()!.machine(name)
  for (const directory of [dataDir, walDir ?? dataDir]) mkdirSync(directory, { recursive: true })
  const volumes = new NodeVolumes({ dataDir, walDir, snapshotDir: null })
  const device = currentWorld()!.locate(dataDir).disk
  return { disk: new PartitionDisk(volumes), volume: volumes.data, device }
}

const settled = (): Promise<void> => sleep(1_000)

test('a spent reserve is refilled as soon as the log has been compacted', async (t) => {
  const { disk, volume } = openDisk()
  disk.reserveFor(16 * mebibyte)
  while (await disk.spendReserve());

  disk.reserveFor(16 * mebibyte)
  t.false(await disk.spendReserve(), 'the snapshot still needs the space')

  disk.noteCompacted()
  disk.reserveFor(16 * mebibyte)
  await settled()
  t.is(volume.reserveBytes, 3 * mebibyte)
})

for (const [walDir, keptBytes] of [
  ['/machines/b/logs', startBytes],
  ['/machines/a/logs', 0],
] as const) {
  test(`a snapshot leaves ${keptBytes} bytes for a start with logs in ${walDir}`, async (t) => {
    const { disk, volume } = openDisk(walDir)
    disk.reserveFor(16 * mebibyte)
    while (await disk.spendReserve());
    t.is(volume.reserveBytes, keptBytes)
  })
}

test('a reserve that was released for a write regains the size that a snapshot needs', async (t) => {
  const { disk, volume, device } = openDisk()
  disk.reserveFor(128 * mebibyte)
  await settled()
  t.is(volume.reserveBytes, 10 * mebibyte)

  device.fill(0)
  await volume.release(9 * mebibyte)
  disk.noteCompacted()
  disk.reserveFor(128 * mebibyte)
  await volume.refillForSnapshot(() => 0)
  t.is(volume.reserveBytes, mebibyte, 'the write keeps its space')

  await sleep(61_000)
  await volume.refill(() => 4 * mebibyte)
  t.is(volume.reserveBytes, 3 * mebibyte, 'the rest does not fit')

  device.free()
  await volume.refill(() => 4 * mebibyte)
  t.is(volume.reserveBytes, 10 * mebibyte)
})
