import { once } from 'node:events'
import { createServer } from 'node:http'
import test from 'ava'
import { until } from 'clustor/testing'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import { Cluster } from './cluster.js'
import { Bench } from './harness.js'

const events = [{ subject: 'a', type: 'Added' }]

test('five nodes go on without two, seven without three, and neither without one more', async (t) => {
  for (const [size, quorum] of [
    [5, 3],
    [7, 4],
  ] as const) {
    const cluster = await Cluster.start(await Bench.create(t), size)
    const client = cluster.client(t, 1)
    t.is((await cluster.untilHealthy()).quorum, quorum)

    for (let id = size; id > quorum; id -= 1) await cluster.killNode(id, 'SIGKILL')
    t.like(await client.append({ events }), { position: '0' })

    await cluster.killNode(quorum, 'SIGKILL')
    await t.throwsAsync(client.call('POST', '/v1/tenants/1/events', { events }), {
      code: 'unavailable',
    })
    await until(async () => (await cluster.status()).health === 'no-quorum')
    for (let id = 1; id < quorum; id += 1) await cluster.killNode(id, 'SIGKILL')
  }
})

test('a leader that is stopped hands over at once; a silent one is replaced after the election timeout', async (t) => {
  const settings = {
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '4s',
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '5s',
  }
  const cluster = await Cluster.start(await Bench.create(t), 3, settings)
  const { leader: first } = await cluster.untilHealthy()
  await cluster.killNode(first, 'SIGTERM')
  t.false([0, first].includes((await cluster.status()).leader))
  await cluster.startNode(first)
  const { leader } = await cluster.untilHealthy()
  const client = cluster.client(t, (leader % 3) + 1)
  await client.append({ events })

  const startMs = performance.now()
  cluster.freeze(leader)
  await until(
    async () =>
      ![0, leader].includes((await client.call<{ leader: number }>('GET', '/status')).leader),
  )

  const ms = performance.now() - startMs
  t.true(ms > 3500, `${ms} ms`)
})

test('a leader that is stopped in its first moment hands over all the same', async (t) => {
  const settings = {
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '4s',
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '5s',
  }
  const cluster = await Cluster.start(await Bench.create(t), 5, settings)
  const { leader: first } = await cluster.untilHealthy()
  const witness = cluster.client(t, (first % 5) + 1)

  const stopping = cluster.killNode(first, 'SIGTERM')
  // Asked without a pause, since the engine refuses a transfer only in the first 750 ms.
  let second = first
  while ([0, first].includes(second))
    second = (await witness.call<{ leader: number }>('GET', '/status')).leader
  await Promise.all([stopping, cluster.killNode(second, 'SIGTERM')])

  t.false([0, first, second].includes((await cluster.status()).leader))
})

test('the status of the cluster names a node whose records have another root', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench)
  const [first, third] = [cluster.client(t, 1), cluster.client(t, 3)]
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
  await cluster.killNode(3, 'SIGTERM')
  // No known fault makes a node differ, so a server at its address repeats what it said.
  let answer = earlier
  const server = createServer((_, response) =>
    response.end(JSON.stringify({ ...answer, state: 'follower' })),
  )
  await once(
    server.listen(Number(new URL(cluster.endpoints[2] ?? '').port), '127.0.0.1'),
    'listening',
  )
  t.teardown(() => server.close().closeAllConnections())
  const look = () => first.call<ClusterStatus>('GET', '/v1/cluster')
  await until(async () => (await look()).health === 'healthy')

  answer = { ...earlier, root: later.root }

  const { health, why } = await look()
  t.is(health, 'degraded')
  t.regex(why, /nodes 1 and 3 have different records/)
})
