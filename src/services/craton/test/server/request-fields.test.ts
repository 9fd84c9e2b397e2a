import test from 'ava'
import { warningsHeader } from 'clustor/service'
import { operations } from '../../server/api/operations.js'
import { LocalNode } from '../recovery/local-node.js'

async function saidBy(request: Promise<Response>): Promise<string> {
  const response = await request
  return `${response.headers.get(warningsHeader) ?? ''} ${await response.text()}`
}

test('every route warns of an unknown field, or refuses it', async (t) => {
  const { endpoint, client } = await LocalNode.start(t)
  await client.call('POST', '/v1/tenants', { id: 2, name: 'erased' })
  // Only a node may send this one.
  const routes = Object.keys(operations).filter((route) => !route.endsWith('/cluster/erasures'))

  for (const route of routes) {
    const [method = '', pattern = ''] = route.split(' ')
    // A route that takes no body does its work, which must not erase the tenant.
    const value = route === 'DELETE /v1/tenants/:tenant' ? '2' : '1'
    const url = endpoint + pattern.replaceAll(/:\w+|\*/g, value)
    t.regex(await saidBy(fetch(`${url}?oddity=1`, { method })), /query parameter \\"oddity/, route)
    if (method === 'GET') continue
    const said = await saidBy(fetch(url, { method, body: '{"oddity":1}' }))
    t.regex(said, /field \\"oddity|but no oddity/, route)
  }
})

test('a request with a misspelt field takes effect, and the client warns', async (t) => {
  const { client } = await LocalNode.start(t)
  const warnings: string[] = []
  const listener = ({ message }: Error): number => warnings.push(message)
  process.on('warning', listener)
  t.teardown(() => process.off('warning', listener))
  const events = [{ subject: 'a', type: 'T', correlationid: 'c' }]
  const cursor = { name: 'c', from: -1, to: 0, orign: 'x' }

  t.false('warnings' in (await client.append({ events, expect: { a: 0 } })))
  t.like(await client.append({ events, cursor }), { versions: { a: 2 } })

  await client.read()
  t.deepEqual(
    warnings.filter((message) => message.includes('orign')),
    ['the field "cursor.orign" is unknown, and was ignored; did you mean origin?'],
  )
})

test("a follower relays the leader's warning once, in the header and in the body", async (t) => {
  const nodes = await LocalNode.startCluster(t, 2)
  const events = [{ subject: 'a', type: 'T' }]
  const warnings = ['the field "cursor.orign" is unknown, and was ignored; did you mean origin?']
  await nodes[0]?.client.append({ events })

  for (const [order, { endpoint }] of nodes.entries()) {
    const cursor = { name: `c${order}`, from: -1, to: 0, orign: 'x' }
    const response = await fetch(`${endpoint}/v1/tenants/1/events`, {
      method: 'POST',
      body: JSON.stringify({ events, cursor }),
    })
    t.is(response.headers.get(warningsHeader), JSON.stringify(warnings))
    t.like(await response.json(), { versions: { a: order + 2 }, warnings })
  }
})

test('the OpenAPI document gets its warning only in the header', async (t) => {
  const { endpoint } = await LocalNode.start(t)

  const response = await fetch(`${endpoint}/openapi.json?v=2`)

  t.regex(response.headers.get(warningsHeader) ?? '', /query parameter/)
  t.deepEqual(await response.json(), await (await fetch(`${endpoint}/openapi.json`)).json())
})
