import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import type { MigrationTask } from '../../src/database/migrations/migration.js'
import { tryMigration } from '../../src/database/tasks/tasks.js'
import { sqlClient } from '../../src/sqlite.js'
import type { SqlDatabase } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { untilAccepted } from '../support/until-accepted.js'
import { alterDatabase, machineOn } from './fixtures/alter.js'
import { pageCluster } from './fixtures/page-cluster.js'

const plain = { databaseFormat: 'wal' } as const
const paged = { databaseFormat: 'auto' } as const

test('a log is switched to statements for a plain file and back, with its keys, timers and events', async (t) => {
  const { cluster, on, leader, follower, restart, logsPages, values, assertEqualReplicas } =
    await pageCluster(t)
  const handle = await on(leader)
  const { commands } = handle
  const formatOf = (name: string) => machineOn(cluster, name).state.file!.format
  await commands.add('pages', { idempotencyKey: 'one' })
  await commands.addLater(120_000)
  t.true(logsPages(leader))

  await restart(follower, plain)
  await until(() => formatOf(follower) === 'wal')
  t.false(cluster.names.some(logsPages))
  t.is(await commands.add('pages', { idempotencyKey: 'one' }), 1)
  await commands.add('statements', { idempotencyKey: 'two' })
  await restart(follower, paged)
  await until(() => cluster.names.every(logsPages))
  t.is(await commands.add('statements', { idempotencyKey: 'two' }), 2)
  await pause(120_000)

  const emitted: unknown[] = []
  for await (const { event } of handle.events({ after: 0 })) if (emitted.push(event) === 3) break
  t.deepEqual(emitted, ['pages', 'statements', 'timer'])
  t.deepEqual(await values(), emitted)
  await assertEqualReplicas()
})

test('a conversion to a plain file is dropped if the file has begun to log pages meanwhile', async (t) => {
  const { cluster, on, follower, values } = await pageCluster(t)
  const { commands } = await on(follower)
  const file = machineOn(cluster, follower).state.file!
  // It wants a plain file until the conversion has begun, as if a snapshot had arrived then.
  Object.defineProperty(file, 'wantedFormat', { value: 'wal', configurable: true })
  file.verify = () => Promise.resolve(void Reflect.deleteProperty(file, 'wantedFormat'))

  await until(() => file.wantedFormat !== 'wal')
  await pause(5_000)

  t.is(file.format, 'checksummed')
  await commands.add('later')
  t.deepEqual(await values(), ['later'])
})

test('a switch waits for a node that is down, and why says so', async (t) => {
  const { cluster, on, restart, logsPages, values } = await pageCluster(t, plain)
  await (await on('n1')).commands.add('kept')
  await restart('n1', paged)
  await restart('n2', paged)
  await cluster.stop('n3')

  const { sentence } = await until(
    async () => (await cluster.node(await cluster.leaderOf()).why.reasons('log-switch-waiting'))[0],
  )
  t.regex(sentence, /not switched to pages yet: n3 does not answer/)
  t.false(logsPages('n1'))
  await cluster.open('n3', paged)

  await until(() => cluster.names.every(logsPages))
  t.deepEqual(await values('n3'), ['kept'])
})

test('a leader whose rows differ does not make them those of all', async (t) => {
  const { cluster, on, restart } = await pageCluster(t, plain)
  await (await on('n1')).commands.add('right')
  await restart('n2', paged)
  await restart('n1', paged)
  alterDatabase(machineOn(cluster, 'n1'), "UPDATE a SET v = 'wrong'")
  const read = (db: unknown) => (db as SqlDatabase).prepare<string>('SELECT v FROM a').pluck().all()
  t.deepEqual(machineOn(cluster, 'n1').state.disk.read(read), ['wrong'])
  await untilAccepted(async () => {
    if ((await cluster.leaderOf()) === 'n1') return true
    return cluster.node('n1').cluster.transferLeadership({ partition: 'default', to: 'n1' })
  })

  // Until now, its plain file has kept the switch from coming before the damage.
  await restart('n3', paged)
  await pause(20_000)

  t.deepEqual(machineOn(cluster, 'n2').state.disk.read(read), ['right'])
})

test('one plain replica cannot make the replicas store different values, and why names it', async (t) => {
  const { cluster, on, leader, follower, restart, logsPages, values, assertEqualReplicas } =
    await pageCluster(t)
  const client = sqlClient(await on(leader))
  const insert = 'INSERT INTO a (v) VALUES (uuid()) RETURNING v'
  const message = /uuid\(\) gives another value when it is repeated/
  const reasons = () => cluster.node(leader).why.reasons('statement-log-forced')
  await restart(follower, plain)
  await until(() => machineOn(cluster, follower).state.file?.format === 'wal')

  const told = [await client.execute(insert)]
  const transaction = await client.transaction()
  told.push(await transaction.execute(insert))
  await transaction.commit()
  const acknowledged = () => told.map(({ rows }) => rows[0]!['v'])
  for (const name of cluster.names) t.deepEqual(await values(name), acknowledged())
  const migration = { op: 'migrate', name: 'ids', checksum: '', sql: insert } as MigrationTask
  t.throws(() => tryMigration(machineOn(cluster, leader).state, migration, 1_000), { message })
  await client.execute('PRAGMA optimize')
  const { sentence } = await until(async () => (await reasons())[0])
  t.true(sentence.endsWith(`a plain file is needed on ${follower}.`))

  await restart(follower, paged)
  await until(async () => cluster.names.every(logsPages) && (await reasons()).length === 0)
  told.push(await client.execute(insert))
  t.deepEqual(await values(), acknowledged())
  await assertEqualReplicas()
})
