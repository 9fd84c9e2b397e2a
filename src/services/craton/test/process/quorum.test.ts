import test from 'ava'
import { Cluster } from './cluster.js'
import { Bench, until } from './harness.js'

const events = [{ subject: 'a', type: 'Added' }]

test('five nodes go on without two, seven without three, and neither without one more [17]', async (t) => {
  for (const [size, quorum] of [
    [5, 3],
    [7, 4],
  ] as const) {
    const cluster = await Cluster.start(await Bench.create(t), size)
    const client = cluster.client(t, 1)
    t.is((await cluster.untilHealthy()).quorum, quorum)

    for (let id = size; id > quorum; id -= 1) await cluster.stop(id, 'SIGKILL')
    t.like(await client.append({ events }), { position: '0' })

    await cluster.stop(quorum, 'SIGKILL')
    await t.throwsAsync(client.call('POST', '/v1/tenants/1/events', { events }), {
      code: 'unavailable',
    })
    await until('no quorum', async () => (await cluster.status()).health === 'no-quorum')
    for (let id = 1; id < quorum; id += 1) await cluster.stop(id, 'SIGKILL')
  }
})

test('a leader that is stopped hands over at once; a silent one is replaced after the election timeout [27 28]', async (t) => {
  const settings = {
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '4s',
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '5s',
  }
  const cluster = await Cluster.start(await Bench.create(t), 3, settings)
  const { leader: first } = await cluster.untilHealthy()
  await cluster.stop(first, 'SIGTERM')
  t.false([0, first].includes((await cluster.status()).leader))
  await cluster.startNode(first)
  const { leader } = await cluster.untilHealthy()
  const client = cluster.client(t, (leader % 3) + 1)
  await client.append({ events })

  const startMs = performance.now()
  cluster.freeze(leader)
  await until(
    'another leader',
    async () =>
      ![0, leader].includes((await client.call<{ leader: number }>('GET', '/status')).leader),
  )

  const ms = performance.now() - startMs
  // A split vote costs another timeout.
  t.true(ms > 3500 && ms < 16_000, `${ms} ms`)
})
