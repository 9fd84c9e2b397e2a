/** What an application under `clustor/register` is told when its data is elsewhere, local, or not what it takes it for. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { until } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { patiently } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const test = ava.serial

const driver = new URL('fixtures/driver.js', import.meta.url).href
const keepRunning = "console.log('up'); setInterval(() => undefined, 1000)"

async function prepare(t: ExecutionContext, names = ['n1']) {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names }))
  const start = (script: string, name = 'n1') => {
    const imports = `import fs from 'node:fs'\nimport { connect } from '${driver}'\n`
    writeFileSync(cluster.homeOf(name, 'app.mjs'), imports + script)
    return cluster.register(name, 'app.mjs')
  }
  const why = (name = 'n1', ...flags: string[]) =>
    runInProcess(['why', '--endpoints', cluster.endpoint(name), ...flags], {})
  const exportData = () =>
    runInProcess(['sql', 'export', 'shop', cluster.path('export.db')], {
      CLUSTOR_CONFIG: cluster.homeOf('n1', 'clustor.toml'),
    })
  return { cluster, start, why, exportData }
}

test('a start without the earlier data directory says where that was, or is refused', async (t) => {
  const { cluster, start, why, exportData } = await prepare(t)
  const [first, second] = [cluster.dataDir('n1'), cluster.path('next-release')]
  const count = "console.log(connect('app.db').prepare('SELECT count(*) AS n FROM a').get().n)"
  cluster.configure('n1', { mount: { refuseNewCluster: true } })
  // This founds the cluster, so the mount is created while a restarted node replays `_control`.
  t.regex((await exportData()).stderr, /runs its node/)
  t.like(await start("connect('app.db').exec('CREATE TABLE a AS SELECT 1')").finish(), { code: 0 })
  const placeholder = readFileSync(cluster.homeOf('n1', 'app.db'))

  const path = cluster.homeOf('n1', 'app.db')
  cluster.configure('n1', { dataDir: second, mount: { path, refuseNewCluster: true } })
  const refused = await start(count).finish()
  t.is(refused.code, 1)
  t.true(refused.stderr.includes(`had its data in ${first}`), refused.stderr)
  t.regex((await exportData()).stderr, /had its data in/)
  t.false(existsSync(second))

  cluster.configure('n1', { dataDir: second })
  const app = start(`connect('other.db').exec('CREATE TABLE a (v)'); ${keepRunning}`)
  await app.printed(/up/)
  await app.printed(/other\.db/, 'stderr')
  // Notes leave the exit code at 0, once every partition has a leader.
  const { stdout } = await until(async () => {
    const result = await why()
    return result.code === 0 && result
  }, patiently)
  t.regex(stdout.replace(/\s+/g, ' '), /does not see its earlier data.*other\.db/)
  t.is(app.stderr.split(`had its data in ${first}`).length, 2, app.stderr)
  await cluster.kill('n1', 'SIGTERM')

  cluster.configure('n1', { dataDir: second, mount: { refuseNewCluster: true } })
  t.regex((await start(count).finish()).stderr, /ERR_IDENTITY_MISMATCH/)
  cluster.configure('n1', { mount: { refuseNewCluster: true } })
  const back = await start(count).finish()
  t.like(back, { code: 0, stdout: '1\n' })
  t.notRegex(back.stderr, /had its data/)
  t.deepEqual(readFileSync(cluster.homeOf('n1', 'app.db')), placeholder)
})

test('only databases that are written, and neither mounted, temporary nor declared, are named', async (t) => {
  const { cluster, start } = await prepare(t)
  cluster.configure('n1', { mount: { localDatabases: ['cache.db', 'users'] } })
  // The record cannot be written, which stops nothing.
  for (const name of ['users', 'app.db-clustor']) mkdirSync(cluster.homeOf('n1', name))
  const script = `
    const table = 'CREATE TABLE a (v); INSERT INTO a VALUES (1)'
    for (const name of [':memory:', '', 'cache.db', 'users/1.db', 'users.db']) connect(name).exec(table)
    connect('unjournaled.db').exec('PRAGMA journal_mode = OFF;' + table)
    const db = connect('app.db')
    db.exec(table + "; CREATE TEMP TABLE t (v); VACUUM; VACUUM INTO 'copy.db'")
    connect('copy.db').exec('SELECT * FROM a')
    db.exec("ATTACH 'attached.db' AS other; CREATE TABLE other.a (v); INSERT INTO other.a VALUES (1)")`

  const { code, stderr } = await start(script).finish()

  t.is(code, 0, stderr)
  t.deepEqual(stderr.match(/[\w.]+(?=, which is neither replicated)/g), [
    'users.db',
    'unjournaled.db',
    'attached.db',
  ])
})

test('an empty database can appear as a missing file, and changes to the placeholder are reported', async (t) => {
  const { cluster, start, why } = await prepare(t)
  cluster.configure('n1', { mount: { missingWhenEmpty: true } })
  const script = `
    const isNew = !fs.existsSync('app.db')
    const db = connect('app.db')
    if (isNew) db.exec('CREATE TABLE a (v)')
    db.exec('INSERT INTO a VALUES (1)')
    console.log(isNew, fs.existsSync('app.db'))`
  t.like(await start("connect('app.db').exec('SELECT 1')").finish(), { code: 0 })
  t.like(await start(script).finish(), { stdout: 'true true\n' })
  rmSync(cluster.homeOf('n1', 'app.db'))
  const app = start(`${script}; ${keepRunning}`)
  await app.printed(/^false true\nup/)

  rmSync(cluster.homeOf('n1', 'app.db'))
  await app.printed(/app\.db on n1 was deleted/, 'stderr')
  writeFileSync(cluster.homeOf('n1', 'app.db'), 'a restored backup')
  await app.printed(/app\.db on n1 was replaced/, 'stderr')

  t.regex((await why()).stdout, /was\s+replaced/)
})

test('a local database at the path of a mount is reported as not replicated, and stays as it is', async (t) => {
  const { cluster, start, why } = await prepare(t)
  cluster.configure('n1', { mount: { missingWhenEmpty: true } })
  const path = cluster.homeOf('n1', 'app.db')
  const app = start(
    `process.on('message', () => (connect('app.db').exec('CREATE TABLE b (v)'), console.log('written'))); ${keepRunning}`,
  )
  await app.printed(/up/)

  // Like a driver that the mount does not serve, this process reaches only the file.
  const foreign = connect(path)
  foreign.exec('CREATE TABLE a AS SELECT 1')
  foreign.close()
  const bytes = readFileSync(path)

  await app.printed(/app\.db on n1 is a local database.*not replicated.*otherDrivers/, 'stderr')
  // As in 0.7.0, it is a note.
  await until(async () => (await why()).code === 0, patiently)
  t.regex((await why('n1', '--json')).stdout, /"mount-placeholder-changed".*not replicated/)
  app.child.send('write')
  await app.printed(/written/)
  await cluster.kill('n1', 'SIGTERM')
  t.regex((await start('').finish()).stderr, /a mount would hide it/)
  t.deepEqual(readFileSync(path), bytes)
})

test('with otherDrivers, a backup that the application moves onto its database is a problem', async (t) => {
  const { cluster, start, why } = await prepare(t)
  cluster.configure('n1', { mount: { otherDrivers: true } })
  const restore = `connect('app.db').exec("CREATE TABLE a (v); VACUUM INTO 'copy.db'"); fs.renameSync('copy.db', 'app.db')`

  await start(`${restore}; ${keepRunning}`).printed(/is a local database/, 'stderr')

  const { code, stdout } = await why('n1', '--json')
  t.is(code, 3)
  t.regex(stdout, /"mount-not-replicated"/)
})

test('status shows the partition default, and names the mounted database beside its result', async (t) => {
  const { cluster, start } = await prepare(t)
  cluster.configure('n1', { standby: true })
  await start(keepRunning).printed(/up/)
  const status = (...flags: string[]) =>
    runInProcess(['status', ...flags], { CLUSTOR_CONFIG: cluster.homeOf('n1', 'clustor.toml') })

  const [usual, mounted] = [await status(), await status('--partition=shop')]

  t.notRegex(usual.stdout, /application|mounted/)
  t.regex(usual.stderr, /^mounted database: shop; `clustor status --partition shop`/)
  t.regex(mounted.stdout, /^application: active on n1/m)
  t.is(mounted.stderr, '')
})

test('nodes that mount different databases at one path say so', async (t) => {
  const { cluster, start, why } = await prepare(t, ['n1', 'n2'])
  for (const name of cluster.names) cluster.configure(name)
  const config = cluster.homeOf('n2', 'clustor.toml')
  writeFileSync(config, readFileSync(config, 'utf8').replace('mounts.shop', 'mounts.app'))

  const apps = cluster.names.map((name) => start(keepRunning, name))

  const sentence = /The nodes mount different databases: shop on n1; app on n2/
  for (const app of apps) await app.printed(sentence, 'stderr')
  t.regex((await why('n2')).stdout.replace(/\s+/g, ' '), sentence)
})
