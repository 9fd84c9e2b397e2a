/** Large writes on small ext4 file systems. disk-budget.test.ts has the rules in virtual time, and
 *  native/test/page_space_test.cc cuts the power at every call within the rounds of a checkpoint. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, statfsSync, statSync } from 'node:fs'
import path from 'node:path'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import { loadAddon } from '../../src/native/addon.js'
import { TestCluster } from '../../src/testing.js'
import { optionalInCi, testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { rounds } from './fixtures/rounds.js'
import { imageOptions, mayMount, mount } from './fixtures/volumes.js'

const mebibyte = 2 ** 20
/** Three times the memory that a node has for pages. */
const freeBytes = 48 * mebibyte
const options = { machines: { rounds }, requestTimeoutMs: 120_000, sqlTimeoutMs: 0 }

const diskTest = (title: string, body: (t: ExecutionContext) => Promise<void>): void =>
  testNeeding('root and a loop device', mayMount, title, body, test.serial)
const slowTest = optionalInCi('it writes several hundred megabytes', diskTest)

const rowsOf = (share: number): number => Math.floor((share * freeBytes) / 4096)
const insert = (share: number): string =>
  `WITH RECURSIVE s (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM s LIMIT ${rowsOf(share)})
   INSERT INTO pages SELECT 1, randomblob(4000) FROM s`

/** Each node has a file system of its own. */
async function onVolumes(t: ExecutionContext, names: readonly string[]) {
  const images = temporaryDirectory(t)
  const cluster = await TestCluster.start({ ...options, names })
  const mounts: Disposable[] = []
  const stop = async (): Promise<void> => {
    for (const name of names) if (cluster.isOpen(name)) await cluster.stop(name)
    for (const mounted of mounts.splice(0)) mounted[Symbol.dispose]()
  }
  const start = async (directory: string) => {
    for (const name of names)
      mounts.push(mount(cluster.dataDir(name), ...imageOptions, path.join(directory, name)))
    await Promise.all(names.map((name) => cluster.open(name)))
    return cluster.node('n1').replicate('default', rounds)
  }
  t.teardown(() => stop().finally(() => cluster.remove()))
  await cluster.node('n1').replicate('default', rounds)
  await stop()
  for (const name of names) {
    const image = path.join(images, name)
    execFileSync('mkfs.ext4', ['-qF', '-b4096', '-m0', '-d', cluster.dataDir(name), image, '200M'])
  }
  const leaveFree = (): void => {
    for (const name of names) {
      const filler = path.join(cluster.dataDir(name), 'filler')
      rmSync(filler, { force: true })
      const { bavail, bsize } = statfsSync(cluster.dataDir(name))
      execFileSync('fallocate', ['-l', String(bavail * bsize - freeBytes), filler])
    }
  }
  return { cluster, images, start, stop, leaveFree, handle: await start(images) }
}

async function writeShares(t: ExecutionContext, names: readonly string[]): Promise<void> {
  const { cluster, handle, leaveFree } = await onVolumes(t, names)
  const stored: number[] = []
  for (const share of [1.5, 1, 0.6, 0.1, 0.4]) {
    // Pages that are still in memory would take some of the free space.
    for (const name of names) {
      await (await cluster.node(name).replicate('default', rounds)).queries.summary()
      await cluster.node(name).partition('default')!.snapshot()
    }
    leaveFree()
    await handle.commands.exec(insert(share)).then(
      () => stored.push(share),
      (error: unknown) => t.like(error, { code: 'ERR_DISK_FULL' }),
    )
    await handle.commands.exec('UPDATE rounds SET n = n + 1')
  }

  t.deepEqual(stored, [0.1, 0.4])
  for (const name of names) {
    const { queries } = await cluster.node(name).replicate('default', rounds)
    t.like(await queries.summary(), { n: 5, sum: rowsOf(0.1) + rowsOf(0.4) })
    await cluster.node(name).partition('default')!.snapshot()
  }
}

