import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import test from 'ava'
import { readApp } from '../cli/app-files.js'
import { CaxtonClient, startHarness } from '../index.js'
import { until } from './support/commands.js'
import { OneNode } from './support/one-node.js'
import { serveA2a, serveMcp } from './support/remote-servers.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const counting = `ctx.state.set('count', (ctx.state.get('count') ?? 0) + 1); return ctx.key + ' ' + ctx.state.get('count')`

test.serial(
  'an MCP session is a key of an agent with sessionKeys, and the URL can name one',
  async (t) => {
    await node.deploy('own', counting, undefined, { sessionKeys: true })
    await node.deploy('shared', counting)
    const connect = async (
      query: string,
      mode: 'legacy' | 'auto',
    ): Promise<(name: string) => Promise<string>> => {
      const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode } })
      await client.connect(
        new StreamableHTTPClientTransport(new URL(`http://${node.host.listening}/mcp${query}`)),
      )
      t.teardown(() => client.close())
      return async (name) =>
        JSON.stringify(await client.callTool({ name, arguments: { message: 'hi' } }))
    }
    const [one, other, named] = [
      await connect('', 'legacy'),
      await connect('', 'legacy'),
      await connect('?key=ada', 'auto'),
    ]

    for (const name of ['own', 'shared']) await one(name)

    t.regex(await one('own'), /"[\da-f-]{36} 2"/)
    t.regex(await other('own'), /"[\da-f-]{36} 1"/)
    t.regex(await other('shared'), /"undefined 2"/)
    t.regex(await named('shared'), /"ada 1"/)
  },
)

test.serial('an MCP resource is found under its percent-encoded URI', async (t) => {
  const source = `export default () => null
    export const resources = {
      'café/{title}': { read: ({ title }) => title, complete: { title: () => ['thé'] } },
      'a b': { read: () => 'space' },
      'a%20b': { read: () => 'exact' },
      'a%20b/100%': { read: () => 'literal' },
    }`
  const code = Buffer.from(source).toString('base64')
  await node.http('/v1/agents', { agents: [{ name: 'menu', code }] })
  const client = new Client({ name: 'test', version: '1' })
  await client.connect(
    new StreamableHTTPClientTransport(new URL(`http://${node.host.listening}/mcp`)),
  )
  t.teardown(() => client.close())

  for (const [uri, text] of [
    ['menu://café/thé', 'thé'],
    ['menu://caf%C3%A9/th%C3%A9', 'thé'],
    ['menu://caf%c3%a9/a%2Fb', 'a/b'],
    ['menu://a%20b/100%25', 'literal'],
    ['menu://a%20b', 'exact'],
    ['menu://%61%20b', 'space'],
  ] as const) {
    t.like(await client.readResource({ uri }), { contents: [{ uri, text }] })
  }
  const ref = { type: 'ref/resource', uri: 'menu://caf%C3%A9/{title}' } as const
  t.like(await client.complete({ ref, argument: { name: 'title', value: '' } }), {
    completion: { values: ['thé'] },
  })
})

test.serial(
  'each key of an MCP proxy keeps one session, and renews one that the server has forgotten',
  async (t) => {
    const { url, calls, sessions, requests, close } = await serveMcp(2025)
    t.teardown(close)
    await node.http('/v1/agents', { agents: await readApp(url, { name: 'maps' }) })
    const greet = (receiver: string): Promise<unknown> => node.ask(receiver, { tool: 'greet' })

    for (const receiver of ['maps/ada', 'maps/bob', 'maps/ada', 'maps'])
      t.is(await greet(receiver), 'hello')
    t.is(sessions.size, 2)
    t.like(await node.ask('maps/ada', { tool: 'pay' }), { isError: true })
    sessions.clear()
    requests.length = 0

    t.is(await greet('maps/ada'), 'hello')
    t.deepEqual([sessions.size, calls.length], [1, 6])
    const keys = requests.flatMap(({ headers }) => headers.get('idempotency-key') ?? [])
    t.is(keys.at(-1), keys[0])
  },
)

