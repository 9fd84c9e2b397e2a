import test from 'ava'

import { answered } from './attempts.js'
import { SimulatedCluster } from '../cluster/simulated-cluster.js'

/** In simulated time: an election timeout takes at least 300 steps. */
const options = { electionTimeoutMsMin: 3_000, electionTimeoutMsMax: 4_000 }
const fewSteps = 10

async function restart(cluster: SimulatedCluster, id: number): Promise<void> {
  cluster.kill(id)
  await cluster.restart(id)
}

async function change(cluster: SimulatedCluster, words: string): Promise<void> {
  const attempt = cluster.change(1, words)
  await answered(cluster, attempt)
  if (attempt.error !== undefined) throw attempt.error
}

test('a sole voter leads without an election timeout, at its first start and after a crash', async (t) => {
  const cluster = new SimulatedCluster(1, 1, {}, { options })
  await cluster.steps(fewSteps)
  t.like(cluster.status(1), { role: 'leader', term: 1 })
  await answered(cluster, cluster.propose(1, 'before'))

  await restart(cluster, 1)
  await cluster.steps(fewSteps)

  t.like(cluster.status(1), { role: 'leader', term: 2 })
  t.deepEqual(cluster.node(1).machine.texts, ['before'])
  await cluster.closeAll()
})

test('a sole voter does not wait for its learner, which does not campaign', async (t) => {
  const cluster = new SimulatedCluster(2, 2, {}, { voters: [1], learners: [2], options })

  await cluster.steps(fewSteps)

  t.like(cluster.status(1), { role: 'leader', term: 1 })
  t.like(cluster.status(2), { role: 'follower', term: 1 })
  await cluster.closeAll()
})

test('a replica whose replay leaves it the only voter leads without an election timeout', async (t) => {
  const cluster = new SimulatedCluster(3, 2, { appliesLater: true }, { options })
  await cluster.elect(1)
  await change(cluster, 'r2')
  cluster.kill(2)
  // This write stores the commit index of the change.
  await answered(cluster, cluster.propose(1, 'alone'))

  await restart(cluster, 1)
  await cluster.steps(fewSteps)

  t.is(cluster.status(1).role, 'leader')
  await cluster.closeAll()
})

test('a founder whose log adds another voter waits for its election timeout', async (t) => {
  const cluster = new SimulatedCluster(4, 2, {}, { voters: [1], options })
  await cluster.elect(1)
  cluster.isolate(2)
  await change(cluster, 'v2')
  const { term } = cluster.status(1)

  await restart(cluster, 1)
  await cluster.steps(fewSteps)

  t.like(cluster.status(1), { role: 'follower', term })
  await cluster.closeAll()
})
