import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { networkFetch } from '../agents/fetch.js'
import { offeredTools } from '../mcp/tools.js'
import { findEndpoint } from '../remote/a2a.js'
import type { A2aCall, A2aOutcome, McpCall, RemoteCall } from '../remote/calls.js'
import { callByFetch } from '../remote/fallback.js'
import { listTools } from '../remote/mcp.js'
import { performRemote } from '../remote/step.js'
import type { Agent } from '../state/types.js'
import { serveA2a, serveMcp } from './support/remote-servers.js'
import type { RemoteServer } from './support/remote-servers.js'

const { signal } = new AbortController()
const connection = { fetch, signal }

const perform = (call: RemoteCall, timeoutMs = 60_000): Promise<unknown> =>
  performRemote(call, {
    headersFor: (_, given) => given,
    key: 'step',
    signal,
    transport: networkFetch,
    timeoutMs,
  })

async function closing<Server extends RemoteServer>(
  t: ExecutionContext,
  started: Promise<Server>,
): Promise<Server> {
  const server = await started
  t.teardown(server.close)
  return server
}

const toolCall = (url: string, tool: string): McpCall => ({
  protocol: 'mcp',
  url,
  tool,
  arguments: {},
})

async function messageCall(url: string, content: unknown): Promise<A2aCall> {
  const endpoint = await findEndpoint(url, connection)
  if (endpoint === null) throw new Error(`${url} has no agent card`)
  return { ...endpoint, protocol: 'a2a', messageId: 'm', contextId: 'c', content }
}

for (const year of [2025, 2026] as const) {
  test(`MCP of ${year}: all pages are listed, results are kept, and sessions are closed`, async (t) => {
    const { url, calls, sessions } = await closing(t, serveMcp(year))
    const call = (tool: string): Promise<unknown> => perform(toolCall(url, tool))

    const tools = await listTools(url, connection)

    t.deepEqual(
      tools.map(({ name }) => name),
      ['greet', 'pay', 'weather', 'huge'],
    )
    t.is(await call('greet'), 'hello')
    t.like(await call('pay'), { isError: true, content: [{ text: 'charged, but no receipt' }] })
    t.like(await call('weather'), { structuredContent: { celsius: 14 } })
    t.regex(JSON.stringify(await call('gone')), /no tool gone.*"isError":true/)
    await t.throwsAsync(call('huge'), { message: /its response has more than/ })
    t.deepEqual(calls, ['greet', 'pay', 'weather', 'gone', 'huge'])
    t.is(sessions.size, 0)
  })
}

test('every try of a step sends the same idempotency keys, one for each request', async (t) => {
  const { url, requests } = await closing(t, serveMcp(2025))
  const keysOfTry = async (): Promise<unknown[]> => {
    await perform(toolCall(url, 'greet'))
    const posts = requests.splice(0).filter(({ method }) => method === 'POST')
    return posts.map(({ headers }) => headers.get('idempotency-key'))
  }

  const first = await keysOfTry()

  t.deepEqual(await keysOfTry(), first)
  t.is(new Set(first).size, first.length)
})

test('a server that has gone makes the step throw, so that it is tried again', async (t) => {
  const server = await serveA2a('1.0')
  const call = await messageCall(server.url, 'hi')
  await server.close()

  await t.throwsAsync(perform(call), { message: /^http:.*\/rpc: fetch failed/ })
  await t.throwsAsync(perform(toolCall(server.url, 'greet')), { message: /^http:.*fetch failed/ })
})

test('a server that stays silent makes the step throw at the deadline', async (t) => {
  const server = createServer(() => undefined).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  await t.throwsAsync(perform(toolCall(url, 'greet'), 200), { message: /no answer within 200 ms/ })
})

for (const version of ['1.0', '0.3'] as const) {
  test(`A2A ${version}: text, data and files arrive unchanged in both directions`, async (t) => {
    const { url, calls } = await closing(t, serveA2a(version))
    const file = { raw: 'AAEC/w==', filename: 'a.bin', mediaType: 'application/octet-stream' }
    const contents = [
      'hi',
      { total: 7 },
      [1, 2],
      { parts: [{ text: 'see' }, file] },
      { parts: [7] },
    ]

    for (const content of contents)
      t.deepEqual(await perform(await messageCall(url, content)), { content })

    t.deepEqual(calls[1], { total: 7 })
  })

  test(`A2A ${version}: only a completed task is a success`, async (t) => {
    const { url } = await closing(t, serveA2a(version))
    const send = async (content: string, more = {}): Promise<A2aOutcome> =>
      (await perform({ ...(await messageCall(url, content)), ...more })) as A2aOutcome

    for (const state of ['failed', 'rejected', 'canceled', 'auth-required'])
      t.is((await send(state.toUpperCase().replace('-', '_'))).failure?.state, state)
    const { failure } = await send('INPUT_REQUIRED')

    t.is(failure?.error, 'the remote task is in state input-required: which one?')
    t.deepEqual(await send('the red one', { taskId: failure?.task_id }), { content: 'continued' })
    t.like(await send('again', { taskId: 'unknown' }), { failure: { state: 'rejected' } })
    t.deepEqual(await send('WORKING'), { content: 'late' })
  })
}

test('a proxy on a node of an earlier release calls tools and agents over ctx.fetch', async (t) => {
  const [mcp, a2a] = [await closing(t, serveMcp(2025)), await closing(t, serveA2a('1.0'))]
  const call = (given: RemoteCall): Promise<unknown> =>
    callByFetch(async (url, options) => {
      const response = await fetch(url, options)
      const headers = Object.fromEntries(response.headers)
      return { status: response.status, headers, body: await response.text() }
    }, given)

  t.is(await call(toolCall(mcp.url, 'greet')), 'hello')
  t.like(await call(toolCall(mcp.url, 'pay')), { isError: true })
  t.deepEqual(await call(await messageCall(a2a.url, 'hi')), { content: 'hi' })
  await t.throwsAsync(call(await messageCall(a2a.url, 'FAILED')), { message: /FAILED/ })
})

test('tools whose names collide get a suffix, and the first keeps its name', (t) => {
  const agent = (name: string, ...tools: string[]): Agent =>
    ({ name, description: '', tools: tools.map((tool) => ({ name: tool })) }) as unknown as Agent

  const names = offeredTools([agent('a', 'b'), agent('a_b'), agent('a.b')]).map(({ name }) => name)

  t.regex(names.join(' '), /^a a_b a_b_\w{6} a_b_\w{6}$/)
  t.is(new Set(names).size, 4)
})