/** An image lacks what is still in the page cache of its file system, so its copy is the disk after a power cut. */
async function cutPower(t: ExecutionContext, names: readonly string[]): Promise<void> {
  const { cluster, images, handle, leaveFree, start, stop } = await onVolumes(t, names)
  const checkpoint = () =>
    Promise.all(names.map((name) => cluster.node(name).partition('default')!.snapshot()))
  await handle.commands.exec(insert(0.3))
  await checkpoint()
  leaveFree()
  const [before, after] = [rowsOf(0.3), 2 * rowsOf(0.3) + rowsOf(0.1)]
  const cuts: { directory: string; sums: number[] }[] = []
  let sums = [before, after]
  const cut = (): void => {
    const directory = path.join(images, `cut-${cuts.length}`)
    mkdirSync(directory)
    for (const name of names) copyAtRest(path.join(images, name), path.join(directory, name))
    cuts.push({ directory, sums })
  }

  {
    using _log = atCalls('encodeLayer', [1, 40], cut)
    using _checkpoint = atCalls('continueCheckpoint', [1, 2, 3], cut)
    await handle.commands.exec(
      `UPDATE pages SET n = 2, filler = randomblob(4000) WHERE n = 1; ${insert(0.1)}`,
    )
    sums = [after]
    cut()
    await checkpoint()
    cut()
  }

  for (const { directory, sums: possible } of cuts) {
    await stop()
    const { commands, queries } = await start(directory)
    await commands.exec('UPDATE rounds SET n = n + 1')
    t.true(possible.includes((await queries.summary()).sum), directory)
    for (const name of names)
      await (await cluster.node(name).replicate('default', rounds)).queries.summary()
    await checkpoint()
  }
  t.deepEqual(
    cluster.problems.filter(({ message }) => message.includes('damaged')),
    [],
  )
}

/** The nodes' threads go on writing until they need the event loop, and a copy must be of one moment. */
function copyAtRest(image: string, copy: string): void {
  const changedNs = (): bigint => statSync(image, { bigint: true }).mtimeNs
  for (let before = -1n; before !== changedNs();) {
    before = changedNs()
    // The time of a file has a coarse resolution.
    execFileSync('sleep', ['0.05'])
    execFileSync('cp', [image, copy])
  }
}

function atCalls(method: string, numbers: readonly number[], act: () => void): Disposable {
  const pages = loadAddon().pages as unknown as Record<string, (...given: unknown[]) => unknown>
  const original = pages[method]!
  let count = 0
  pages[method] = (...given) => {
    if (numbers.includes(++count)) act()
    return original(...given)
  }
  return { [Symbol.dispose]: () => void (pages[method] = original) }
}

slowTest('one node stores or refuses writes of 10 to 150 % of its free space', (t) =>
  writeShares(t, ['n1']),
)

slowTest('three nodes store or refuse writes of 10 to 150 % of their free space', (t) =>
  writeShares(t, ['n1', 'n2', 'n3']),
)

slowTest('power cuts during a write that just fits lose nothing on one node', (t) =>
  cutPower(t, ['n1']),
)

slowTest('power cuts during a write that just fits lose nothing on three nodes', (t) =>
  cutPower(t, ['n1', 'n2', 'n3']),
)

for (const { segmentMebibytes, refused, stored } of [
  { segmentMebibytes: 16, refused: 1.2, stored: 0.93 },
  { segmentMebibytes: 1, refused: 0.8, stored: 0.7 },
]) {
  slowTest(
    `a volume with only the logs, in segments of ${segmentMebibytes} MiB, takes what fits`,
    async (t) => {
      const walDir = temporaryDirectory(t)
      using _volume = mount(walDir, '-t', 'tmpfs', 'none')
      const cluster = await TestCluster.start({
        ...options,
        names: ['n1'],
        walDir,
        segmentBytes: segmentMebibytes * mebibyte,
        startSmall: true,
        unsafeFileSystem: true,
      })
      try {
        const { commands, queries } = await cluster.node('n1').replicate('default', rounds)
        const { blocks, bfree, bsize } = statfsSync(walDir)
        execFileSync('mount', [
          '-o',
          `remount,size=${(blocks - bfree) * bsize + freeBytes}`,
          walDir,
        ])

        await t.throwsAsync(commands.exec(insert(refused)), { code: 'ERR_DISK_FULL' })
        await commands.exec(insert(stored))
        await commands.exec('UPDATE rounds SET n = n + 1')

        t.like(await queries.summary(), { n: 1, sum: rowsOf(stored) })
      } finally {
        await cluster.remove()
      }
    },
  )
}
