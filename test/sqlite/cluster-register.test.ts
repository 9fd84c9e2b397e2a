/** The life of an application under `clustor/register`. */
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import ava from 'ava'
import { parse } from 'smol-toml'

import { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { connect } from './fixtures/driver.js'
import { MountedCluster, registerUrl } from './fixtures/mounted-cluster.js'

const test = ava.serial

const driver = new URL('fixtures/driver.js', import.meta.url).href

/** Starts a script that has the connection `db`. */
function startScript(cluster: MountedCluster, script: string) {
  writeFileSync(
    cluster.homeOf('n1', 'app.mjs'),
    `import { connect } from '${driver}'\nconst db = connect('app.db')\n${script}`,
  )
  return cluster.register('n1', 'app.mjs')
}

test('an application imports its file, ends by itself, and grows from one node to three', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t }))
  for (const name of cluster.names) {
    const addresses = {
      members: undefined,
      listen: cluster.listenOf(name),
      clientListen: cluster.endpoint(name),
    }
    cluster.configure(name, {
      ...addresses,
      ...(name !== 'n1' && { join: [cluster.listenOf('n1')] }),
    })
  }
  const file = cluster.homeOf('n1', 'app.db')
  const old = connect(file)
  old.exec("CREATE TABLE a (v); INSERT INTO a VALUES ('old')")
  old.close()
  const bytes = readFileSync(file)

  const refused = await startScript(cluster, '').finish()
  t.is(refused.code, 1)
  t.regex(refused.stderr, /clustor sql import shop \S*app\.db/)
  t.deepEqual(readFileSync(file), bytes)
  const imported = await clustor(['sql', 'import', 'shop', 'app.db'], { cwd: cluster.homeOf('n1') })
  t.is(imported.code, 0, imported.stderr)
  rmSync(file)
  const script = `
    process.on('exit', () => db.exec("INSERT INTO a VALUES ('at exit')"))
    const { spawnSync } = await import('node:child_process')
    process.exitCode = spawnSync(process.execPath, [...process.execArgv, '-e', 'process.exit(7)']).status`
  t.like(await startScript(cluster, script).finish(), { code: 7, stdout: '' })
  // The errors of better-sqlite3 are not native ones.
  t.regex(
    String(t.throws(() => connect(file).exec('SELECT * FROM a'), { any: true })),
    /not a database/,
  )

  await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
  await using client = await Client.connect({ endpoints: [cluster.endpoint('n2')] })
  await until(
    async () =>
      (await client.status<{ voters: unknown[] }>({ partition: 'shop' })).voters.length === 3,
  )
  await cluster.kill('n1', 'SIGTERM')
  await cluster.run('n2', ({ db }) => db.exec("INSERT INTO a VALUES ('n2')"))
  t.deepEqual(await cluster.run('n3', ({ column }) => column('SELECT v FROM a')), [
    'old',
    'at exit',
    'n2',
  ])
})

test('the writes before an exit are in the backup, and the steps that its restore prints start the application', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t }))
  const backupTo = cluster.path('backup')
  const alone = {
    members: undefined,
    listen: cluster.listenOf('n1'),
    clientListen: cluster.endpoint('n1'),
    options: { backupLagMs: '1h' },
  }
  cluster.configure('n1', { ...alone, backupTo })
  const write = "db.exec('CREATE TABLE a AS SELECT 42 AS v')"
  t.like(await startScript(cluster, write).finish(), { code: 0 })
  rmSync(cluster.dataDir('n1'), { recursive: true })

  const restored = await clustor(['backup', 'restore', backupTo, `--to=${cluster.dataDir('n1')}`])

  t.is(restored.code, 0, restored.stderr)
  const script = "console.log(db.prepare('SELECT v FROM a').get().v); db.exec('DELETE FROM a')"
  const refused = await startScript(cluster, script).finish()
  t.regex(refused.stderr, /set cluster to "app-restored"/)
  const settings = parse(restored.stdout.match(/^ {2}\w+ = .*$/gm)?.join('\n') ?? '')
  // No directory can be created below a file.
  cluster.configure('n1', { ...alone, ...settings, backupTo: cluster.homeOf('n1', 'app.mjs/x') })
  const started = await startScript(cluster, script).finish()
  t.like(started, { code: 0, stdout: '42\n' })
  t.regex(started.stderr, /the node has stopped, and the backup of partition shop may lack entries/)
})

test("with --require an eval worker writes, and the clustor command imports a mount's copy", async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  cluster.configure('n1')
  const [cwd, register] = [cluster.homeOf('n1'), fileURLToPath(registerUrl)]
  const worker = `import('${driver}').then(({ connect }) =>
    connect('app.db').exec("CREATE TABLE a AS SELECT 1 AS v; VACUUM INTO 'copy.db'"))`
  writeFileSync(
    cluster.homeOf('n1', 'app.cjs'),
    `new (require('node:worker_threads').Worker)(${JSON.stringify(worker)}, { eval: true })`,
  )
  const app = await cluster.register('n1', '--require', register, 'app.cjs').finish()
  t.is(app.code, 0, app.stderr)
  rmSync(cluster.dataDir('n1'), { recursive: true })
  renameSync(cluster.homeOf('n1', 'copy.db'), cluster.homeOf('n1', 'app.db'))

  const environment = { NODE_OPTIONS: `--import ${registerUrl}` }
  const imported = await clustor(['sql', 'import', 'shop', 'app.db'], { cwd, environment })

  t.regex(imported.stdout, /rows imported into shop: 1\n/, imported.stderr)
})

