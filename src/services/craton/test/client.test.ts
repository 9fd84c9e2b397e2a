import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { until } from 'clustor/testing'
import type { ReadOptions } from '../client/client.js'
import { CratonClient } from '../index.js'
import { blockRecords } from '../store/postings.js'
import { LocalNode } from './recovery/local-node.js'

const pasted = 'pasted\u2028text\u2029\u0085'

async function firstOf(client: CratonClient, count: number): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const { data } of client.follow()) if (found.push(data) === count) break
  return found
}

test('follow reads the line separators of an earlier release, and goes on after half an event', async (t) => {
  const eventOf = (position: number, data: string): string =>
    `data: ${JSON.stringify({ position: String(position), data })}\n\n`
  const feeds = [eventOf(0, pasted) + eventOf(1, 'cut').slice(0, 20), eventOf(1, 'whole')]
  const server = createServer((_request, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end(feeds.shift())
  })
  t.teardown(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo

  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${port}`] })

  t.deepEqual(await firstOf(client, 2), [pasted, 'whole'])
})

test('a feed escapes line separators', async (t) => {
  const { client } = await LocalNode.start(t)
  await client.append({ events: [{ subject: 'notes', type: 'Pasted', data: pasted }] })
  const { body } = await client.request('GET', '/v1/tenants/1/events', undefined, { follow: true })
  let sent = ''

  for await (const chunk of body) if ((sent += String(chunk)).includes('}\n\n')) break

  t.true(sent.includes(String.raw`pasted\u2028text\u2029\u0085`))
  t.deepEqual(await firstOf(client, 1), [pasted])
})

test('a read of several types gives the events of each, in the order of the log', async (t) => {
  const node = await LocalNode.start(t)
  const { client } = node
  const typeAt = (position: number): string =>
    position % 7 === 0 ? 'Issued' : position % 500 === 1 ? 'Paid' : 'Issued,Paid'
  const all = Array.from({ length: 2500 }, (_, position) => position)
  await client.append({ events: all.map((at) => ({ subject: `s${at % 2}`, type: typeAt(at) })) })
  await until(() => node.services.index.size >= 2 * blockRecords)
  const wanted = all.filter((position) => typeAt(position) !== 'Issued,Paid')
  const type = ['Paid', 'Issued', 'Paid', 'Unknown']
  const read = async (options: ReadOptions): Promise<number[]> =>
    (await client.read({ type, limit: 1000, ...options })).map(({ position }) => Number(position))

  t.deepEqual(await read({}), wanted)
  t.deepEqual(await read({ direction: 'backward' }), wanted.toReversed())
  t.deepEqual(await read({ after: 495, limit: 3 }), [497, 501, 504])
  t.deepEqual(await read({ stream: 's1', limit: 3 }), [1, 7, 21])
  t.deepEqual(await read({ type: 'Issued,Paid', limit: 2 }), [2, 3])
  t.deepEqual(await read({ type: [] }), [])
  await t.throwsAsync(read({ type: all.slice(0, 101).map(String) }), { code: 'limit_exceeded' })
})

test('a feed of several types is woken by each', async (t) => {
  const { client } = await LocalNode.start(t)
  const feed = client.follow({ type: ['Issued', 'Paid'] })

  for (const type of ['Issued', 'Paid', 'Issued']) {
    const next = feed.next()
    await client.append({ events: ['Other', type].map((each) => ({ subject: 's', type: each })) })
    t.is((await next).value?.type, type)
  }

  await feed.return()
})

test('a read gives each field of an event once, even if the event has one that is added', async (t) => {
  const { client } = await LocalNode.start(t)
  const data = { 10: 'a"}', 9: [1e21, -0.5, null], pasted, emoji: '🪨' }
  const event = { subject: 'a', type: 'T', data }
  await client.append({ events: [event, { ...event, cratonorigin: 'copied' }] })

  const text = await (await client.request('GET', '/v1/tenants/1/events?annotate=true')).text()

  const { events, origin } = JSON.parse(text) as { events: unknown[]; origin: string }
  t.like(
    events,
    [1, 2].map((version) => ({ ...event, version, cratonorigin: origin })),
  )
  t.is(text.match(/"cratonorigin"/g)?.length, 2)
})
