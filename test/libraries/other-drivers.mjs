// The option `otherDrivers`. `INTERLEAVING_SEEDS=1-500` runs those seeds of the comparison with a file.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { until } from '../../dist/lib/testing.js'
import { MountedCluster } from '../../dist/test/sqlite/fixtures/mounted-cluster.js'

/** See build-sqlite3.mjs. */
const drivers = ['sqlite3', 'sqlite3-fork', 'libsql']
const opening = `
  import { createRequire } from 'node:module'
  import { connect } from '${new URL('connections.mjs', import.meta.url)}'
  const require = createRequire('${import.meta.url}')
  const attempt = (query, sql) => query(sql).then(JSON.stringify, ({ message }) => message)
  const nextMessage = () => new Promise((resolve) => process.once('message', resolve))\n`
const here = (name) => path.join(import.meta.dirname, name)

async function prepare(t, { names = ['n1'], mount = { otherDrivers: true }, ...settings } = {}) {
  const cluster = new MountedCluster(await MountedCluster.prepare({ names }))
  t.after(() => cluster.remove())
  for (const name of names) cluster.configure(name, { ...settings, mount })
  const start = (script, name = 'n1') => {
    writeFileSync(cluster.homeOf(name, 'app.mjs'), opening + script)
    return cluster.register(name, 'app.mjs')
  }
  const linesOf = async (script) => {
    const { code, stdout, stderr } = await start(script).finish()
    assert.equal(code, 0, stderr)
    return stdout.trim().split('\n')
  }
  return { cluster, start, linesOf }
}

for (const driver of drivers) {
  test(`connections of ${driver} get the rows and the locks of a file, however they interleave`, async (t) => {
    const { cluster } = await prepare(t)
    const seeds = process.env.INTERLEAVING_SEEDS ?? '1-8'

    const app = cluster.register('n1', here('interleaving-app.mjs'), driver, seeds)
    const { stdout, stderr } = await app.finish()

    assert.notEqual(stdout, '', stderr)
    const { differences, lockedCount, integrity } = JSON.parse(stdout)
    assert.deepEqual(differences, [])
    assert.equal(integrity, 'ok')
    assert.ok(lockedCount > 50, `only ${lockedCount} statements have met a lock`)
  })
}

test('Sequelize, TypeORM, Knex and libsql run with their pools, and a standby has all that they acknowledged', async (t) => {
  const names = ['n1', 'n2', 'n3']
  const { cluster } = await prepare(t, { names, standby: true, failoverMs: '3s' })
  for (const name of names) cluster.register(name, here('pooled-app.mjs'))
  const portOf = (name) => /port (\d+)\n/.exec(cluster.process(name).stdout)?.[1]
  const whenActive = () => until(() => cluster.running.find(portOf), { timeoutMs: 120_000 })
  const acknowledged = { sequelize: [], typeorm: [], knex: [], libsql: [] }
  const [refused, errors] = [new Set(), []]
  const active = await whenActive()
  // As on a file, TypeORM's one connection runs one transaction at a time, and libsql does not wait for a lock.
  const callers = ['sequelize', 'typeorm', 'knex', 'knex', 'libsql']
  const writing = callers.map(async (library, caller) => {
    for (let count = 0; cluster.isRunning(active); count++) {
      const id = `${caller}-${count}`
      const url = `http://127.0.0.1:${portOf(active)}/${library}/${id}`
      const response = await fetch(url, { method: 'POST' }).catch(() => null)
      const text = await response?.text().catch(() => null)
      if (typeof text !== 'string') return
      if (response.ok) acknowledged[library].push(id)
      else if (/database is locked/.test(text)) refused.add(id)
      else errors.push(text)
      await pause(response.ok ? 30 : 3)
    }
  })

  const hasEnough = () => Object.values(acknowledged).every(({ length }) => length >= 10)
  await until(() => errors.length > 0 || hasEnough(), { timeoutMs: 120_000 })
  await cluster.kill(active)
  await Promise.all(writing)

  assert.deepEqual(errors, [])
  const port = portOf(await whenActive())
  for (const [library, ids] of Object.entries(acknowledged)) {
    const stored = await (await fetch(`http://127.0.0.1:${port}/${library}`)).json()
    for (const id of [...ids, ...stored])
      assert.equal(stored.filter((each) => each === id).length, refused.has(id) ? 0 : 2, id)
  }
})

test('a node whose application occupies all threads of libuv still brings another up to date', async (t) => {
  const { cluster, start } = await prepare(t, { names: ['n1', 'n2', 'n3'] })
  const idle = (name) => start("console.log('up'); setInterval(() => undefined, 1000)", name)
  const app = start(`
    const connections = [1, 2, 3, 4].map(() => connect('sqlite3', 'app.db'))
    await nextMessage()
    await connections[0]('CREATE TABLE a (v)')
    for (let count = 0; count < 20; count++) await connections[0]('INSERT INTO a VALUES (randomblob(1e5))')
    console.log('written')
    await nextMessage()
    const counts = connections.map((query) => attempt(query, 'SELECT count(*) AS n FROM a'))
    console.log(...new Set(await Promise.all(counts)))`)
  await Promise.all(['n2', 'n3'].map((name) => idle(name).printed(/up/)))
  await cluster.kill('n3')
  app.child.send('write')
  await app.printed(/written/)

  // The reads now need n3, and n3 needs entries that n1 must read from its disk.
  await cluster.kill('n2')
  app.child.send('read')
  idle('n3')

  assert.equal((await app.printed(/written\n(.+)\n/))[1], '[{"n":20}]')
})

