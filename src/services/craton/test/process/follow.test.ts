import test from 'ava'
import { CratonClient } from '../../index.js'
import { Cluster, nodeIds, quickElections } from './cluster.js'
import { Bench } from './harness.js'

const stream = 'orders'

test('a client follows a stream live, in order and each event once, while every node is stopped or killed in turn', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench, 3, quickElections)
  const writer = new CratonClient({ endpoints: cluster.endpoints })
  const reader = new CratonClient({ endpoints: cluster.endpoints })
  t.teardown(() => {
    writer.close()
    reader.close()
  })
  const written: string[] = []
  const write = async (count: number): Promise<void> => {
    for (const end = written.length + count; written.length < end;) {
      const id = `order-${written.length}`
      await writer.append({
        events: [
          { subject: stream, type: 'Ordered', id },
          { subject: 'others', type: 'Noted' },
        ],
      })
      written.push(id)
    }
  }

  const feed = reader.follow({ stream })
  const first = feed.next()
  await write(1)
  const { done, value } = await first
  const seen = done === true ? [] : [value.id]
  const following = (async () => {
    for await (const { id, type } of feed) {
      if (type === 'Closed') return
      seen.push(id)
    }
  })()
  for (const id of nodeIds) {
    await write(20)
    await cluster.killNode(id, id === 1 ? 'SIGTERM' : 'SIGKILL')
    await write(20)
    await cluster.startNode(id)
  }
  await writer.append({ events: [{ subject: stream, type: 'Closed' }] })
  await following
  t.deepEqual(seen, written)
})

test('a feed leaves a frozen node, and a node without a leader ends its feeds', async (t) => {
  t.timeout(300_000)
  const cluster = await Cluster.start(await Bench.create(t), 3, quickElections)
  const reader = new CratonClient({ endpoints: cluster.endpoints })
  const writer = new CratonClient({ endpoints: cluster.endpoints.slice(1), retryMs: 120_000 })
  t.teardown(() => {
    writer.close()
    reader.close()
  })
  await writer.append({ events: [{ subject: stream, type: 'Before' }] })
  await cluster.untilHealthy()
  const feed = reader.follow({ stream })
  await feed.next()

  cluster.freeze(1)
  await writer.append({ events: [{ subject: stream, type: 'After' }] })

  t.like(await feed.next(), { value: { type: 'After' } })
  await feed.return()
  const path = '/v1/tenants/1/events?consistency=local'
  const lonely = await cluster.client(t, 2).request('GET', path, undefined, { follow: true })
  for (const id of [1, 3]) await cluster.killNode(id, 'SIGKILL')
  t.regex(await lonely.text(), /event: unavailable\ndata:.*has no leader/)
})
