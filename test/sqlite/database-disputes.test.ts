import { test } from '../sim/world/virtual-test.js'
import { rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { typedMachineOf } from '../../src/node/partitions/typed-replica.js'
import type { Replica } from '../../src/replica/replica.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqlDatabase } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { over, toldAs } from '../support/told.js'
import { untilAccepted } from '../support/until-accepted.js'

const partition = 'default'
const patiently = { timeoutMs: 120_000 }
const values = (db: unknown) => (db as SqlDatabase).prepare<string>('SELECT v FROM a').pluck().all()

/** `digits()` stands for a built-in function whose result depends on the version. */
const define = (version: string, digits = () => version) =>
  defineDatabase({
    connect(file) {
      const connection = connectSimulated(file)
      const options = { deterministic: false, varargs: true }
      connection.function('sqlite_version', options, () => version)
      connection.function('digits', { ...options, deterministic: true }, digits)
      return connection
    },
    migrations: [{ name: 'schema', sql: 'CREATE TABLE a (v)' }],
    commands: {
      store: (db) => db.exec('INSERT INTO a VALUES (digits())'),
      tell: (db) => db.prepare<string>('INSERT INTO a VALUES (digits()) RETURNING v').pluck().get(),
      storeLater: (_db, afterMs: number, { schedule }) => schedule('store', null, { afterMs }),
      pad: (_db, bytes: number) => 'x'.repeat(bytes),
    },
  })

async function start(t: ExecutionContext, machine = define('1'), names = ['n1', 'n2', 'n3']) {
  const cluster = await TestCluster.start({
    names,
    machines: { machine },
    // Only a log that carries statements can have disputes.
    databaseFormat: 'wal',
    segmentBytes: 1 << 20,
    retainLogBytes: 0,
  })
  t.teardown(() => cluster.remove())
  const definitions = new Map(names.map((name) => [name, machine]))
  const replicaOf = (name: string) => cluster.node(name).partition(partition) as Replica
  const rowsOf = (name: string) => {
    const { state, checks } = typedMachineOf(replicaOf(name))!
    if (checks.isDisputed) throw new Error(`${name} is disputed`)
    return state.disk.read(values).join()
  }
  const compare = () => until(() => cluster.node('n1').cluster.compareReplicas({ partition }))
  await cluster.node('n1').replicate(partition, machine)
  await pause(3_000)
  await compare()
  return {
    cluster,
    replicaOf,
    compare,
    lead: async (to: string) => {
      await untilAccepted(() => cluster.node(to).cluster.transferLeadership({ partition, to }))
      return (await cluster.node(to).replicate(partition, definitions.get(to)!)).commands
    },
    deploy: async (next: typeof machine, ...on: string[]) => {
      for (const name of on) {
        await pause(1_000)
        await cluster.stop(name)
        definitions.set(name, next)
        await cluster.open(name, { machines: { machine: next } })
      }
    },
    agreed: async () => {
      await pause(1_000)
      await until(() => new Set(names.map(rowsOf)).size === 1, patiently)
      return rowsOf('n1')
    },
  }
}

test('a rolling upgrade of SQLite keeps the values of the leader that stored them', async (t) => {
  const { cluster, lead, deploy, compare, agreed } = await start(t)
  await deploy(define('2'), 'n2', 'n3')
  await (await lead('n1')).store()
  await deploy(define('2'), 'n1')
  await (await lead('n2')).store()

  await compare()

  t.is(await agreed(), '1,2')
  const { help } = await toldAs(
    'state-replaced',
    /SQLite 1 .* answered, and SQLite 2 /,
    cluster.node('n3'),
  )
  t.regex(help, /same SQLite driver and version/)
})

test('replicas with another SQLite take a few copies, and then wait for the upgrade to end', async (t) => {
  const { cluster, lead, deploy, agreed } = await start(t)
  await deploy(define('2'), 'n2', 'n3')
  const told = []

  const commands = await lead('n1')
  for (let count = 0; count < 6; count++) {
    told.push(await commands.tell(undefined, patiently))
    await pause(10_000)
  }
  await toldAs('state-outvoted', /SQLite versions differ/, cluster.node('n2'), cluster.node('n3'))
  await deploy(define('2'), 'n1')

  t.is(await agreed(), told.join())
})

test('a single node says that it has replayed the writes of another SQLite', async (t) => {
  const machine = define('1')
  const { cluster } = await start(t, machine, ['n1'])
  await (await cluster.node('n1').replicate(partition, machine)).commands.store()
  await cluster.stop('n1')
  rmSync(`${cluster.dataDir('n1')}/${partition}/machine`, { recursive: true })

  const node = await cluster.open('n1', { machines: { machine: define('2') } })

  t.truthy(await toldAs('sqlite-differs', /SQLite 1 .* answered, and SQLite 2 /, node))
  await cluster.stop('n1')
  await over('sqlite-differs', await cluster.open('n1', { machines: { machine: define('2') } }))
})

test('an undecided dispute stops commands and timers, also after a restart, and keeps the log', async (t) => {
  const { cluster, replicaOf, lead, deploy, agreed } = await start(t)
  const faulty = define('1', () => 'wrong')
  await deploy(faulty, 'n1')
  const commands = await lead('n1')
  await cluster.stop('n3')
  for (let count = 0; count < 4; count++) await commands.pad(600_000)
  await commands.storeLater(3_000)
  const { firstIndex } = replicaOf('n1').status()

  await commands.tell()
  await toldAs('dispute-undecided', /a voter that could decide it/, cluster.node('n1'))
  await toldAs('state-disputed', /a voter that could decide it/, cluster.node('n2'))
  await deploy(faulty, 'n1')

  const { store } = await lead('n1')
  const refused = (timeoutMs: number) =>
    t.throwsAsync(store(undefined, { timeoutMs }), { message: /accepts no writes/ })
  await refused(5_000)
  // The client asks the nodes in turn, so these calls end after the refusals of different nodes.
  await Promise.all(Array.from({ length: 30 }, (_, at) => refused(10 + 20 * at)))
  await replicaOf('n1').snapshot()
  t.is(replicaOf('n1').status().firstIndex, firstIndex)
  t.deepEqual(typedMachineOf(replicaOf('n1'))!.state.disk.read(values), ['wrong'])
  await deploy(define('1'), 'n1')
  await cluster.open('n3')
  t.is(await agreed(), '1,1')
  await over('dispute-undecided', cluster.node('n1'))
})

test('an operator can end an undecided dispute while a voter is absent', async (t) => {
  const { cluster, lead, deploy } = await start(t)
  await deploy(
    define('1', () => 'wrong'),
    'n2',
  )
  const commands = await lead('n1')
  await cluster.stop('n3')
  await commands.tell()
  await toldAs('dispute-undecided', /./, cluster.node('n1'))

  await cluster.node('n1').cluster.rebuildReplicas({ partition, source: 'n1' })

  t.is(await commands.pad(1, patiently), 'x')
})

test('a lone replica that contradicts its log serves only when an operator has accepted that', async (t) => {
  let count = 0
  const { cluster, lead, agreed } = await start(
    t,
    define('1', () => String(++count)),
    ['n1'],
  )

  await t.throwsAsync((await lead('n1')).tell(), { code: 'ERR_RESULT_GONE' })
  await pause(10_000)
  await toldAs('state-disputed', /every state contradicts the log/, cluster.node('n1'))
  await cluster.node('n1').cluster.rebuildReplicas({ partition, source: 'n1' })

  t.is(await agreed(), '2')
})
