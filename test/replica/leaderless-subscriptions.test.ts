import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asReplica } from '../../src/base/ids.js'
import type { ReplicaChange } from '../../src/raft/membership.js'
import { Follower } from '../client/follower.js'
import { SimulatedCluster, tickMs } from '../cluster/simulated-cluster.js'
import { answered } from './attempts.js'

const leaderTimeoutMs = 2_000
const timeoutSteps = leaderTimeoutMs / tickMs

async function start(t: ExecutionContext, options = {}): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster(1, 3, {}, { options })
  t.teardown(() => cluster.closeAll())
  await cluster.elect(1)
  await answered(cluster, cluster.propose(1, 'before'))
  await cluster.steps(20)
  return cluster
}

const follow = (cluster: SimulatedCluster, id: number): Follower =>
  new Follower(cluster.replica(id).subscribe({ leaderTimeoutMs }))

async function changeThird(cluster: SimulatedCluster, kind: ReplicaChange['kind']): Promise<void> {
  const changes = [{ kind, id: asReplica(3) }]
  const changed = cluster.replica(1).changeMembership({ transition: 'auto', changes })
  await cluster.steps(50)
  await changed
}

const losses: Readonly<Record<string, [id: number, (cluster: SimulatedCluster) => unknown]>> = {
  'a follower that is cut off': [3, (cluster) => cluster.isolate(3)],
  'a leader that is cut off': [1, (cluster) => cluster.isolate(1)],
  'a removed replica': [3, (cluster) => changeThird(cluster, 'remove')],
  'a learner that is cut off': [
    3,
    (cluster) => changeThird(cluster, 'add-learner').then(() => cluster.isolate(3)),
  ],
}

for (const [where, [id, lose]] of Object.entries(losses)) {
  test(`a subscription on ${where} delivers what is there, and then fails`, async (t) => {
    const cluster = await start(t)
    const follower = follow(cluster, id)

    await lose(cluster)
    await cluster.steps(2 * timeoutSteps)

    t.is(follower.entries.length, 1)
    t.is(follower.code, 'ERR_NO_LEADER')
  })
}

test('a subscription outlasts an election and an idle partition', async (t) => {
  const cluster = await start(t)
  const follower = follow(cluster, 2)

  cluster.kill(1)
  await cluster.steps(3 * timeoutSteps)

  t.is(follower.error, null)
})

test('a subscription neither fails in a quiesced partition nor keeps it awake', async (t) => {
  const cluster = await start(t, { quiesceMs: 500 })
  const follower = follow(cluster, 2)

  await cluster.steps(3 * timeoutSteps)

  t.is(follower.error, null)
  t.true(cluster.status(2).quiesced)
})

test('a subscription with an infinite timeout waits for the leader to come back', async (t) => {
  const cluster = await start(t, { requestTimeoutMs: 1_000 })
  const follower = new Follower(cluster.replica(3).subscribe({ leaderTimeoutMs: Infinity }))
  cluster.isolate(3)
  await answered(cluster, cluster.propose(1, 'after'))

  await cluster.steps(timeoutSteps)
  cluster.heal()

  await t.notThrowsAsync(cluster.until('both entries', () => follower.entries.length === 2))
})
