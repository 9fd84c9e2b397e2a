import { once } from 'node:events'
import { get, request } from 'node:http'
import type { ClientRequest, IncomingMessage } from 'node:http'
import test from 'ava'
import { until as eventually } from 'clustor/testing'
import { until } from '../support/commands.js'
import { startDev } from '../support/dev.js'

const { caxton, nodes, write, stop } = await startDev('--no-sample')
test.after.always(stop)
const api = nodes[1]?.api ?? ''

const counter = `export const resources = { total: { read: () => 0 } }
export default ({ content }, ctx) => {
  ctx.state.set('total', (ctx.state.get('total') ?? 0) + (content === null ? 0 : 1))
  return ctx.state.get('total')
}`
test.before(async () => caxton('agent', 'deploy', await write('counter.js', counter)))

const post = (route: string, body: object, more = {}): Promise<Response> =>
  fetch(api + route, {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      accept: 'application/json, text/event-stream',
      ...more,
    },
    body: JSON.stringify(body),
  })
const send = async (route: string, body: object): Promise<string> =>
  (await post(route, { receiver: 'counter', ...body })).text()

test('a flood of large messages is refused by name, and each that was acknowledged counts once', async (t) => {
  const content = 'x'.repeat(400_000)

  const answers = await Promise.all(
    Array.from({ length: 200 }, () => send('/v1/messages', { content })),
  )

  const taken = answers.filter((answer) => !/"code":"(ERR_BUSY|queue-full)"/.test(answer))
  t.true(taken.length > 0 && taken.every((answer) => answer.startsWith('{"message_id"')))
  await until(() => send('/v1/ask', {}), new RegExp(`"content":${taken.length},`))
})

test('a huge batch, an endless wait and a message ahead of its predecessor are refused', async (t) => {
  t.regex(
    await send('/v1/messages', { messages: Array(50_000).fill({ receiver: 'counter' }) }),
    /at most 10000/,
  )
  t.regex(await send('/v1/ask', { timeout_ms: 1e12 }), /ERR_DURATION/)
  for (const route of ['/v1/messages', '/v1/ask'])
    t.regex(await send(route, { after: 'first' }), /ERR_OUT_OF_ORDER/)
  await send('/v1/ask', { message_id: 'first' })
  t.regex(await send('/v1/ask', { after: 'first' }), /"content":\d/)
})

test('an MCP subscriber that does not read is disconnected', async (t) => {
  const call = (method: string, params: object, headers = {}) =>
    post('/mcp', { jsonrpc: '2.0', id: 1, method, params }, headers)
  const begun = await call('initialize', {
    protocolVersion: '2025-06-18',
    capabilities: {},
    clientInfo: { name: 'deaf', version: '1' },
  })
  const session = { 'mcp-session-id': begun.headers.get('mcp-session-id') ?? '' }
  await (
    await call('resources/subscribe', { uri: `counter://${'x'.repeat(900_000)}` }, session)
  ).text()
  const listen = async (): Promise<number | undefined> => {
    const stream = get(`${api}/mcp`, { headers: { ...session, accept: 'text/event-stream' } })
    t.teardown(() => stream.on('error', () => undefined).destroy())
    const [{ statusCode }] = (await once(stream, 'response')) as [IncomingMessage]
    return statusCode
  }
  // A session has one stream at a time, so a second one opens only after the first was closed.
  t.deepEqual([await listen(), await listen()], [200, 409])

  await eventually(
    async () => {
      await send('/v1/ask', {})
      return (await listen()) === 200
    },
    { timeoutMs: 30_000 },
  )
})

/** Connections are accepted in order, so an answer on a new one means that the accept queue has drained. */
async function allAccepted(): Promise<void> {
  const probe = get(`${api}/healthz`, { agent: false }, (answer) => answer.resume())
  await once(probe, 'close')
}

test('thousands of waiting questions lock out neither other nodes nor the operator', async (t) => {
  await caxton('agent', 'suspend', 'counter')
  const body = JSON.stringify({ receiver: 'counter', message_id: 'crowded', timeout_ms: 300_000 })
  const statuses: (number | undefined)[] = []
  const calls: ClientRequest[] = []
  t.teardown(() => calls.forEach((call) => call.destroy()))
  while (statuses.length === 0 && calls.length < 5_000) {
    const call = request(
      `${api}/v1/ask`,
      { method: 'POST', headers: { 'content-type': 'application/json' } },
      (answer) => statuses.push(answer.resume().statusCode),
    )
    calls.push(call.on('error', () => undefined).end(body))
    if (calls.length % 50 === 0) await allAccepted()
  }
  t.is(statuses[0], 503, 'the node is full')

  t.is((await post('/v1/peer/ping', {})).status, 200)
  t.is((await post('/v1/agents/counter/resume', {})).status, 200)

  await until(() => statuses.length === calls.length)
  t.deepEqual([...new Set(statuses)], [503, 200])
  t.regex(await send('/v1/ask', {}), /"content":\d/)
})
