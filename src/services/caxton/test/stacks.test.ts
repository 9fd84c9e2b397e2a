import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { checkAgent, defaultLimits } from '../agents/deploy.js'
import { readApp } from '../cli/app-files.js'
import { appendSourceMap, unpackScript } from '../sandbox/script-format.js'
import { folderWith } from './support/files.js'
import { OneNode } from './support/one-node.js'
import type { Reply } from './support/one-node.js'
import { deployScript, playTurn } from './support/script.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const cart = `export function save(ctx: any): void {
  const greeting: string = 'Grüße'
  ctx.state.put(greeting, 1)
}
export function attempt(ctx: any): unknown {
  try { save(ctx) } catch (error) { return error }
}`

async function deploy(
  t: ExecutionContext,
  name: string,
  handler: string,
  flags = {},
): Promise<Reply> {
  const main = `import { attempt, save } from './lib/cart.ts'\n\nexport default ${handler}\n`
  const folder = folderWith(t, { 'shop.js': main, 'lib/cart.ts': cart })
  return node.http('/v1/agents', {
    agents: await readApp(path.join(folder, 'shop.js'), { name, ...flags }),
  })
}

const logOf = async (name: string): Promise<string> =>
  JSON.stringify(await node.http(`/v1/agents/${name}/logs`))

const handlers = {
  synchronous: '(_, ctx) => { save(ctx) }',
  asynchronous: 'async (_, ctx) => { await ctx.sleep(1); save(ctx) }',
  wrapping: `(_, ctx) => { throw Object.assign(new Error('no', { cause: attempt(ctx) }), { name: 'FinalError' }) }`,
  logging: '(_, ctx) => { console.error(attempt(ctx)) }',
}
for (const [name, handler] of Object.entries(handlers)) {
  test(`the log names the author's files and lines for a handler that is ${name}`, async (t) => {
    await deploy(t, name, handler, { fast: name === 'synchronous' })

    await node.ask(name)

    t.regex(
      await logOf(name),
      /TypeError: not a function\\n +at save \(lib\/cart\.ts:3:\d+\).*\(shop\.js:3:\d+\)/,
    )
  })
}

test('the asker of a synchronous handler gets the message alone, and a thrown object as JSON', async (t) => {
  await deploy(t, 'thrower', `({ content }) => { throw content ?? new Error('sold out') }`, {
    fast: true,
  })

  t.deepEqual(await node.ask('thrower'), { error: 'sold out' })
  t.deepEqual(await node.ask('thrower', 'text'), { error: 'text' })
  t.deepEqual(await node.ask('thrower', { field: 'total' }), { error: '{"field":"total"}' })
})

test('a module that throws while it loads is refused with the file and line', async (t) => {
  const { error } = await deploy(t, 'broken', 'save({ state: {} })')

  t.regex(
    String(error),
    /cannot be deployed: TypeError: not a function\n +at save \(lib\/cart\.ts:3:/,
  )
})

test('a source map is stored only behind the gate, and changes neither limits nor web APIs', async (t) => {
  const sourceMap = JSON.stringify({ sources: ['fetch.js'], mappings: ';'.repeat(100_000) })
  const given = { name: 'a', code: btoa(appendSourceMap('export default () => 1', sourceMap)) }

  for (const format of [undefined, 6, 7] as const) {
    const { plan, code } = await checkAgent(node.host.pool, given, { format })

    t.deepEqual(plan.limits, defaultLimits)
    t.like(unpackScript(code), { polyfills: '', sourceMap: format === 7 ? sourceMap : '' })
  }
})

test('a malformed source map leaves the stack as it is', async (t) => {
  const { pool } = node.host
  const plan = await deployScript(pool, appendSourceMap('export default async () => null.a', '{'))

  t.regex((await playTurn(pool, plan)).error ?? '', /^TypeError.*\n.*agent\.js:1:/)
})
