import test from 'ava'
import { Client } from 'clustor/client'
import { send } from '../../http-request.js'
import { LocalNode } from '../support/local-node.js'
import { failures, watchBundle } from '../support/logins.js'
import { startReceiver } from '../support/receiver.js'
import { eventually } from '../support/run.js'

interface Answer {
  readonly accepted?: number
  readonly code?: string
  readonly message?: string
  readonly refused?: readonly { readonly reason: string; readonly message: string }[]
  readonly duplicates?: readonly unknown[]
}

const event = (id: string, more: object = {}): object => ({
  specversion: '1.0',
  id,
  source: 'shop',
  type: 'order',
  data: { amount: 5 },
  ...more,
})

const cases: readonly {
  readonly name: string
  readonly headers?: Record<string, string>
  readonly body: string
  readonly status: number
  readonly expected: Answer
}[] = [
  {
    name: 'a CloudEvent',
    body: JSON.stringify(event('a')),
    status: 200,
    expected: { accepted: 1 },
  },
  {
    name: 'a CloudEvent on several lines',
    headers: { 'content-type': 'application/cloudevents+json' },
    body: JSON.stringify(event('b'), null, 2),
    status: 200,
    expected: { accepted: 1 },
  },
  {
    name: 'a batch',
    headers: { 'content-type': 'application/cloudevents-batch+json' },
    body: JSON.stringify([event('c'), event('d'), event('c')]),
    status: 200,
    expected: { accepted: 2 },
  },
  {
    name: 'lines of JSON, one of them none',
    headers: { 'content-type': 'application/x-ndjson' },
    body: '{"id":"e"}\r\n\n{"id":\n{"id":"f"}\n',
    status: 200,
    expected: { accepted: 2 },
  },
  {
    name: 'a CloudEvent with its attributes in headers',
    headers: {
      'ce-id': 'g',
      'ce-source': 'shop',
      'ce-type': 'order',
      'content-type': 'application/json',
    },
    body: '{"amount":5}',
    status: 200,
    expected: { accepted: 1 },
  },
  {
    name: 'an event that is known',
    body: JSON.stringify(event('a')),
    status: 200,
    expected: { accepted: 0 },
  },
  { name: 'no JSON', body: 'hello', status: 400, expected: { code: 'ERR_PAYLOAD_INVALID' } },
  { name: 'nothing', body: '', status: 400, expected: { code: 'ERR_PAYLOAD_INVALID' } },
  { name: 'an event without an id', body: '{"a":1}', status: 200, expected: { accepted: 1 } },
  {
    name: 'an event of tomorrow',
    body: JSON.stringify(event('h', { time: new Date(Date.now() + 86_400_000).toISOString() })),
    status: 200,
    expected: { accepted: 1 },
  },
  {
    name: 'more than an event may have',
    body: `"${'x'.repeat(1_100_000)}"`,
    status: 413,
    expected: { code: 'ERR_LIMIT' },
  },
]

test('events come in every form that CloudEvents has, and each refusal says why', async (t) => {
  const node = await LocalNode.start(t)
  const url = `${node.services.url}/append`

  for (const {
    name,
    headers = { 'content-type': 'application/json' },
    body,
    status,
    expected,
  } of cases) {
    const response = await fetch(url, { method: 'POST', headers, body })
    const answer = (await response.json()) as Answer
    t.is(response.status, status, `${name}: ${JSON.stringify(answer)}`)
    t.like(answer, expected, name)
  }

  const request = {
    method: 'POST',
    headers: { 'idempotency-key': 'k1' },
    body: JSON.stringify(event('i')),
  }
  await fetch(url, request)
  const again = (await (await fetch(url, request)).json()) as Answer
  t.is(again.duplicates?.length, 1, 'a request with the same key counts once')

  const { client } = node
  await client.post('/admin/freeze', '{}')
  const frozen = await fetch(url, { method: 'POST', body: JSON.stringify(event('j')) })
  t.is(frozen.status, 409)
  t.like(await frozen.json(), { refused: [{ reason: 'PERMANENT_EPOCH' }] })
  await client.post('/admin/freeze', JSON.stringify({ routes: ['http://127.0.0.1:9'] }))
  const sentOn = await fetch(url, { method: 'POST', body: '{}', redirect: 'manual' })
  t.is(sentOn.headers.get('location'), 'http://127.0.0.1:9/append')
  await client.post('/admin/thaw', '')
  const thawed = await fetch(url, { method: 'POST', body: JSON.stringify(event('j')) })
  t.like(await thawed.json(), { accepted: 1 })
})

test('a frozen partition does not redirect to its own cluster', async (t) => {
  const { services, client } = await LocalNode.start(t)
  const host = `localhost:${new URL(services.url).port}`
  const request = { method: 'POST', body: '{"id":"a"}', headers: { host } }

  for (const route of [services.url, `http://${host}`]) {
    await client.post('/admin/freeze', { routes: [route] })
    t.like(await send(`${services.url}/append`, request), { status: 409, location: null })
  }
  await client.post('/admin/freeze', { routes: [services.url, 'https://rome.example'] })
  t.like(await send(`${services.url}/append`, request), {
    status: 307,
    location: 'https://rome.example/append',
  })
})

test('a client of the log cannot write past the routes, and an odd body changes nothing', async (t) => {
  const { services, client } = await LocalNode.start(t)
  await using raw = await Client.connect({ endpoints: [services.node.status().clientListen] })

  await t.throwsAsync(raw.propose('p0', Buffer.from('junk')), { message: /POST \/append/ })
  for (const body of ['null', '5', '{"partiton":"p0"}', '{"routes":["madrid"]}']) {
    await t.throwsAsync(client.post('/admin/freeze', body), { code: 'ERR_PAYLOAD_INVALID' })
  }
  t.like(await client.append(failures(1)), { accepted: 4 })
})

test('a storm of alerts reaches its sink in order, and not again after a restart', async (t) => {
  const receiver = await startReceiver()
  t.teardown(() => receiver.close())
  const node = await LocalNode.start(t)
  await node.client.define(watchBundle({ least: 1, url: receiver.url }))
  const users = Array.from({ length: 900 }, (_, number) => `u${number}`)

  t.like(await node.client.append(failures(1, users)), { fired: 900 })
  await eventually(async () => (await node.client.state()).partitions[0]?.backlog === 0)
  await node.close()
  await node.open()
  await node.client.append(failures(1, ['last']))
  await eventually(() => receiver.events.length > 900)

  t.deepEqual(
    receiver.events.map(({ data }) => data['user']),
    [...users, 'last'],
  )
})
