/** A mounted application whose own small writes fill its disk. disk-budget.test.ts has the rules in virtual time. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, statfsSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import { optionalInCi, testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import type { App } from './fixtures/mounted-app.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'
import { mayMount, mount } from './fixtures/volumes.js'

const mebibyte = 2 ** 20
const command = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
const insert = 'INSERT INTO t VALUES (randomblob(200000))'
const freeBytes = 4 * mebibyte

interface Scenario {
  readonly kind: 'ext4' | 'xfs' | 'btrfs'
  readonly names: readonly string[]
}

function mountImage(t: ExecutionContext, kind: Scenario['kind'], volume: string): void {
  const image = path.join(temporaryDirectory(t), 'image')
  writeFileSync(image, '')
  truncateSync(image, 400 * 2 ** 20)
  execFileSync(`mkfs.${kind}`, ['-q', ...(kind === 'ext4' ? ['-m0'] : []), image], {
    stdio: 'pipe',
  })
  mkdirSync(volume, { recursive: true })
  const mounted = mount(volume, '-o', 'loop', image)
  t.teardown(() => mounted[Symbol.dispose]())
}

/** Another program takes the rest. */
function leaveFree(volume: string, bytes: number, filler: string): void {
  execFileSync('sync', ['-f', volume])
  const { bavail, bsize } = statfsSync(volume)
  // Near the end, a file system may refuse a part of what it reports as free.
  spawnSync('fallocate', ['-l', String(bavail * bsize - bytes), path.join(volume, filler)])
  execFileSync('sync', ['-f', volume])
}

/** These run in the application. */
const attemptSql = ({ db, attempt }: App, sql: string): string => attempt(() => db.exec(sql))
const countRows = ({ column }: App): unknown => column('SELECT count(*) FROM t')[0]
function insertUntilRefused({ db, attempt }: App, sql: string): { count: number; error: string } {
  for (let count = 0; ; count++) {
    const error = attempt(() => db.exec(sql))
    if (error !== 'ok') return { count, error }
  }
}

async function fillDisks(t: ExecutionContext, { kind, names }: Scenario): Promise<void> {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names }))
  const startAll = () => Promise.all(names.map((name) => cluster.startNode(name)))
  for (const name of names) {
    mountImage(t, kind, cluster.dataDir(name))
    // The unused partition `default` then has one segment of this size to give up.
    cluster.configure(name, { options: { segmentBytes: 12 * mebibyte } })
  }
  await startAll()
  t.is(await cluster.run('n1', attemptSql, 'CREATE TABLE t (x)'), 'ok')
  for (const name of names) leaveFree(cluster.dataDir(name), freeBytes, 'filler')

  const { count, error } = await cluster.run('n1', insertUntilRefused, insert)

  t.regex(error, /^SQLITE_FULL: .*nothing was changed/)
  // The unused partition gives up its space, except on btrfs, which frees only whole extents.
  const storedBytesMin = kind === 'btrfs' ? freeBytes / 2 : 2 * freeBytes
  t.true(count * 200_000 > storedBytesMin, `only ${count} rows fit`)
  for (const name of names) t.is(await cluster.run(name, countRows), count)
  const copy = path.join(temporaryDirectory(t), 'copy.db')
  execFileSync(process.execPath, [command, 'sql', 'export', 'shop', copy], {
    cwd: cluster.homeOf('n1'),
    stdio: 'pipe',
  })
  for (const name of names) await cluster.kill(name)
  for (const name of names) leaveFree(cluster.dataDir(name), 0, 'rest')
  await startAll()
  t.is(await cluster.run('n1', countRows), count)
  t.is(await cluster.run('n1', attemptSql, 'DELETE FROM t WHERE rowid <= 10'), 'ok')
  t.is(await cluster.run('n1', attemptSql, insert), 'ok')
}

function diskTest(scenario: Scenario, declare = declareOn(scenario)): void {
  const { kind, names } = scenario
  declare(`a full disk acts as under a file: ${kind}, ${names.length} nodes`, (t) =>
    fillDisks(t, scenario),
  )
}

function declareOn({ kind }: Scenario) {
  const canRun = mayMount && spawnSync(`mkfs.${kind}`, ['-V']).status === 0
  return (title: string, body: (t: ExecutionContext) => Promise<void>): void =>
    testNeeding(`root and mkfs.${kind}`, canRun, title, body, test.serial)
}

diskTest({ kind: 'ext4', names: ['n1'] })
for (const scenario of [
  { kind: 'btrfs', names: ['n1'] },
  { kind: 'xfs', names: ['n1', 'n2', 'n3'] },
  { kind: 'btrfs', names: ['n1', 'n2', 'n3'] },
] as const)
  diskTest(scenario, optionalInCi('it writes several hundred megabytes', declareOn(scenario)))
