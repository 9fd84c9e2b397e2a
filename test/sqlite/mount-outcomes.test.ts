/** The node's side of a mount, on a leader that has lost its followers. Random faults rarely meet that moment. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Deadline } from '../../src/database/mount/deadline.js'
import type { Draft } from '../../src/database/mount/draft.js'
import { mountedDatabase } from '../../src/node/databases/mounts.js'
import type { Replica } from '../../src/replica/replica.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

const within = (durationMs: number) => new Deadline(durationMs, new AbortController().signal)
const payment: Draft = {
  changesSchema: false,
  adopt(_, { connection }) {
    connection.run("INSERT INTO a (v) VALUES ('paid')")
    return true
  },
}

async function mountOnLeader(t: ExecutionContext) {
  const { cluster, leader, follower, other, values } = await pageCluster(t)
  const database = mountedDatabase(
    partition,
    () => cluster.node(leader).partition(partition) as Replica,
  )
  await cluster.stop(other)
  return {
    database,
    loseMajority: () => cluster.stop(follower),
    regainMajority: () => cluster.open(follower),
    values: () => values(leader),
  }
}

test('a leader without a majority gives a mount no write lock to read under', async (t) => {
  const { database, loseMajority } = await mountOnLeader(t)

  await loseMajority()

  await t.throwsAsync(database.lock(within(1_000)))
})

test('a commit whose time runs out is unknown, and the next read has it', async (t) => {
  const { database, loseMajority, regainMajority, values } = await mountOnLeader(t)
  const lock = await database.lock(within(1_000))
  await loseMajority()

  await t.throwsAsync(database.commit(payment, lock, within(5_000)), { code: 'ERR_PROPOSAL_LOST' })

  await regainMajority()
  await database.read(within(30_000))
  t.deepEqual(await values(), ['paid'])
})

test('a commit that outlasts its leadership succeeds, and is stored once', async (t) => {
  const { database, loseMajority, regainMajority, values } = await mountOnLeader(t)
  const lock = await database.lock(within(1_000))
  await loseMajority()

  await Promise.all([
    database.commit(payment, lock, within(30_000)),
    pause(5_000).then(regainMajority),
  ])

  t.deepEqual(await values(), ['paid'])
})

test('the write lock allows one call at a time, and none after its release (P15)', async (t) => {
  const { database, values } = await mountOnLeader(t)
  const lock = await database.lock(within(1_000))
  const begin = () => lock.begin({ nowMs: lock.nowMs })
  const refusal = { code: 'ERR_INVARIANT', message: /P15/ }

  payment.adopt(lock.log, begin())
  t.is(lock.state, 'writing')
  t.throws(begin, refusal)
  t.throws(() => lock.submit([], { isLast: true }), refusal)
  lock.release()

  t.is(lock.state, 'released')
  t.throws(begin, refusal)
  t.throws(() => lock.submit([], { isLast: false }), refusal)
  await database.commit(payment, null, within(5_000))
  t.deepEqual(await values(), ['paid'])
})
