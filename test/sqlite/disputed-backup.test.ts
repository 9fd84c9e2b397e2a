import { test } from '../sim/world/virtual-test.js'
import { readdirSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { listBackup, Node, restoreCluster } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { untilAccepted } from '../support/until-accepted.js'
import { alterDatabase, machineOn } from './fixtures/alter.js'

const partition = 'default'
const backupTo = '/backup'

const bank = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'init', sql: 'CREATE TABLE account AS SELECT 1000 AS balance' }],
  commands: {
    withdraw: (db, sum: number) =>
      db.prepare('UPDATE account SET balance = balance - ? WHERE balance >= ?').run(sum, sum)
        .changes,
  },
  queries: { balance: (db) => db.prepare<number>('SELECT balance FROM account').pluck().get() },
})

/** The leader n1 has a wrong balance. */
async function withDamagedLeader(t: ExecutionContext) {
  const cluster = await TestCluster.start({
    machines: { bank },
    // Only a log that carries statements can have disputes.
    databaseFormat: 'wal',
    backupTo,
    backupLagMs: 3_600_000,
    requestTimeoutMs: 60_000,
  })
  t.teardown(() => cluster.remove())
  await cluster.node('n1').replicate(partition, bank)
  await untilAccepted(() => cluster.node('n1').cluster.transferLeadership({ partition, to: 'n1' }))
  await pause(2_000)
  alterDatabase(machineOn(cluster, 'n1'), 'UPDATE account SET balance = 17384')
  const { commands, queries } = await cluster.node('n2').replicate(partition, bank)
  const backUp = (name = partition) =>
    until(async () =>
      cluster
        .node(await cluster.leaderOf(name))
        .partition(name)!
        .snapshots.backUp(),
    )
  const untilRepaired = () =>
    until(async () => (await cluster.node('n1').why.reasons('state-replaced')).length > 0)
  return { cluster, commands, queries, backUp, untilRepaired }
}

test('a backup whose base was outvoted gets a new one, also if all nodes restart first', async (t) => {
  const { cluster, commands, backUp, untilRepaired } = await withDamagedLeader(t)
  await cluster.node('n1').partition(partition)!.snapshot()
  await backUp()
  t.like(await listBackup(backupTo), [{ snapshots: 1 }])
  await cluster.node('n2').cluster.compareReplicas({ partition })
  await untilRepaired()
  await commands.withdraw(1)
  for (const name of cluster.names) {
    await until(() => cluster.node(name).partition(partition)!.snapshot())
    await cluster.stop(name)
  }
  await Promise.all(cluster.names.map((name) => cluster.open(name)))

  for (const name of [partition, '_control']) await backUp(name)

  await restoreCluster({ from: backupTo, cluster: 'test', to: '/restored', newCluster: 'again' })
  const addresses = { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' }
  await using node = await Node.open({
    cluster: 'again',
    nodeId: 'n1',
    dataDir: '/restored',
    segmentBytes: 2 ** 20,
    machines: { bank },
    ...addresses,
  })
  t.is(await (await node.replicate(partition, bank)).queries.balance(), 999)
})

test('a restore does not fall back from a corrupt snapshot to one from before a verdict', async (t) => {
  const { cluster, backUp, untilRepaired } = await withDamagedLeader(t)
  await cluster.node('n1').partition(partition)!.snapshot()
  await backUp()
  const chunks = () =>
    readdirSync(backupTo, { recursive: true, encoding: 'utf8' }).filter((key) =>
      /default.*chunk-\d+$/.test(key),
    )
  const outvoted = chunks()
  await cluster.node('n2').cluster.compareReplicas({ partition })
  await untilRepaired()
  await backUp()
  for (const key of chunks()) {
    if (!outvoted.includes(key)) writeFileSync(`${backupTo}/${key}`, 'other')
  }

  const names = { cluster: 'test', partition, newCluster: 'again' }
  await t.throwsAsync(restoreCluster({ ...names, from: backupTo, to: '/restored' }), {
    code: 'ERR_SNAPSHOT_CORRUPT',
    message: /is the verdict of a dispute/,
  })
})

test('a rollback replays a conflict that a verdict has settled', async (t) => {
  const { cluster, commands, queries, untilRepaired } = await withDamagedLeader(t)
  await commands.withdraw(1_001)
  await untilRepaired()
  await commands.withdraw(1)
  await pause(2)
  const atMs = Date.now()
  await pause(2)
  await commands.withdraw(500)

  await cluster.node('n2').cluster.rollBackPartition({ partition, atMs })

  t.is(await until(() => queries.balance()), 999)
})
