import { randomUUID } from 'node:crypto'
import { AgentCard, SendMessageRequest, TaskState } from '@a2a-js/sdk'
import {
  ClientFactory,
  DefaultAgentCardResolver,
  JsonRpcTransportFactory,
} from '@a2a-js/sdk/client'
import test from 'ava'
import { CaxtonClient } from '../../index.js'
import { startDev } from '../support/dev.js'
import { serveA2a, serveMcp } from '../support/remote-servers.js'

const { caxton, nodes, write, stop } = await startDev('--no-sample')
const api = nodes[0]?.api ?? ''
test.after.always(stop)

test.before(async () => {
  const source = `export default ({ content }) => {
    if (content === 'boom') throw new Error('it went boom')
    return { got: content }
  }`
  await caxton('agent', 'deploy', await write('echo.js', source))
})

async function post(route: string, body: object, headers = {}): Promise<unknown> {
  const options = { headers: { 'content-type': 'application/json', ...headers }, method: 'POST' }
  return (await fetch(api + route, { ...options, body: JSON.stringify(body) })).json()
}

const ask = (receiver: string, content: unknown, conversation_id?: string): Promise<unknown> =>
  post('/v1/ask', { receiver, content, conversation_id })

test('the client sends, asks and streams by key, past a node that is gone', async (t) => {
  const source = `export default ({ content }, ctx) => {
    ctx.state.set('text', (ctx.state.get('text') ?? '') + content)
    ctx.write(ctx.state.get('text'))
    return [ctx.key, ctx.state.get('text')]
  }`
  await caxton('agent', 'deploy', await write('notes.js', source))
  const gone = await serveA2a('1.0')
  await gone.close()
  const client = new CaxtonClient({ servers: [gone.url, api] })
  const events = []

  for (const messageId of ['a', 'a']) await client.send('notes', 'a', { key: 'k', messageId })
  for await (const event of client.stream('notes', 'b', { key: 'k' })) events.push(event)

  t.deepEqual(events.at(-1), { type: 'reply', content: ['k', 'ab'] })
  t.deepEqual(await client.ask('notes', 'c', { key: 'other' }), ['other', 'c'])
  await t.throwsAsync(client.ask('echo', 'boom'), { code: 'ERR_AGENT_FAILED' })
  await t.throwsAsync(client.send('nobody', 1), { code: 'agent-not-found' })
})

test('an MCP proxy passes a failed call on once, with its credentials, and stays healthy', async (t) => {
  const { url, calls, sessions, requests, close } = await serveMcp(2025)
  t.teardown(close)
  await caxton('agent', 'deploy', url, '--name', 'shop', '--header', 'authorization: Bearer dummy')

  for (let count = 0; count < 6; count += 1)
    t.like(await ask('shop', { tool: 'pay' }), { content: { isError: true } })

  t.like(await ask('shop', { tool: 'greet' }), { content: 'hello' })
  t.deepEqual(calls, [...Array<string>(6).fill('pay'), 'greet'])
  t.is(sessions.size, 0)
  t.true(requests.every(({ headers }) => headers.get('authorization') === 'Bearer dummy'))
})

test('an agent cannot use the clients of its node to reach a host that it was not granted', async (t) => {
  const { url, requests, close } = await serveMcp(2025)
  t.teardown(close)
  const source = `export default ({ content: url }) => new Promise((resolve) => {
    const call = { op: 'remote', protocol: 'mcp', url, tool: 'greet', arguments: {} }
    globalThis[Symbol.for('caxton')].call(call, { resolve, reject: (error) => resolve(error.message) })
  })`
  await caxton('agent', 'deploy', await write('stranger.js', source))

  t.regex(JSON.stringify(await ask('stranger', url)), /stranger may not reach/)
  t.deepEqual(requests, [])
})

for (const version of ['1.0', '0.3'] as const) {
  test(`an A2A ${version} proxy reports failures, and continues a task in its conversation`, async (t) => {
    const { url, calls, close } = await serveA2a(version)
    t.teardown(close)
    const name = `far-${version}`
    await caxton('agent', 'deploy', url, '--name', name)

    t.like(await ask(name, { total: 7 }), { performative: 'inform', content: { total: 7 } })
    t.like(await ask(name, 'FAILED'), { performative: 'failure', content: { state: 'failed' } })
    t.like(await ask(name, 'INPUT_REQUIRED', name), { performative: 'failure' })
    t.like(await ask(name, 'the red one', name), { content: 'continued' })
    t.like(await ask(name, 'another', name), { content: 'another' })
    t.is(calls.length, 5)
  })

  test(`an A2A ${version} client gets data parts and failed tasks`, async (t) => {
    const legacyCompat = { enabled: true }
    const response = await fetch(`${api}/a2a/echo/.well-known/agent-card.json`)
    const { supportedInterfaces, ...legacy } = (await response.json()) as Record<string, unknown>
    const card =
      version === '1.0'
        ? AgentCard.fromJSON({ supportedInterfaces })
        : new DefaultAgentCardResolver({ legacyCompat }).normalizeAgentCard(legacy)
    // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- The SDK declares its options as classes, but does not export them all.
    const transports = [new JsonRpcTransportFactory({ legacyCompat })]
    const client = await new ClientFactory({ transports }).createFromAgentCard(card)
    const send = (part: object): Promise<unknown> => {
      const message = { messageId: randomUUID(), role: 'ROLE_USER', parts: [part] }
      return client.sendMessage(SendMessageRequest.fromJSON({ message }))
    }

    t.is(client.protocolVersion, version)
    t.like(await send({ data: { amount: 7 } }), {
      parts: [{ content: { $case: 'data', value: { got: { amount: 7 } } } }],
    })
    t.like(await send({ text: 'hi' }), { parts: [{ content: { value: '{"got":"hi"}' } }] })
    const failed = await send({ text: 'boom' })
    t.like(failed, { status: { state: TaskState.TASK_STATE_FAILED } })
    t.regex(JSON.stringify(failed), /it went boom/)
  })
}

test('what the A2A server does not support is a JSON-RPC error', async (t) => {
  const call = (method: string, message: object, headers = {}): Promise<unknown> =>
    post('/a2a/echo', { jsonrpc: '2.0', id: 7, method, params: { message } }, headers)
  const current = { messageId: 'a', role: 'ROLE_USER', parts: [{ text: 'hi' }] }
  const legacy = { messageId: 'b', role: 'user', parts: [{ kind: 'text', text: 'hi' }] }

  t.like(await call('SendStreamingMessage', current), { id: 7, error: { code: -32004 } })
  t.like(await call('message/stream', legacy), { id: 7, error: { code: -32004 } })
  t.like(await call('Dance', current), { error: { code: -32601 } })
  t.like(await call('SendMessage', current, { 'a2a-version': '9.0' }), { error: { code: -32009 } })
  t.like(await call('message/send', legacy), { result: { kind: 'message' } })
})
