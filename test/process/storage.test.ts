import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'

import type { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { countRows, rowCount, StartedNodes, writeRows } from '../cluster/started-nodes.js'
import { mountingTest } from '../support/mounting.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const names = ['n1', 'n2', 'n3'] as const

function mount(t: ExecutionContext, directory: string): SmallDisk {
  const disk = SmallDisk.mount(directory)
  if (disk === null) throw new Error(`no disk could be mounted at ${directory}`)
  t.teardown(() => disk.unmount())
  return disk
}

/** Writes one row again and again; what a full disk refuses is tried again. */
const overwrite = (mebibytes: number) => async (client: Client) => {
  const value = Buffer.alloc(128 * 1024, 1)
  const put = () => client.keyValue('default').put('k0', value)
  for (let written = 0; written < 8 * mebibytes; written++) await until(put, { timeoutMs: 60_000 })
}

for (const when of ['runs', 'is down']) {
  mountingTest(
    `a disk that is filled to the last byte while its node ${when} takes writes again by itself`,
    async (t) => {
      const nodes = await StartedNodes.create(t, ['--unsafe-file-system=true'])
      const disk = mount(t, nodes.dataDir('n1'))
      await nodes.start('n1', ['n1'])
      await nodes.ask(['n1'], writeRows)
      await nodes.ask(['n1'], overwrite(20))
      await until(() => existsSync(join(disk.directory, '.reserve')))
      await nodes.ask(['n1'], overwrite(1))

      if (when === 'is down') await nodes.kill('n1')
      disk.fill()
      if (when === 'is down') await nodes.start('n1', ['n1'])
      await nodes.ask(['n1'], overwrite(70))

      await nodes.kill('n1')
      await nodes.start('n1', ['n1'])
      t.is(await nodes.ask(['n1'], countRows), rowCount)
    },
  )
}

mountingTest(
  'with logs and snapshots on volumes of their own a node installs, is repaired and cleans up',
  async (t) => {
    const root = temporaryDirectory(t)
    const [wal, snapshots] = [join(root, 'wal'), join(root, 'snapshots')]
    for (const directory of [wal, snapshots]) mount(t, directory)
    const nodes = await StartedNodes.create(t, ['--log-keep-bytes=0', '--unsafe-file-system=true'])
    const volumes = [`--wal-dir=${wal}`, `--snapshot-dir=${snapshots}`]
    await Promise.all(names.map((name) => nodes.start(name, names, name === 'n3' ? volumes : [])))
    await nodes.writeEverywhere(names)
    await nodes.ask(names, overwrite(3))
    await nodes.untilCaughtUp()
    await nodes.command(['snapshot', 'create'], names)

    await nodes.command(['repair', 'n3', '--wait'], names)
    await nodes.forgetRepairs(names)

    const contentsOf = (volume: string): string =>
      readdirSync(volume)
        .filter((name) => name.startsWith('default-'))
        .flatMap((name) => readdirSync(join(volume, name)))
        .join()
    t.regex(contentsOf(wal), /^wal-\d+$/)
    t.is(contentsOf(snapshots), 'incoming,snapshots')
    await untilOutput(
      () => nodes.command(['status'], ['n3']),
      /n3.*: log kept: entries after the snapshot/,
    )
    await nodes.stop('n3', 'SIGKILL')
    const directory = join(nodes.dataDir('n3'), 'default')
    t.is((await clustor(['log', 'verify', directory])).code, 0)
    const salvaged = await clustor(['log', 'salvage', directory, '--out', join(root, 'saved')])
    t.is(salvaged.code, 0, salvaged.stderr)
  },
)

mountingTest('a volume that reports no size takes writes', async (t) => {
  const nodes = await StartedNodes.create(t, ['--unsafe-file-system=true', '--start-small=true'])
  const directory = nodes.dataDir('n1')
  mkdirSync(directory, { recursive: true })
  execFileSync('mount', ['-t', 'ramfs', 'ramfs', directory])
  t.teardown(() => void execFileSync('umount', ['--lazy', directory]))
  await nodes.start('n1', ['n1'])

  const value = Buffer.alloc(128 * 1024, 1)
  const stored = await nodes.ask(['n1'], async (client) => {
    const store = client.keyValue('default')
    for (let count = 0; count < 40; count++) await store.put(`k${count}`, value)
    return store.get('k39')
  })

  t.is(stored?.value.length, value.length)
})
