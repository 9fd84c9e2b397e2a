/** Faults of a leader whose log carries pages. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import type { Replica } from '../../src/replica/replica.js'
import { StorageFault } from '../../src/machine/storage/storage.js'
import { sqlClient } from '../../src/sqlite.js'
import { sqliteStoreOf } from '../../src/sqlite/store.js'
import { until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import type { SimulatedProcess } from '../sim/world/runtime/process.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { untilAccepted } from '../support/until-accepted.js'
import { machineOn } from './fixtures/alter.js'
import { ledger, pageCluster, partition } from './fixtures/page-cluster.js'

const busy = { code: 'SQLITE_BUSY' }

async function processOn(name: string): Promise<SimulatedProcess> {
  const machine = currentWorld()!.machine(name)
  const process = machine.spawn(() => new Promise(() => undefined))
  await pause(1)
  return process
}

/** Its leader runs on a machine of its own, so that it can be cut off from its peers. */
async function withDistantLeader(t: ExecutionContext, options: TestClusterOptions = {}) {
  const { cluster, on, leader, follower, values } = await pageCluster(t, options)
  const { network, main } = currentWorld()!
  const process = await processOn('distant')
  await cluster.stop(leader)
  await process.call(() => cluster.open(leader))
  t.teardown(() => process.call(() => cluster.stop(leader)))
  const handle = (await process.call(() => on(leader)))!
  await untilAccepted(() =>
    cluster.node(follower).cluster.transferLeadership({ partition, to: leader }),
  )
  await process.call(() => handle.commands.add('first'))
  const cutOff = (): void => {
    network.cut(process.machine, main.machine)
    network.cut(main.machine, process.machine)
  }
  const heal = (): void => network.heal()
  return { cluster, on, leader, follower, values, process, handle, cutOff, heal }
}

test('a transaction on a deposed leader cannot end as if its rows were current', async (t) => {
  const { cluster, on, follower, process, handle, cutOff, heal } = await withDistantLeader(t, {
    checkQuorum: false,
  })
  const { commands } = await on(follower)
  cutOff()
  const leaders = () =>
    cluster.names.filter(
      (name) => cluster.node(name).partition(partition)!.status().role === 'leader',
    )
  await until(() => leaders().length === 2)
  await commands.add('second', { timeoutMs: 60_000 })

  const transaction = (await process.call(() => sqlClient(handle).transaction()))!
  const result = await process.call(() => transaction.execute('SELECT v FROM a'))
  const ended = process.call(() => transaction.rollback())
  heal()

  t.is(result!.rows.length, 1)
  await t.throwsAsync(ended, busy)
})

test("a client learns from the next leader that its commit was lost with the last one's leadership", async (t) => {
  const { cluster, values, cutOff, heal } = await withDistantLeader(t)
  const process = await processOn('client')
  const client = (await process.call(() => Client.connect({ endpoints: cluster.endpoints })))!
  t.teardown(() => process.call(() => client.close()))

  const committed = process.call(async () => {
    const transaction = await sqlClient(await client.machine(partition, ledger)).transaction()
    await transaction.execute("INSERT INTO a (v) VALUES ('lost')")
    cutOff()
    await transaction.commit()
  })

  await t.throwsAsync(committed, busy)
  heal()
  t.deepEqual(await values(), ['first'])
})

test("the time of a command is not before that of a transaction while the leader's clock is behind", async (t) => {
  const { on, leader, values } = await pageCluster(t)
  const handle = await on(leader)
  const stamp = "INSERT INTO a (v) VALUES (unixepoch('subsec'))"
  await handle.commands.exec(stamp)
  currentWorld()!.main.machine.clockOffsetMs = -60_000
  const client = sqlClient(handle)

  const [first, second] = [client.transaction(), client.transaction()]
  await first
  await pause(10)
  await (await first).rollback()
  await (await second).execute(stamp)
  await (await second).commit()
  await handle.commands.exec(stamp)

  const [before, during, after] = (await values()) as [number, number, number]
  t.true(before < during)
  t.is(after, during)
})

test('the callers of a leader that an I/O error stops go on with the next one', async (t) => {
  const { cluster, on, leader, values } = await pageCluster(t)
  const { commands, queries } = await on(leader)
  const begin = (): never => {
    throw new StorageFault('failure', 'disk I/O error')
  }
  const log = sqliteStoreOf(machineOn(cluster, leader).state).file.openPageLog
  log.guardConnection = () => ({ isValid: true, begin })
  const patient = { timeoutMs: 60_000 }

  const added = commands.add('kept', patient)
  const reads: unknown[] = []
  while (cluster.node(leader).partition(partition)!.status().role !== 'stopped')
    reads.push(await queries.column('SELECT 1', patient))

  t.deepEqual(reads.at(-1), [1])
  t.is(await added, 1)
  t.deepEqual(await values(), ['kept'])
})

test('a voter that needs a copy gets one while the rest of a large write waits for that voter', async (t) => {
  const { cluster, on, leader, follower, other, values, assertEqualReplicas } = await pageCluster(
    t,
    {
      appendBytesMax: 4_096,
      inflightMessagesMax: 2,
      segmentBytes: 128 * 1024,
      logKeepBytes: 0,
      checkQuorum: false,
    },
  )
  const { commands } = await on(leader)
  const replica = cluster.node(leader).partition(partition) as Replica
  const large = "INSERT INTO a (v) VALUES (replace(hex(zeroblob(20000)), '00', uuid()))"
  await cluster.stop(other)
  const missedIndex = replica.status().lastIndex + 1
  await commands.exec(large)
  await replica.snapshot()
  await until(() => replica.status().firstIndex > missedIndex)

  const { commitIndex } = replica.status()
  const written = commands.exec(large, { timeoutMs: 60_000 })
  while (replica.status().commitIndex < commitIndex + 5) await pause(1)
  await cluster.stop(follower)
  await cluster.open(other)
  await written

  t.is((await values(other)).length, 2)
  await cluster.open(follower)
  t.is((await values(follower)).length, 2)
  await assertEqualReplicas()
})