for (const version of ['1.0', '0.3'] as const) {
  test.serial(
    `an A2A ${version} proxy that is killed while it waits follows the same task`,
    async (t) => {
      const { url, calls, close } = await serveA2a(version)
      let polls = 0
      const harness = await startHarness({
        timeoutMs: 120_000,
        fetch: async (request) => {
          const body = await request.text()
          if (/GetTask|tasks\/get/.test(body) && polls++ === 0) await harness.restart()
          return fetch(request.url, { method: request.method, headers: request.headers, body })
        },
      })
      t.teardown(() => harness.close().then(close))
      await harness.deploy(url, { name: 'far' })

      t.is(await harness.ask('far', 'WORKING'), 'late')
      t.deepEqual([calls, polls], [['WORKING'], 2])
    },
  )
}

test.serial('a streamed turn that runs again reads its response in the same pieces', async (t) => {
  const model = createServer()
  await once(model.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${(model.address() as AddressInfo).port}`
  const client = new CaxtonClient({ servers: [`http://${node.host.listening}`] })
  t.teardown(() => model.close().closeAllConnections())
  await node.deploy(
    'reader',
    `const pieces = []
     for await (const text of (await fetch('${origin}')).body.pipeThrough(new TextDecoderStream())) {
       pieces.push(text); ctx.write(text)
     }
     await ctx.signal(pieces.join('|') + ' ' + ctx.now)
     return pieces`,
    undefined,
    { hosts: [origin] },
  )
  const events = client.stream('reader', null, { timeoutMs: 240_000 })
  const first = events.next()
  const [, response] = (await once(model, 'request')) as [unknown, ServerResponse]

  response.write('one')
  t.like(await first, { value: { text: 'one' } })
  response.end('two')
  await until(() => node.http('/v1/invocations/reader'), /"status":"waiting"/)
  const [waitsFor = ''] = (await node.http('/v1/invocations/reader')).waits_for as string[]
  await client.signal('reader', waitsFor.slice('signal '.length))

  const rest: unknown[] = []
  for await (const event of events) rest.push(event)
  t.deepEqual(rest, [
    { type: 'delta', text: 'two' },
    { type: 'reply', content: ['one', 'two'] },
  ])
})

test.serial('a long id is kept as a string, and hidden data is refused', async (t) => {
  await node.deploy(
    'values',
    `class Money { #cents = 700; get cents() { return this.#cents } }
     class Price extends Money { currency = 'EUR' }
     class Point { x = 1; #twice() { return 2 } get double() { return this.x * this.#twice() } }
     const given = [new Money(), new Price(), /(?<id>\\d+)/.exec('a7'), Object.create({ inherited: 1 }),
       new Point(), Object.assign(new Money(), { toJSON: () => 700 }), [1, , 3], Object.create(null)]
     return [content, ...given.map((value) => {
       try { ctx.state.set('v', { value }); return JSON.stringify(ctx.state.get('v').value) } catch ({ message }) { return message.split(' (at')[0] }
     })]`,
  )

  const response = await fetch(`http://${node.host.listening}/v1/ask`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"receiver":"values","content":{"id":1234567890123456789,"n":7}}',
  })

  t.deepEqual(((await response.json()) as { content: unknown }).content, [
    { id: '1234567890123456789', n: 7 },
    'an object with private fields',
    'an object with private fields',
    'an array with the property groups',
    'an object with the inherited property inherited',
    '{"x":1}',
    '700',
    '[1,null,3]',
    '{}',
  ])
})

async function mcpClient(
  mode: 'legacy' | 'auto',
  place = `${node.host.listening}/mcp`,
): Promise<Client> {
  const client = new Client(
    { name: 'test', version: '1' },
    { versionNegotiation: { mode }, capabilities: { elicitation: {} } },
  )
  await client.connect(new StreamableHTTPClientTransport(new URL(`http://${place}`)))
  return client
}