test('without a majority, queued reads do not wait one after the other, and a commit ends the process', async (t) => {
  const { cluster, start } = await prepare(t, { names: ['n1', 'n2'] })
  cluster.configure('n1', { mount: { otherDrivers: true, timeoutMs: 4_000 } })
  start('setInterval(() => undefined, 1000)', 'n2')
  const app = start(`
    const [writer, reader] = [connect('sqlite3', 'app.db'), connect('sqlite3', 'app.db')]
    await writer('CREATE TABLE a (v)')
    await reader('SELECT * FROM a')
    await writer('BEGIN')
    await writer('INSERT INTO a VALUES (1)')
    console.log('open')
    await nextMessage()
    const reads = Array.from({ length: 200 }, () => attempt(reader, 'SELECT * FROM a'))
    console.log(...new Set(await Promise.all(reads)))
    console.log('answered:', await attempt(writer, 'COMMIT'))`)
  await app.printed(/open/)

  await cluster.kill('n2')
  app.child.send('go')

  // One timeout for each of the reads would take longer than the test may.
  assert.equal(await app.exited(), 75)
  assert.equal(app.stdout, 'open\nSQLITE_PROTOCOL: locking protocol\n')
  assert.match(app.stderr, /the process ends, because a transaction on a mount has failed/)
})

test('a refused commit ends the process before the driver can call it a success', async (t) => {
  const { start, linesOf } = await prepare(t)
  await linesOf(`await connect('libsql', 'app.db')('CREATE TABLE a (v)')`)

  for (const driver of ['sqlite3', 'libsql']) {
    // The node refuses this name only at the commit.
    const { code, stdout, stderr } = await start(
      `console.log(await attempt(connect('${driver}', 'app.db'), 'ALTER TABLE a RENAME TO _clustor_a'))`,
    ).finish()

    assert.deepEqual({ code, stdout }, { code: 75, stdout: '' })
    assert.match(stderr, /the process ends.*not authorized.*nothing was stored/)
  }
})

test('other files, other mounts, worker threads and backups', async (t) => {
  const { cluster, linesOf } = await prepare(t, { otherMounts: { stock: { path: 'stock.db' } } })
  const create = "await connect('sqlite3', 'app.db')('CREATE TABLE a AS SELECT 7 AS v')"
  writeFileSync(cluster.homeOf('n1', 'worker.mjs'), opening + create)

  const lines = await linesOf(`
    const { once } = require('node:events'), { Worker } = require('node:worker_threads')
    const [sqlite3, Libsql] = [require('sqlite3-fork'), require('libsql')]
    await once(new Worker('./worker.mjs'), 'exit')
    const db = new sqlite3.Database('app.db')
    const copy = (...where) => new Promise((resolve) => {
      const backup = db.backup(...where, () => backup.step(-1, (error) => backup.finish(() => resolve(error?.code))))
    })
    console.log(await copy('copy.db'), await attempt(connect('sqlite3', 'copy.db'), 'SELECT * FROM a'))
    console.log(await copy('copy.db', 'main', 'main', false))
    console.log(await attempt(connect('sqlite3', 'stock.db'), 'CREATE TABLE a (v)'))
    console.log(await attempt(connect('sqlite3', 'local.db'), 'PRAGMA journal_mode = WAL'))
    new Libsql('secret.db', { encryptionKey: 'key' }).exec('CREATE TABLE secrets (v)')
    console.log(new Libsql('secret.db', { encryptionKey: 'key' }).prepare('SELECT * FROM secrets').all())
    new Libsql('late.db').exec("PRAGMA key = 'key'; PRAGMA journal_mode = WAL; CREATE TABLE secrets (v); PRAGMA wal_checkpoint")
    console.log(await attempt(connect('libsql', 'app.db'), "PRAGMA key = 'key'"))`)

  assert.deepEqual(lines, [
    'undefined [{"v":7}]',
    'SQLITE_READONLY',
    'SQLITE_READONLY: attempt to write a readonly database',
    '[{"journal_mode":"wal"}]',
    '[]',
    'a driver cannot encrypt a mounted database; give its node a keysFile',
  ])
  for (const file of ['secret.db', 'late.db'])
    assert.doesNotMatch(readFileSync(cluster.homeOf('n1', file), 'latin1'), /secrets/)
})

test('node.mount serves a driver that was loaded before it', async (t) => {
  const { cluster } = await prepare(t)
  await cluster.startInCode('n1')

  const rows = await cluster.run(
    'n1',
    async ({ node }, url) => {
      const { connect } = await import(url)
      await connect('sqlite3-fork', ':memory:')('SELECT 1')
      await node.mount('shop', 'other.db', { otherDrivers: true })
      await connect('sqlite3-fork', 'other.db')('CREATE TABLE a AS SELECT 7 AS v')
      return connect('libsql', 'other.db')('SELECT * FROM a')
    },
    new URL('connections.mjs', import.meta.url).href,
  )

  assert.deepEqual(rows, [{ v: 7 }])
})

test('without the option, loading such a driver is logged, and it does not reach the mount', async (t) => {
  const { start } = await prepare(t, { mount: {} })

  const { stdout, stderr } = await start(`
    for (const driver of ['sqlite3-fork', 'libsql'])
      console.log(await attempt(connect(driver, 'app.db'), 'CREATE TABLE a (v)'))`).finish()

  assert.equal(stdout.match(/file is not a database/g)?.length, 2, stdout)
  assert.deepEqual(stderr.match(/\w+(?=, which can use a mount only with otherDrivers = true)/g), [
    'sqlite3',
    'libsql',
  ])
})
