import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import test from 'ava'
import { checkAgent } from '../agents/deploy.js'
import type { GivenAgent } from '../agents/deploy.js'
import { bundle } from '../cli/bundle.js'
import { OneNode } from './support/one-node.js'

const node = new OneNode()
const client = new Client({ name: 'test', version: '1' })
let warnings: string[]

async function agentWith(tools: string): Promise<GivenAgent> {
  const contents = `import * as z from 'zod'
    import * as old from 'zod/v3'
    const run = (given) => given
    const fields = { amount: z.coerce.number().refine((amount) => amount !== 13, 'is unlucky'), currency: z.string().default('EUR') }
    const tree = z.object({ get children() { return z.array(tree) } })
    export default () => 'default'
    export const tools = { ${tools} }`
  return {
    name: 'a',
    code: await bundle('a', { stdin: { contents, resolveDir: import.meta.dirname } }),
  }
}

const pay = `pay: { title: 'Pay', inputSchema: z.object(fields), outputSchema: z.object({ currency: z.string() }),
  annotations: { destructiveHint: true }, validateInput: true, run }`
const lax = `lax: { title: 'Lax', inputSchema: z.object(fields), run }`

test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
  const agent = await agentWith(`${pay}, ${lax},
    shape: { inputSchema: { ...fields, tree: tree.optional(), day: z.coerce.date().optional() }, validateInput: true, run },
    json: { inputSchema: z.toJSONSchema(z.object({ amount: z.number() })), run },
    old: { inputSchema: old.object({ amount: old.number() }), validateInput: true, run },
    text: { outputSchema: { amount: z.number() }, run: (given) => JSON.stringify(given) },
    parts: { outputSchema: { amount: z.number() }, run: (given) => ({ content: [{ type: 'text', text: JSON.stringify(given) }] }) },
    missing: { outputSchema: { amount: z.number() }, run: () => 'no such item' },
    mixed: { inputSchema: { type: 'object', properties: { amount: z.number() } }, validateInput: true, run },
    odd: { execute: run, title: 5, annotations: { readOnlyHint: 'yes' }, outputSchema: { type: 'object', $ref: '#/nowhere' } }`)
  warnings = (await node.http('/v1/agents', { agents: [agent] })).warnings as string[]
  await client.connect(
    new StreamableHTTPClientTransport(new URL(`http://${node.host.listening}/mcp`)),
  )
})
test.after.always(async () => {
  await client.close()
  await node.close()
})

const listed = async (name: string): Promise<object | undefined> =>
  (await client.listTools()).tools.find((tool) => tool.name === `a_${name}`)
const call = (name: string, amount: unknown): Promise<object> =>
  client.callTool({ name: `a_${name}`, arguments: { amount } })

test('zod schemas are published as JSON Schema, with the title and the annotations', async (t) => {
  const inputSchema = { properties: { amount: { type: 'number' } }, required: ['amount'] }

  for (const name of ['pay', 'lax', 'shape']) t.like(await listed(name), { inputSchema })
  t.like(await listed('pay'), {
    title: 'Pay',
    annotations: { destructiveHint: true },
    outputSchema: { required: ['currency'] },
  })
  t.regex(JSON.stringify(await listed('shape')), /"\$ref":"#\/properties\/tree/)
})

test('validateInput passes the parsed arguments to the handler, and refuses wrong ones of any caller', async (t) => {
  const parsed = { amount: 5, currency: 'EUR' }
  await client.listTools()

  t.like(await call('pay', '5'), { isError: false, structuredContent: parsed })
  t.deepEqual(await node.ask('a', { tool: 'shape', arguments: { amount: 5 } }), parsed)
  for (const tool of ['pay', 'shape']) {
    const refusal = {
      isError: true,
      content: [{ text: 'the arguments are not valid: amount: is unlucky' }],
    }
    t.like(await call(tool, 13), refusal)
    t.like(await node.ask('a', { tool, arguments: { amount: 13 } }), refusal)
  }
  t.like(await call('old', 'lots'), { isError: true })
  t.is(await node.ask('a'), 'default')
})

test('without validateInput, only a JSON Schema is enforced', async (t) => {
  t.like(await call('lax', 'lots'), { isError: false })
  t.like(await call('json', 'lots'), { isError: true })
})

test('a tool with an output schema may return its object as JSON text', async (t) => {
  await client.listTools()

  for (const tool of ['text', 'parts'])
    t.like(await call(tool, 5), { isError: false, structuredContent: { amount: 5 } })
})

test('a tool with an output schema may answer with other text, which the client gets as an error', async (t) => {
  await client.listTools()

  t.like(await call('missing', 5), { isError: true, content: [{ text: 'no such item' }] })
})

test('an object that does not fit the output schema reaches the client as an error', async (t) => {
  await client.listTools()

  for (const tool of ['text', 'parts']) {
    const result = await call(tool, 'lots')
    t.like(result, { isError: true, content: [{ text: '{"amount":"lots"}' }] })
    t.regex(JSON.stringify(result), /does not fit the tool's outputSchema: .*amount/)
  }
})

test('a deployment warns about each field that has no effect', async (t) => {
  t.deepEqual(
    warnings.map((warning) => warning.split(/[:;]/, 2).join(':')),
    [
      'a, tool lax: its arguments are not checked against inputSchema',
      'a, tool old: inputSchema is not published',
      'a, tool mixed: validateInput is ignored without a zod schema',
      'a, tool mixed: inputSchema has a zod schema inside plain JSON',
      'a, tool odd: the field execute is ignored',
      'a, tool odd: title is not published',
      'a, tool odd: annotations is not published',
      'a, tool odd: outputSchema is not published',
    ],
  )
  t.like(await listed('odd'), { name: 'a_odd', title: undefined, outputSchema: undefined })
})

test('before the gate opens, a tool has nothing that an earlier node would treat differently', async (t) => {
  const checked = await checkAgent(node.host.pool, await agentWith(lax), { format: 6 })

  t.deepEqual(checked.plan.tools, [{ name: 'lax' }])
  t.regex(checked.warnings.join(), /inputSchema is not published: it needs the feature gate/)
  await t.throwsAsync(checkAgent(node.host.pool, await agentWith(pay), { format: 6 }), {
    code: 'ERR_GATE_CLOSED',
  })
})
