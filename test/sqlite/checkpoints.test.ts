/** Checkpoints of the page store on real file systems. native/test/page_crash_test.cc tries every call on a modelled one. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { FileFormat } from '../../src/machine/storage/file-host.js'
import { newestRules } from '../../src/machine/storage/rules.js'
import { diskStorages } from '../../src/machine/storage/storage.js'
import { sqlite } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { testNeeding } from '../support/needs.js'
import { connect } from './fixtures/driver.js'
import { fileHost } from './fixtures/file-host.js'
import { newDirectory } from './fixtures/notes.js'
import { imageOptions, mayMount, mount } from './fixtures/volumes.js'

const churn = fileURLToPath(new URL('fixtures/churn.js', import.meta.url))
const env = { ...process.env, LD_PRELOAD: '' }
const never = new AbortController().signal

const openStore = (directory: string, format: FileFormat) =>
  diskStorages.get(sqlite(connect))!({ directory, host: fileHost(format) })

function assertWhole(t: ExecutionContext, db: unknown, durable: number): void {
  const { n, sum } = (db as SqliteConnection)
    .prepare('SELECT n, (SELECT sum(n) FROM pages) AS sum FROM rounds')
    .get() as { n: number; sum: number }
  t.deepEqual([n >= durable, sum], [true, 600 * n])
}

testNeeding(
  'root and a loop device',
  mayMount,
  'after a power cut on ext4, the store and plain SQLite both find the last checkpoint',
  async (t) => {
    const [image, afterCut, volume, copy] = ['image', 'after', 'volume', 'copy'].map((name) =>
      path.join(newDirectory(t), name),
    ) as [string, string, string, string]
    const cut = (format: FileFormat, step: number): number => {
      // New files: `mount` would reuse a loop device that a lazy unmount has not released yet.
      for (const file of [image, afterCut]) rmSync(file, { force: true })
      execFileSync('mkfs.ext4', ['-qF', '-b4096', image, '64M'])
      using _mounted = mount(volume, ...imageOptions, image)
      const words = [churn, volume, format, String(step)]
      const writer = spawnSync(process.execPath, words, { env, encoding: 'utf8', timeout: 120_000 })
      t.is(writer.signal, 'SIGKILL', writer.stderr)
      // The image lacks what is still in the page cache of its file system.
      execFileSync('cp', [image, afterCut])
      return Number([...writer.stdout.matchAll(/durable (\d+)/g)].at(-1)![1])
    }
    mkdirSync(volume)

    // A checkpoint has three steps here.
    for (let step = 1; step <= 4; step++) {
      const format = step % 2 === 0 ? 'encrypted' : 'checksummed'
      const durable = cut(format, step)
      using _mounted = mount(volume, ...imageOptions, afterCut)
      rmSync(copy, { recursive: true, force: true })
      cpSync(volume, copy, { recursive: true })
      if (format === 'checksummed') {
        const plain = connect(path.join(copy, 'state.db'))
        assertWhole(t, plain, durable)
        plain.close()
      }
      for (const directory of [volume, copy]) {
        const store = openStore(directory, format)
        store.read((db) => assertWhole(t, db, durable))
        await store.file.verify(never)
        await store.close()
      }
    }
  },
  test.serial,
)

testNeeding(
  'root, to mount a small disk',
  mayMount,
  'on a full disk a write and a checkpoint fail without harm, and succeed when space returns',
  async (t) => {
    const volume = newDirectory(t)
    using _mounted = mount(volume, '-t', 'tmpfs', '-o', 'size=16m', 'tmpfs')
    const store = openStore(volume, 'encrypted')
    const scope = { context: { now: 0, random: Math.random }, rules: newestRules }
    const run = (sql: string): void => {
      try {
        store.begin()
        store.write((db) => (db as SqliteConnection).exec(sql), scope)
        store.commit(Buffer.of(1))
      } finally {
        store.rollback()
      }
    }
    const size = () =>
      store.read((db) => (db as SqliteConnection).prepare('SELECT sum(length(v)) n FROM a').get())
    run('CREATE TABLE a AS SELECT zeroblob(1000000) AS v')
    const ballast = path.join(volume, 'ballast')
    t.throws(() => writeFileSync(ballast, Buffer.alloc(16 << 20)), { code: 'ENOSPC' })

    await t.throwsAsync(store.flush()!, { code: 'ERR_DISK_FULL' })
    t.like(
      t.throws(() => run('INSERT INTO a VALUES (zeroblob(3000000))')),
      { kind: 'full' },
    )
    t.like(size(), { n: 1_000_000 })

    rmSync(ballast)
    run('INSERT INTO a VALUES (zeroblob(3000000))')
    await store.flush()
    await store.file.verify(never)
    t.like(size(), { n: 4_000_000 })
    await store.close()
  },
  test.serial,
)
