import { readFileSync } from 'node:fs'
import ava from 'ava'
import { defaultLimits } from '../agents/deploy.js'
import { limitMemory } from '../sandbox/memory-limit.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Ran, SandboxPlan } from '../sandbox/protocol.js'
import type { Message } from '../state/types.js'
import { fetchGranted } from '../agents/fetch.js'

// One worker serves all, and some of the tests end it.
const test = ava.serial
const pool = new WorkerPool(1)
ava.after.always(() => pool.close())

const impatient = { ...defaultLimits, turnMs: 100 }

const planOf = (source: string, state: [string, string][] = []): SandboxPlan => ({
  name: 'agent',
  app: 'test',
  kind: 'javascript',
  code: Buffer.from(source),
  limits: defaultLimits,
  env: { COLOUR: 'green' },
  state,
})

const message: Message = {
  message_id: 'm1',
  performative: 'request',
  sender: 'client',
  receiver: 'agent',
  content: 'hello',
  conversation_id: 'c1',
  ask: true,
}

async function turn(plan: SandboxPlan | null, content = 'hello'): Promise<Ran | undefined> {
  return (await pool.run('agent', { messages: [{ ...message, content }], at: 1_000, plan }))[0]
}

const run = (source: string, state: [string, string][] = []): Promise<Ran | undefined> =>
  turn(planOf(source, state))
const errorOf = (ran: Ran | undefined): string => (ran?.kind === 'failed' ? ran.error : 'no error')

function done(ran: Ran | undefined): Extract<Ran, { kind: 'done' }> {
  if (ran?.kind === 'done') return ran
  throw new Error(JSON.stringify(ran))
}

test('an agent reads its message, state and settings, and what it returns is the answer', async (t) => {
  const ran = await run(
    `export default ({ content }, ctx) => {
      ctx.state.set('count', ctx.state.get('count') + 1)
      ctx.send('other', [content, ctx.env.COLOUR])
      return 'fine'
    }`,
    [['count', '41']],
  )

  const { state, sends } = done(ran)
  t.deepEqual(state, [['count', '42']])
  t.deepEqual(sends, [
    { to: 'other', content: ['hello', 'green'] },
    { to: 'client', content: 'fine', inReplyTo: 'm1' },
  ])
})

test('clock and chance are the same whenever a turn runs', async (t) => {
  const source = 'export default () => [Date.now(), Math.random(), Math.random()]'

  const [first, second] = [done(await run(source)), done(await run(source))]

  t.deepEqual(first.sends, second.sends)
  t.is((first.sends[0]?.content as number[])[0], 1_000)
})

test('questions are counted anew in each turn, so that one that runs again finds its answers', async (t) => {
  const plan = planOf(`export default async (message, ctx) => ctx.ask('other', 1)`)
  const firstCall = async (given: SandboxPlan | null): Promise<number | undefined> => {
    const ran = await turn(given)
    const calls = ran?.kind === 'waiting' ? ran.calls : []
    await pool.answer('agent', calls[0]?.id ?? -1, '{"value":2}')
    return calls[0]?.id
  }

  t.deepEqual([await firstCall(plan), await firstCall(null)], [0, 0])
})

const hostile: readonly { name: string; source: string; error: RegExp }[] = [
  {
    name: 'an endless loop',
    source: 'export default () => { for (;;); }',
    error: /computed for more/,
  },
  {
    name: 'a hostile regular expression',
    source: `export default () => /(a+)+$/.test('a'.repeat(40) + 'b')`,
    error: /computed for more/,
  },
  {
    name: 'hunger for memory',
    source:
      'export default () => { const all = []; while (all.length < 20) all.push(new Uint8Array(1e6)) }',
    error: /out of memory/,
  },
  {
    name: 'a hostile regular expression while it loads',
    source: `/(a+)+$/.test('a'.repeat(40) + 'b')`,
    error: /computed for more/,
  },
  {
    name: 'a forged result',
    source: `export default (_, ctx) => { ctx.reply(1); ctx.state.set('a', 1); JSON.stringify = () => '[7]' }`,
    error: /malformed/,
  },
  {
    name: 'an id that is no text',
    source: `export default (_, ctx) => ctx.send('other', 1, { conversation: {} })`,
    error: /must be text/,
  },
  {
    name: 'a deeply nested answer',
    source: `export default () => JSON.parse('['.repeat(200) + ']'.repeat(200))`,
    error: /nested/,
  },
  {
    name: 'an answer of too many values',
    source: `export default () => { JSON.stringify = ({ to }) => (to ? '{"to":"a"}' : '[' + '0,'.repeat(700_000) + '0]'); return '' }`,
    error: /bytes in one turn/,
  },
  { name: 'a look at the host', source: 'export default () => process.exit(1)', error: /process/ },
  {
    name: 'endless recursion',
    source: 'const f = () => f(); export default f',
    error: /stack|recursion/i,
  },
]
for (const { name, source, error } of hostile) {
  test(`${name} ends the turn and nothing else`, async (t) => {
    const limits = error.source.includes('computed') ? impatient : defaultLimits

    const ran = await turn({ ...planOf(source), limits })
    const next = await run('export default () => 1')

    t.regex(errorOf(ran), error)
    t.is(done(next).sends[0]?.content, 1)
  })
}

