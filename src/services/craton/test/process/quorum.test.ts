import { once } from 'node:events'
import { createServer } from 'node:http'
import test from 'ava'
import { until } from 'clustor/testing'
import type { CratonClient } from '../../index.js'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import { LocalNode } from '../recovery/local-node.js'
import { Cluster } from './cluster.js'
import { Bench } from './harness.js'

const events = [{ subject: 'a', type: 'Added' }]

const statusOfCluster = ({ client }: LocalNode): Promise<ClusterStatus> =>
  client.call<ClusterStatus>('GET', '/v1/cluster')

test('seven nodes go on without three, and not without four', async (t) => {
  const nodes = await LocalNode.startCluster(t, 7)
  const [first, , , fourth] = nodes as [LocalNode, LocalNode, LocalNode, LocalNode]
  await until(async () => (await statusOfCluster(first)).health === 'healthy')
  t.is((await statusOfCluster(first)).quorum, 4)

  await Promise.all(nodes.slice(4).map((node) => node.stop()))
  await until(() => first.subjects())
  t.like(await first.client.append({ events }), { position: '0' })

  await fourth.stop()
  await until(async () => (await statusOfCluster(first)).health === 'no-quorum')
  await t.throwsAsync(first.client.call('POST', '/v1/tenants/1/events', { events }), {
    code: 'unavailable',
  })
})

test('a leader that is stopped gets a successor, even in its first moment; a silent one is replaced after the election timeout', async (t) => {
  const settings = {
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '4s',
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '5s',
  }
  const cluster = await Cluster.start(await Bench.create(t), 5, settings)
  const { leader: first, quorum } = await cluster.untilHealthy()
  const leaderSeenBy = async (client: CratonClient): Promise<number> =>
    (await client.call<{ leader: number }>('GET', '/status')).leader
  const witness = cluster.client(t, (first % 5) + 1)

  const stopping = cluster.killNode(first, 'SIGTERM')
  // Asked without a pause, since the engine refuses a transfer only in the first 750 ms.
  let second = first
  while ([0, first].includes(second)) second = await leaderSeenBy(witness)
  await Promise.all([stopping, cluster.killNode(second, 'SIGTERM')])

  const survivors = [1, 2, 3, 4, 5].filter((id) => id !== first && id !== second)
  const survivor = cluster.client(t, survivors[0] ?? 0)
  const third = await until(async () => {
    const id = await leaderSeenBy(survivor)
    return ![0, first, second].includes(id) && id
  })
  const besides = (leader: number): CratonClient =>
    cluster.client(t, survivors.find((id) => id !== leader) ?? 0)
  t.is(quorum, 3)
  t.like(await besides(third).append({ events }), { position: '0' })

  await cluster.startNode(first)
  const leader = await until(async () => (await cluster.status()).leader || null)
  const client = besides(leader)
  // A majority hears from the leader after this moment.
  const startMs = performance.now()
  await client.append({ events })
  cluster.freeze(leader)
  await until(async () => ![0, leader].includes(await leaderSeenBy(client)))

  const ms = performance.now() - startMs
  t.true(ms > 3500, `${ms} ms`)
})

test('the status of the cluster names a node whose records have another root', async (t) => {
  const [one, , replaced] = (await LocalNode.startCluster(t, 3)) as [
    LocalNode,
    LocalNode,
    LocalNode,
  ]
  const [first, third] = [one.client, replaced.client]
  const statusOf = (client: typeof first) =>
    client.call<{ position: number; root: unknown }>('GET', '/v1/status')
  const whenHolding = async (position: number) => {
    await first.append({ events })
    for (const client of [first, third])
      await until(async () => {
        const status = await statusOf(client)
        return status.position >= position && status.root !== undefined
      })
    return statusOf(third)
  }
  const [earlier, later] = [await whenHolding(0), await whenHolding(1)]
  await replaced.stop()
  // No known fault makes a node differ, so a server at its address repeats what it said.
  let answer = earlier
  const server = createServer((_, response) =>
    response.end(JSON.stringify({ ...answer, state: 'follower' })),
  )
  await once(server.listen(Number(new URL(replaced.endpoint).port), '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  await until(async () => (await statusOfCluster(one)).health === 'healthy')

  answer = { ...earlier, root: later.root }

  // The stopped node may have led, and then there is no quorum for a moment.
  const { health, why } = await until(async () => {
    const status = await statusOfCluster(one)
    return status.why.includes('different records') && status
  })
  t.is(health, 'degraded')
  t.regex(why, /nodes 1 and 3 have different records/)
})