test.serial('with sessionKeys, MCP calls without a session share no state', async (t) => {
  await node.deploy('private', counting, undefined, { sessionKeys: true })

  for (const client of [await mcpClient('auto'), await mcpClient('auto')]) {
    t.teardown(() => client.close())
    const result = await client.callTool({ name: 'private', arguments: { message: 'hi' } })
    t.regex(JSON.stringify(result), /"[\da-f-]{36} 1"/)
  }
})

for (const [year, mode] of [
  [2025, 'legacy'],
  [2026, 'auto'],
] as const) {
  test.serial(
    `an MCP client of ${year} cancels the invocation of an agent that opts in`,
    async (t) => {
      const name = `undone${year}`
      const seen = await node.deploy(
        name,
        `await ctx.signal('go').catch(({ name }) => post('/undo', name))`,
        undefined,
        { cancelWithCaller: true },
      )
      const [client, abort] = [await mcpClient(mode), new AbortController()]
      t.teardown(() => client.close())
      const call = client.callTool({ name, arguments: { message: 'hi' } }, { signal: abort.signal })
      await node.untilStatus(name, 'waiting')

      abort.abort()

      await t.throwsAsync(call, { any: true })
      await until(() => seen.length === 1)
      t.is(seen[0]?.body, 'CancelledError')
    },
  )

  test.serial(`a turn goes on after its MCP client of ${year} has stopped waiting`, async (t) => {
    const name = `finished${year}`
    const seen = await node.deploy(
      name,
      `await ctx.signal('go'); ctx.log('paid'); await ctx.sleep(200); await post('/ship')`,
    )
    const [client, abort] = [await mcpClient(mode), new AbortController()]
    t.teardown(() => client.close())
    const call = client.callTool({ name, arguments: { message: 'hi' } }, { signal: abort.signal })
    await node.untilStatus(name, 'waiting')
    const id = String((await node.invocation(name)).id)

    abort.abort()
    await t.throwsAsync(call, { any: true })
    await node.http('/v1/invocations/signal', { id, name: 'go' })

    t.is(await node.statusAtEnd(id), 'completed')
    t.like(seen, [{ path: '/ship' }])
  })

  test.serial(`a cancelled proxy cancels its call at an MCP server of ${year}`, async (t) => {
    const { url, calls, close } = await serveMcp(year)
    t.teardown(close)
    const id = `tools${year}/ada@1`
    await node.http('/v1/agents', { agents: await readApp(url, { name: `tools${year}` }) })
    await node.ask(`tools${year}/ada`, { tool: 'greet' })
    await node.send(id, { tool: 'greet', arguments: { hangs: true } })
    await until(() => calls.length === 2)

    await node.http('/v1/invocations/cancel', { id })

    await node.untilStatus(id, 'cancelled')
    await until(() => calls.length === 3)
    t.is(calls[2], 'aborted')
  })
}

test.serial('an MCP call that is cancelled during an elicitation compensates', async (t) => {
  const seen = await node.deploy(
    'asking',
    `const ask = (text) => ctx.elicit(text, { type: 'object', properties: {} })
     await ask('sure?').catch(({ name }) => ask('why not?').catch(() => post('/undo', name)))`,
    undefined,
    { cancelWithCaller: true },
  )
  const [client, abort] = [await mcpClient('legacy'), new AbortController()]
  t.teardown(() => client.close())
  client.setRequestHandler('elicitation/create', () => new Promise(() => abort.abort()))

  await t.throwsAsync(
    client.callTool({ name: 'asking', arguments: { message: 'hi' } }, { signal: abort.signal }),
    { any: true },
  )

  await until(async () => (await node.invocation('asking')).http === 404)
  t.like(seen, [{ body: 'CancelledError' }])
})