test('a module in C keeps its state and answers', async (t) => {
  const code = readFileSync(new URL('../../examples/word-count/count.wasm', import.meta.url))
  const plan: SandboxPlan = { ...planOf(''), kind: 'module', code }

  const first = done(await turn(plan, 'three more words'))
  const second = done(await turn(null, 'three more words'))

  t.deepEqual(first.sends, [{ to: 'client', content: { words: 3, total: 3 }, inReplyTo: 'm1' }])
  t.deepEqual(second.sends[0]?.content, { words: 3, total: 6 })
  t.deepEqual(second.state, [['total', '\u0006\0\0\0']])
})

test('a module gets no more memory than its agent may have', (t) => {
  const code = readFileSync(new URL('../../examples/word-count/count.wasm', import.meta.url))

  t.throws(() => limitMemory(code, 64 * 1024), { message: /wants \d+ bytes of memory/ })
  const limited = new WebAssembly.Module(
    limitMemory(code, 4 * 1024 * 1024) as Uint8Array<ArrayBuffer>,
  )
  const imported = { send_message: () => 0, load_data: () => 0, store_data: () => 0 }
  const { exports } = new WebAssembly.Instance(limited, { caxton: imported })
  t.throws(() => (exports.memory as WebAssembly.Memory).grow(64))
})

test('state that is overwritten counts once, and state of uncommitted turns counts', async (t) => {
  const plan = {
    ...planOf(`export default ({ content }, ctx) => ctx.state.set(content, 'x'.repeat(60))`),
    limits: { ...defaultLimits, stateBytes: 100 },
  }

  done(await turn(plan, 'a'))
  done(await turn(null, 'a'))

  t.regex(errorOf(await turn(null, 'b')), /its state would have 126 bytes/)
})

test('a module that never returns ends its worker, and only that turn is blamed', async (t) => {
  // (module (memory (export "memory") 1) (func (export "alloc") (param i32) (result i32) i32.const 8)
  //   (func (export "handle_message") (param i32 i32) (result i32) (loop (br_if 0 (i32.gt_u (local.get 1) (i32.const 256)))) i32.const 0))
  const code = Buffer.from(
    '0061736d01000000010c0260017f017f60027f7f017f03030200010503010001' +
      '072303066d656d6f7279020005616c6c6f6300000e68616e646c655f6d6573736167650001' +
      '0a1602040041080b0f00034020014180024b0d000b41000b',
    'hex',
  )
  const plan: SandboxPlan = { ...planOf(''), kind: 'module', code, limits: impatient }
  const messages = [message, { ...message, content: 'long'.repeat(100) }]

  const results: Ran[] = []
  for (let tries = 0; tries < 3 && results.length < 2; tries += 1) {
    results.push(
      ...(await pool.run('agent', { messages: messages.slice(results.length), at: 0, plan })),
    )
  }

  t.deepEqual(results.map(errorOf), ['no error', 'it computed for more than 100 ms'])
})

test('a module cannot take memory through tables or garbage-collected types', (t) => {
  const limited = (hex: string): Buffer =>
    limitMemory(Buffer.from(`0061736d01000000${hex}`, 'hex'), 65_536)
  // (table (export "t") 1 funcref) (memory 1)
  const { exports } = new WebAssembly.Instance(
    new WebAssembly.Module(new Uint8Array(limited('040401700001050301000107050101740100'))),
  )

  t.throws(() => (exports.t as WebAssembly.Table).grow(100_000))
  // (table 2097152 funcref)
  t.throws(() => limited('040701700080808001'), { message: /tables of 100000/ })
  // (type (array (mut i32)))
  t.throws(() => limited('0104015e7f01'), { message: /garbage-collected/ })
})

test('a granted name opens neither other ports nor plain HTTP', async (t) => {
  for (const url of [
    'http://localhost',
    'http://localhost:443',
    'https://localhost:8080',
    'data:,a',
  ]) {
    const call = { id: 0, op: 'fetch', url, method: 'GET', headers: {}, body: null } as const
    await t.throwsAsync(fetchGranted({ name: 'agent', hosts: ['localhost', ''] }, call, 'key'), {
      message: /may not reach/,
    })
  }
})

test('a script may await at its top level', async (t) => {
  t.is(done(await run('const seven = await 7; export default () => seven')).sends[0]?.content, 7)
  t.regex(errorOf(await run('await new Promise(() => {})')), /pending/)
})
