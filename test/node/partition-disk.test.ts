import { statSync } from 'node:fs'
import test from 'ava'

import type { NodeConfig } from '../../src/config/node-config.js'
import { reserveFileIn, startBytes } from '../../src/node/common/data-directory.js'
import { PartitionDisk } from '../../src/node/replicas/partition-disk.js'
import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const mebibyte = 2 ** 20

test('a spent reserve is refilled as soon as the log has been compacted', async (t) => {
  const dataDir = temporaryDirectory(t)
  const disk = new PartitionDisk({ dataDir } as NodeConfig)
  const reserveBytes = (): number => statSync(reserveFileIn(dataDir)).size
  disk.reserveFor(16 * mebibyte)
  while (await disk.spendReserve());

  disk.reserveFor(16 * mebibyte)
  t.false(await disk.spendReserve(), 'the snapshot still needs the space')

  disk.noteCompacted()
  disk.reserveFor(16 * mebibyte)
  await until(() => reserveBytes() === 3 * mebibyte, { timeoutMs: 20_000 })
})

test('a snapshot leaves what a start needs only on a volume without logs', async (t) => {
  const keptWith = async (walDir: string): Promise<number> => {
    const dataDir = temporaryDirectory(t)
    const disk = new PartitionDisk({ dataDir, walDir, snapshotDir: null } as NodeConfig)
    disk.reserveFor(16 * mebibyte)
    while (await disk.spendReserve());
    return statSync(reserveFileIn(dataDir), { throwIfNoEntry: false })?.size ?? 0
  }

  t.is(await keptWith('/dev'), startBytes)
  t.is(await keptWith(temporaryDirectory(t)), 0)
})
