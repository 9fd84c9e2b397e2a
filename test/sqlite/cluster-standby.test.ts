/** `standby = true` in real processes. standby.test.ts has the timing, in virtual time. */
import { writeFileSync } from 'node:fs'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const test = ava.serial

const opening = `import { connect } from '${new URL('fixtures/driver.js', import.meta.url).href}'
  const db = connect('app.db')\n`
const application = `${opening}
  db.exec('CREATE TABLE IF NOT EXISTS runs (node)')
  db.prepare('INSERT INTO runs VALUES (?)').run(process.argv[2])
  console.log('runs: ' + db.prepare('SELECT group_concat(node) AS list FROM runs').get().list)
  process.on('message', (code) => eval(code))`

async function prepare(t: ExecutionContext, names: string[]) {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names }))
  for (const name of names) {
    writeFileSync(cluster.homeOf(name, 'app.mjs'), application)
    cluster.configure(name, { standby: true, failoverMs: '3s' })
  }
  const start = (name: string) => cluster.register(name, 'app.mjs', name)
  const hasBegun = (name: string): boolean => cluster.process(name).stdout.includes('runs: ')
  const whenBegun = (among: readonly string[]) =>
    until(() => among.find(hasBegun), { timeoutMs: 120_000 })
  const configOf = (name: string) => ({
    environment: { CLUSTOR_CONFIG: cluster.homeOf(name, 'clustor.toml') },
  })
  return { cluster, start, hasBegun, whenBegun, configOf }
}

test('one application runs, through a pause, a handover and an uncaught exception', async (t) => {
  const { cluster, start, hasBegun, whenBegun, configOf } = await prepare(t, ['n1', 'n2', 'n3'])
  const others = (name: string) => cluster.names.filter((each) => each !== name)
  cluster.names.forEach(start)
  const first = await whenBegun(cluster.names)
  const why = () => clustor(['why'], configOf(first))
  await untilOutput(why, new RegExp(`shop is active on ${first} since .*, its first start`))
  t.deepEqual(others(first).filter(hasBegun), [])

  // The deposed application ends although its thread never returns.
  cluster.process(first).child.send('console.log("busy"); for (;;);')
  await cluster.process(first).printed(/busy/)
  cluster.signal(first, 'SIGSTOP')
  const second = await whenBegun(others(first))
  cluster.signal(first, 'SIGCONT')
  t.is(await cluster.process(first).exited(), 75)
  t.regex(cluster.stderrOf(first), new RegExp(`${second} has taken over .*ERR_DEPOSED`))
  await start(first).printed(/is a standby/, 'stderr')

  t.like(await clustor(['handover', first, '--timeout=2min'], configOf(first)), { code: 0 })
  t.is(await cluster.process(second).exited(), 75)
  await whenBegun([first])
  await start(second).printed(/is a standby/, 'stderr')

  cluster.process(first).child.send('throw new Error("a bug")')
  t.is(await cluster.process(first).exited(), 1)
  const last = await whenBegun(others(first))
  t.regex(cluster.process(last).stdout, new RegExp(`runs: ${first},${second},${first},${last}\n`))
  await untilOutput(
    () => clustor(['status', '--partition=shop'], configOf(last)),
    new RegExp(`application: active on ${last} .*after the one on ${first} ended with an error`),
  )

  const [waiting = ''] = others(first).filter((name) => name !== last)
  await cluster.stop(waiting)
  t.false(hasBegun(waiting))
  t.is(cluster.process(waiting).child.signalCode, 'SIGTERM')
})

test('with blockedMsMax, a standby replaces an application that blocks within a transaction', async (t) => {
  const { cluster, start, whenBegun } = await prepare(t, ['n1', 'n2', 'n3'])
  // Without a stored release, no standby would begin within the test.
  const settings = { standby: true, failoverMs: '1h', blockedMsMax: '15s' }
  const options = { shutdownTimeoutMs: 60_000 }
  for (const name of cluster.names) cluster.configure(name, { ...settings, options })
  cluster.names.forEach(start)
  const first = await whenBegun(cluster.names)

  cluster.process(first).child.send(`db.exec("BEGIN; INSERT INTO runs VALUES ('lost')")
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)`)

  const second = await whenBegun(cluster.names.filter((name) => name !== first))
  t.is(await cluster.process(first).exited(), 75)
  t.regex(cluster.stderrOf(first), /event loop has been blocked for 15000 ms/)
  t.regex(cluster.process(second).stdout, new RegExp(`runs: ${first},${second}\n`))
})

test('an open transaction keeps the lock that it has taken over, and a rollback returns it', async (t) => {
  const { cluster, start, configOf } = await prepare(t, ['n1'])
  const app = start('n1')
  await app.printed(/runs: /)
  const run = async (sql: string, mark: string): Promise<void> => {
    app.child.send(`db.exec(${JSON.stringify(sql)}); console.log('${mark}')`)
    await app.printed(new RegExp(mark))
  }
  const sql = (text: string) =>
    clustor(['sql', 'shop', text, '--write', '--timeout=1min'], configOf('n1'))

  await run("INSERT INTO runs VALUES ('a'); BEGIN; INSERT INTO runs VALUES ('b')", 'open')
  const outside = sql("INSERT INTO runs VALUES ('outside')")
  await untilOutput(() => clustor(['why'], configOf('n1')), /transaction/)
  await run("COMMIT; BEGIN IMMEDIATE; INSERT INTO runs VALUES ('lost'); ROLLBACK", 'ended')

  t.like(await outside, { code: 0 })
  t.regex((await sql('SELECT group_concat(node) FROM runs')).stdout, /n1,a,b,outside\b/)
  await cluster.stop('n1')
})

test('of two nodes that wait for each other in two mounts, one fails early', async (t) => {
  const cluster = new MountedCluster(
    await MountedCluster.prepare({ owner: t, names: ['n1', 'n2'] }),
  )
  const otherMounts = { stock: { path: 'stock.db', timeoutMs: 60_000 } }
  for (const name of cluster.names) cluster.configure(name, { otherMounts })
  await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
  const paths = { n1: ['app.db', 'stock.db'], n2: ['stock.db', 'app.db'] }
  for (const [name, [held = '']] of Object.entries(paths))
    await cluster.run(
      name,
      (app, path) => (app.db = app.open(path)).exec('BEGIN IMMEDIATE; CREATE TABLE a (v)'),
      held,
    )

  const outcomes = await Promise.all(
    Object.entries(paths).map(([name, [, wanted]]) =>
      cluster.run(
        name,
        ({ attempt, open, db }, path) => {
          const outcome = attempt(() => open(path).exec('CREATE TABLE b (v)'))
          db.exec(outcome === 'ok' ? 'COMMIT' : 'ROLLBACK')
          return outcome
        },
        wanted,
      ),
    ),
  )

  t.is(outcomes.filter((outcome) => outcome === 'ok').length, 1)
  t.regex(outcomes.join(), /SQLITE_BUSY: database is locked: deadlock/)
})