test("a signal ends even a busy application, and the application's own listener comes first", async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  cluster.configure('n1')
  const app = startScript(
    cluster,
    `const { writeSync } = await import('node:fs')
    setInterval(() => undefined, 1000)
    process.once('SIGTERM', () => {
      db.exec('CREATE TABLE a (v)')
      writeSync(1, 'handled')
      for (;;) db.exec('SELECT * FROM a')
    })
    writeSync(1, 'listeners: ' + process.listenerCount('SIGINT'))`,
  )
  await app.printed(/listeners: 0/)

  app.child.kill('SIGTERM')
  await app.printed(/handled/)
  await app.kill('SIGTERM')

  t.is(app.child.signalCode, 'SIGTERM')
  t.false(existsSync(cluster.path('n1', 'admin.sock')), 'the node was closed')
})

test('with startLockMs, applications that start together migrate one at a time', async (t) => {
  const cluster = new MountedCluster(
    await MountedCluster.prepare({ owner: t, names: ['n1', 'n2'] }),
  )
  const script = `
    if (db.prepare('PRAGMA user_version').get().user_version === 0) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
      db.exec('CREATE TABLE a (v); PRAGMA user_version = 1')
      console.log('migrated')
    }
    ;(await import('node:net')).createServer().listen(0, '127.0.0.1', () => console.log('up'))`
  for (const name of cluster.names) cluster.configure(name, { mount: { startLockMs: '1h' } })

  const apps = [
    startScript(cluster, script),
    cluster.register('n2', cluster.homeOf('n1', 'app.mjs')),
  ]
  await Promise.all(apps.map((app) => app.printed(/up\n/)))

  t.deepEqual(apps.map(({ stdout }) => stdout).sort(), ['migrated\nup\n', 'up\n'])
})

test('an exit within a transaction does not wait for it, and stores nothing of it', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  // A drain that waited would outlast the test.
  cluster.configure('n1', { options: { shutdownTimeoutMs: 600_000, transactionMsMax: 600_000 } })
  const script = `
    db.exec('CREATE TABLE a (v); BEGIN; INSERT INTO a VALUES (1)')
    setTimeout(() => process.exit(7), 10)`

  t.like(await startScript(cluster, script).finish(), { code: 7 })

  const count = "console.log(db.prepare('SELECT count(*) AS n FROM a').get().n)"
  t.like(await startScript(cluster, count).finish(), { code: 0, stdout: '0\n' })
})

test('a thread that cannot be loaded ends the start at once, with its cause', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  cluster.configure('n1')
  const root = fileURLToPath(new URL('../../../', import.meta.url))
  const copy = cluster.homeOf('n1', 'clustor')
  for (const part of ['package.json', 'dist/lib', 'build/Release/clustor.node'])
    cpSync(join(root, part), join(copy, part), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'), 'junction')
  writeFileSync(join(copy, 'dist/lib/cli/register/thread.js'), "import 'a-missing-package'")
  const flag = pathToFileURL(join(copy, 'dist/lib/cli/register/main.js')).href

  const { status, stderr } = spawnSync(process.execPath, ['--import', flag, '-e', ''], {
    cwd: cluster.homeOf('n1'),
    encoding: 'utf8',
    timeout: 60_000,
  })

  t.is(status, 1)
  t.regex(stderr, /cannot be loaded: .*a-missing-package[^]*nodeLinker: node-modules/)
})

test('a mount fails at once while its replica cannot be reopened, and then works again', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  cluster.configure('n1', { mount: { timeoutMs: 1_000 }, options: { segmentBytes: 65_536 } })
  await cluster.startNode('n1')
  const run = (sql: string) =>
    cluster.run(
      'n1',
      ({ db }, text) => {
        db.exec(text)
      },
      sql,
    )
  const count = () => cluster.run('n1', ({ column }) => column('SELECT count(*) FROM a'))
  await until(() => run('CREATE TABLE IF NOT EXISTS a (v)').then(() => true))
  // The log cannot create its next segment, nor any other file, where a directory has that name.
  const wal = join(cluster.dataDir('n1'), 'shop', 'wal')
  const obstacles = Array.from({ length: 40 }, (_, at) =>
    join(wal, `segment-${String(at + 1).padStart(10, '0')}.log`),
  ).filter((path) => !existsSync(path))
  for (const path of obstacles) mkdirSync(join(path, 'occupied'), { recursive: true })

  let storedCount = 0
  await t.throwsAsync(async () => {
    for (; storedCount < 100; storedCount++) await run('INSERT INTO a VALUES (randomblob(20000))')
  })
  await until(() =>
    count()
      .then(String, String)
      .then((text) => /keeps reopening/.test(text)),
  )

  for (const path of obstacles) rmSync(path, { recursive: true })
  const [rows] = await until(count)
  t.true([storedCount, storedCount + 1].includes(Number(rows)))
  await until(() => run("INSERT INTO a VALUES ('afterwards')").then(() => true))
})