test.serial('a DELETE with a JSON content type and no body ends an MCP session', async (t) => {
  const client = await mcpClient('legacy')
  t.teardown(() => client.close())
  const headers = {
    'mcp-session-id': String(client.transport?.sessionId),
    'content-type': 'application/json',
  }
  const end = async (): Promise<number> =>
    (await fetch(`http://${node.host.listening}/mcp`, { method: 'DELETE', headers })).status

  t.deepEqual([await end(), await end()], [200, 404])
})

test.serial('an empty key in the MCP URL is refused', async (t) => {
  await node.deploy('unkeyed', counting)
  const client = await mcpClient('auto', `${node.host.listening}/mcp?key=`)
  t.teardown(() => client.close())

  const result = await client.callTool({ name: 'unkeyed', arguments: { message: 'hi' } })

  t.regex(JSON.stringify(result), /the key in the URL is empty/)
})

test.serial('a node that stops tells a waiting MCP client the id of its invocation', async (t) => {
  const stopping = new OneNode()
  await stopping.open()
  t.teardown(() => stopping.close())
  await stopping.deploy('slow', `return ctx.signal('go')`)
  const client = await mcpClient('auto', `${stopping.host.listening}/mcp`)
  t.teardown(() => client.close())
  const call = client.callTool({ name: 'slow', arguments: { message: 'hi' } })
  await stopping.untilStatus('slow', 'waiting')
  const { id } = await stopping.invocation('slow')

  await stopping.host.close()

  t.regex(JSON.stringify(await call), new RegExp(`do not repeat it.* ${String(id)}`))
})

test.serial(
  'an MCP client gets each progress once, also from a turn that runs again',
  async (t) => {
    const script = `for (const step of [1, 2, 3]) { ctx.progress(step, 3); await ctx.signal('go' + step) }`
    await node.deploy('job', script)
    const client = new Client({ name: 'test', version: '1' })
    await client.connect(
      new StreamableHTTPClientTransport(new URL(`http://${node.host.listening}/mcp`)),
    )
    t.teardown(() => client.close())
    const steps: number[] = []

    const called = client.callTool(
      { name: 'job', arguments: { message: 'hi' } },
      { onprogress: ({ progress }) => steps.push(progress) },
    )
    for (const step of [1, 2, 3]) {
      await until(() => steps.includes(step))
      await node.untilStatus('job', 'waiting')
      // A deployment makes the turn run again.
      await node.deploy('job', script)
      await node.http('/v1/invocations/signal', { id: 'job', name: `go${step}` })
    }
    await called

    t.deepEqual(steps, [1, 2, 3])
  },
)

test.serial(
  'a stream and the trace escape line separators, and lose no turn to them',
  async (t) => {
    const text = 'pasted\u2028text'
    await node.deploy('talk', `ctx.write(content); return content`)
    const question = { receiver: 'talk', content: text, conversation_id: text, stream: true }

    const response = await fetch(`http://${node.host.listening}/v1/ask`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(question),
    })

    t.regex(await response.text(), /^\{"delta":"pasted\\u2028text"\}\n\{"reply":.*\}\n$/)
    const kinds = []
    for await (const { kind } of node.host.trace.read({ text: JSON.stringify(text) }))
      kinds.push(kind)
    t.deepEqual(kinds, ['turn', 'answered'])
  },
)

test.serial('a repeated message is answered with the conversation of the first', async (t) => {
  await node.deploy('inbox', '')
  const send = async (id: string, conversation?: string): Promise<unknown> => {
    const sent = { receiver: 'inbox', message_id: id, conversation_id: conversation }
    return (await node.http('/v1/messages', sent)).conversation_id
  }

  t.is(await send('unnamed'), await send('unnamed'))
  t.deepEqual(
    [await send('named', 'first'), await send('named'), await send('named', 'other')],
    ['first', 'first', 'first'],
  )
})
