import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { CratonClient } from '../index.js'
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
