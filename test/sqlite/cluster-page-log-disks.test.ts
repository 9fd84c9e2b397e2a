/** A page log on real file systems. native/test/page_log_test.cc tries every call on a modelled one. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import { loadAddon } from '../../src/native/addon.js'
import { TestCluster, until } from '../../src/testing.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { optionalInCi, testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { rounds, rowCount } from './fixtures/rounds.js'
import { imageOptions, mayMount, mount } from './fixtures/volumes.js'

const program = fileURLToPath(new URL('fixtures/rounds-process.js', import.meta.url))
const env = { ...process.env, LD_PRELOAD: '' }
const options = { machines: { rounds }, requestTimeoutMs: 60_000 }

const diskTest = (title: string, body: (t: ExecutionContext) => Promise<void>): void =>
  testNeeding('root and a loop device', mayMount, title, body, test.serial)
const slowTest = optionalInCi('it restarts three nodes four times', diskTest)

async function assertIdentical(t: ExecutionContext, cluster: TestCluster): Promise<void> {
  const { differing } = await until(async () => {
    const comparison = await cluster.node('n1').cluster.compareReplicas({ partition: 'default' })
    return comparison.replicas.every(({ digest }) => digest !== null) && comparison
  })
  t.deepEqual(differing, [])
  // A new copy would hide a damaged replica.
  t.deepEqual(
    cluster.problems.filter(({ message }) => message.includes('damaged')),
    [],
  )
}

slowTest(
  'power cuts of all nodes amid writes of many parts lose none, and halve none',
  async (t) => {
    const directory = temporaryDirectory(t)
    const volume = path.join(directory, 'volume')
    let image = path.join(directory, 'image')
    mkdirSync(volume)
    execFileSync('mkfs.ext4', ['-qF', '-b4096', image, '512M'])
    let mounted = mount(volume, ...imageOptions, image)
    t.teardown(() => mounted[Symbol.dispose]())
    const cluster = await TestCluster.start({ ...options, parentDirectory: volume })
    t.teardown(() => cluster.remove())
    await (await cluster.node('n1').replicate('default', rounds)).queries.summary()
    for (const name of cluster.names) await cluster.stop(name)
    const nodes = JSON.stringify(cluster.names.map((name) => cluster.options(name)))

    let acknowledged = 0
    for (const [method, callCount] of Object.entries({
      encodeLayer: 8,
      stage: 15,
      continueCheckpoint: 5,
    })) {
      const words = [program, nodes, method, String(callCount)]
      const writer = spawnSync(process.execPath, words, { env, encoding: 'utf8', timeout: 120_000 })
      t.is(writer.signal, 'SIGKILL', writer.stderr)
      const printed = writer.stdout.trim().split('\n').map(Number)
      t.true(printed[0]! > acknowledged, `round ${acknowledged} is lost`)
      acknowledged = printed.at(-1)!
      // The image lacks what is still in the page cache of its file system.
      execFileSync('cp', [image, (image = path.join(directory, method))])
      mounted[Symbol.dispose]()
      mounted = mount(volume, ...imageOptions, image)
    }

    await Promise.all(cluster.names.map((name) => cluster.open(name)))
    for (const name of cluster.names) {
      const { queries } = await cluster.node(name).replicate('default', rounds)
      const { n, sum } = await queries.summary()
      t.deepEqual([n >= acknowledged, sum], [true, rowCount * n])
    }
    await assertIdentical(t, cluster)
  },
)

diskTest('a follower whose disk is full amid the parts of a write goes on later', async (t) => {
  const cluster = await TestCluster.start({ ...options, unsafeFileSystem: true })
  t.teardown(() => cluster.remove())
  const { commands } = await cluster.node('n1').replicate('default', rounds)
  await commands.next()
  const name = (await cluster.leaderOf()) === 'n3' ? 'n2' : 'n3'
  await cluster.stop(name)
  const saved = path.join(temporaryDirectory(t), 'saved')
  execFileSync('cp', ['-a', cluster.dataDir(name), saved])
  const disk = SmallDisk.mount(cluster.dataDir(name))!
  t.teardown(() => disk.unmount())
  execFileSync('cp', ['-aT', saved, disk.directory])
  const { queries } = await (await cluster.open(name)).replicate('default', rounds)
  await queries.summary()
  const { pages } = loadAddon()
  const stage = pages.stage.bind(pages)
  t.teardown(() => void (pages.stage = stage))
  const failures: unknown[] = []
  pages.stage = (...given) => {
    try {
      stage(...given)
    } catch (error) {
      failures.push((error as { code?: unknown }).code)
      throw error
    }
  }

  disk.fill()
  // The log has room for its changes. Its pages fit neither into memory nor into the 13 MiB that the node frees on a full disk.
  await commands.exec('INSERT INTO pages VALUES (0, zeroblob(30000000))')
  await until(() => failures.length > 0)
  disk.free()

  t.like(await queries.summary(), { bytes: rowCount * 3000 + 30_000_000 })
  t.deepEqual([...new Set(failures)], ['ERR_DISK_FULL'])
  await assertIdentical(t, cluster)
})
