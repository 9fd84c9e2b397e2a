import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import type { ClientOptions } from '@modelcontextprotocol/client'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { inPackage, run, until } from '../support/commands.js'
import { startDev } from '../support/dev.js'

const { caxton, nodes, stop } = await startDev()
test.after.always(stop)
let api = ''

test.before(async () => {
  for (const name of ['json', 'test'])
    await caxton('agent', 'deploy', inPackage('test/fixtures/conformance-agent.js'), '--name', name)
  await caxton('ask', 'test', 'hello')
  // Clients come to another node than the one that runs the agent.
  const { node } = (await (await fetch(`${nodes[0]?.api}/v1/agents/test`)).json()) as {
    node: string
  }
  api = nodes.find(({ name }) => name !== node)?.api ?? ''
})

async function connect(t: ExecutionContext, options: ClientOptions = {}): Promise<Client> {
  const client = new Client({ name: 'test', version: '1' }, options)
  await client.connect(new StreamableHTTPClientTransport(new URL(`${api}/mcp`)))
  t.teardown(() => client.close())
  return client
}

const call = async (
  client: Client,
  name: string,
  given: Record<string, unknown>,
): Promise<string> => JSON.stringify(await client.callTool({ name, arguments: given }))

test('all official conformance scenarios for servers pass', async (t) => {
  const printed = await run([
    ...(await installScenarios()),
    'server',
    '--url',
    `${api}/mcp`,
    '--suite',
    'all',
  ])

  t.log(printed.slice(printed.indexOf('SUMMARY')))
  t.is(printed.match(/^✓ /gm)?.length, 32)
  t.regex(printed, /Total: \d+ passed, 0 failed/)
})

test('an agent asks the model of a client of 2026 in the middle of its turn', async (t) => {
  const client = await connect(t, {
    capabilities: { sampling: {} },
    versionNegotiation: { mode: { pin: '2026-07-28' } },
  })
  client.setRequestHandler('sampling/createMessage', ({ params }) => ({
    model: 'mirror',
    role: 'assistant',
    content: { type: 'text', text: `heard ${JSON.stringify(params.messages)}` },
  }))

  t.regex(await call(client, 'test_sampling', { prompt: 'a riddle' }), /heard .*a riddle/)
  t.regex(
    await call(await connect(t), 'test_sampling', { prompt: 'a riddle' }),
    /does not offer sampling/,
  )
})

test('a subscriber hears that the state behind a resource has changed', async (t) => {
  const client = await connect(t)
  const uri = 'test://watched-resource'
  const updated: string[] = []
  client.setNotificationHandler('notifications/resources/updated', ({ params }) => {
    updated.push(params.uri)
  })
  await client.subscribeResource({ uri })

  await caxton('send', 'test', 'news')

  await until(() => updated.includes(uri))
  t.like(await client.readResource({ uri }), { contents: [{ text: 'news' }] })
  await t.throwsAsync(client.readResource({ uri: 'test://nothing' }), { message: /not found/i })
})

test('arguments are checked, and a schema that takes for ever ends only the check', async (t) => {
  const client = await connect(t)

  t.regex(await call(client, 'json_schema_2020_12_tool', { name: 7 }), /not valid.*"isError":true/)
  t.regex(
    await call(client, 'json_schema_2020_12_tool', { name: `${'a'.repeat(50)}b` }),
    /computed for more/,
  )
  t.regex(await call(client, 'json_schema_2020_12_tool', { name: 'aa' }), /taken/)
})

test('an A2A agent and an MCP server elsewhere become agents by their URLs', async (t) => {
  await caxton('agent', 'deploy', `${api}/a2a/desk`, '--name', 'far-desk')
  await caxton('agent', 'deploy', `${api}/mcp`, '--name', 'far')

  t.regex(await caxton('ask', 'far-desk', 'what is broken?'), /no log yet/)
  t.regex(
    await caxton('ask', 'far', '{"tool":"desk_resolve_incident","arguments":{"id":2}}'),
    /no open incident 2/,
  )
})

/** The scenarios stay in the cache between runs. @returns their command. */
async function installScenarios(): Promise<string[]> {
  const version = '0.1.16'
  const folder = path.join(
    process.env.XDG_CACHE_HOME ?? path.join(homedir(), '.cache'),
    'clustor',
    `mcp-conformance-${version}`,
  )
  const program = path.join(folder, 'node_modules/@modelcontextprotocol/conformance/dist/index.js')
  if (!existsSync(program)) {
    await run([
      'npm',
      'install',
      '--prefix',
      folder,
      '--ignore-scripts',
      '--no-audit',
      `@modelcontextprotocol/conformance@${version}`,
    ])
  }
  return [process.execPath, program]
}
