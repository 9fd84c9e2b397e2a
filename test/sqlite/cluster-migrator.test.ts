/** A separate migrator beside an application with `standby`, in real processes. standby.test.ts has the timing. */
import { writeFileSync } from 'node:fs'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const test = ava.serial

const opening = `import { connect } from '${new URL('fixtures/driver.js', import.meta.url).href}'
  const db = connect('app.db')\n`
const scripts = {
  'old.mjs': `${opening}
    db.exec('CREATE TABLE IF NOT EXISTS orders (euros, filler)')
    const insert = db.prepare('INSERT INTO orders (euros, filler) VALUES (5, randomblob(3000))')
    setInterval(() => {
      try {
        insert.run()
        console.log('stored')
      } catch (error) {
        console.error(error.message)
      }
    }, 10)`,
  'migrate.mjs': `${opening} for (const sql of process.argv.slice(2)) db.exec(sql)`,
  'new.mjs': `${opening}
    const { integrity_check } = db.prepare('PRAGMA integrity_check').get()
    const counts = db.prepare('SELECT count(*) AS total, count(cents) AS migrated FROM orders').get()
    console.log(JSON.stringify({ ...counts, integrity_check }))`,
}
const migration =
  'BEGIN; ALTER TABLE orders ADD cents; UPDATE orders SET cents = 100 * euros; COMMIT'

/** Runs the old version on three nodes, and stops one standby for its deployment. */
async function prepare(t: ExecutionContext, settings: object) {
  const names = ['n1', 'n2', 'n3']
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names }))
  for (const name of names) {
    for (const [file, text] of Object.entries(scripts))
      writeFileSync(cluster.homeOf(name, file), text)
    writeFileSync(cluster.homeOf(name, 'migrator.env'), 'CLUSTOR_MIGRATOR=migrate.mjs')
    const otherMounts = { stock: { path: 'stock.db', timeoutMs: 60_000 } }
    cluster.configure(name, { standby: true, failoverMs: '1min', otherMounts, ...settings })
    cluster.register(name, 'old.mjs')
  }
  const storedCount = (name: string): number =>
    cluster.process(name).stdout.split('stored').length - 1
  const active = await until(() => names.find((name) => storedCount(name) > 3), {
    timeoutMs: 120_000,
  })
  const own = names.find((name) => name !== active)!
  await cluster.stop(own)
  const migrate = async (...statements: string[]): Promise<string> => {
    const migrator = cluster.register(own, '--env-file=migrator.env', 'migrate.mjs', ...statements)
    const { code, stderr } = await migrator.finish()
    t.is(code, 0, stderr)
    return stderr
  }
  return { cluster, active, own, migrate, storedCount }
}

test('with migratorTakesOver, no write of the old version follows a migration', async (t) => {
  const { cluster, active, own, migrate, storedCount } = await prepare(t, {
    migratorTakesOver: true,
  })

  t.notRegex(await migrate('BEGIN IMMEDIATE; DELETE FROM orders WHERE 0; COMMIT'), /has taken over/)
  const count = storedCount(active)
  await until(() => storedCount(active) > count)

  // The first change rewrites every page, also the one with the fence.
  t.regex(await migrate('VACUUM', migration), /has taken over/)
  t.is(await cluster.process(active).exited(), 75)

  const { stdout } = await cluster.register(own, 'new.mjs').finish()
  const total = storedCount(active)
  t.deepEqual(JSON.parse(stdout), { total, migrated: total, integrity_check: 'ok' })
})

test('without it, such a write is logged, and why notes it', async (t) => {
  const { cluster, active, own, migrate } = await prepare(t, {})

  t.regex(await migrate(migration), new RegExp(`application on ${active} has not ended`))

  const environment = { CLUSTOR_CONFIG: cluster.homeOf(active, 'clustor.toml') }
  const why = () => clustor(['why'], { environment })
  await untilOutput(why, new RegExp(`A migrator on ${own} has changed shop`))
  t.true(cluster.isRunning(active))
})

test("a transaction that begins after the migrator's fence does not undo a client's write", async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  // While the migrator waits out the staleMs of shop, its other thread can already write to stock.
  cluster.configure('n1', {
    standby: true,
    migratorTakesOver: true,
    mount: { staleMs: '4s' },
    otherMounts: { stock: { path: 'stock.db', staleMs: 0, timeoutMs: 60_000 } },
  })
  const files = {
    'migrator.env': 'CLUSTOR_MIGRATOR=migrate.mjs',
    'old.mjs': `${opening} connect('stock.db').exec('CREATE TABLE items (writer)')
      console.log('up'); setInterval(() => undefined, 1000)`,
    'migrate.mjs': `${opening} import { Worker } from 'node:worker_threads'
      new Worker('./thread.mjs').once('message', () => db.exec('CREATE TABLE orders (euros)'))`,
    'thread.mjs': `${opening} import { readSync, writeSync } from 'node:fs'
      import { parentPort } from 'node:worker_threads'
      const stock = connect('stock.db')
      parentPort.postMessage('ready')
      readSync(0, Buffer.alloc(1))
      stock.exec("BEGIN IMMEDIATE; INSERT INTO items VALUES ('migrator')")
      writeSync(1, 'committing\\n')
      try {
        stock.exec('COMMIT')
      } catch (error) {
        if (!/somebody else has written/.test(error.message)) throw error
        stock.exec("INSERT INTO items VALUES ('migrator')")
      }
      writeSync(1, 'stored\\n')
      setInterval(() => undefined, 1000)`,
  }
  for (const [file, text] of Object.entries(files)) writeFileSync(cluster.homeOf('n1', file), text)
  const command = (...words: string[]) =>
    runInProcess([...words, '--json', '--timeout=1min'], {
      CLUSTOR_ENDPOINTS: cluster.endpoint('n1'),
    })
  await cluster.register('n1', 'old.mjs').printed(/up/)
  await cluster.kill('n1')

  const migrator = cluster.register('n1', '--env-file=migrator.env', 'migrate.mjs')
  await migrator.printed(/has taken over/, 'stderr')
  await untilOutput(() => command('status', '--partition=stock'), /"generation":2/)
  migrator.child.stdin!.write('\n')
  await migrator.printed(/committing/)
  t.like(await command('sql', 'stock', '--write', "INSERT INTO items VALUES ('client')"), {
    code: 0,
  })
  await migrator.printed(/stored/)

  const { stdout } = await command('sql', 'stock', 'SELECT writer FROM items ORDER BY writer')
  t.deepEqual(stdout.match(/client|migrator/g), ['client', 'migrator'])
})
