import { readFileSync } from 'node:fs'
import test from 'ava'
import { defaultLimits } from '../agents/deploy.js'
import { limitMemory } from '../sandbox/memory-limit.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Ran } from '../sandbox/pool.js'
import type { Progress, SandboxPlan } from '../sandbox/protocol.js'
import type { Message } from '../state/types.js'

const turnMs = 1_000

const planOf = (source: string, state: [string, string][] = []): SandboxPlan => ({
  name: 'agent',
  app: 'test',
  kind: 'javascript',
  code: Buffer.from(source),
  limits: { ...defaultLimits, turnMs },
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
const input = { message, at: 1_000, seed: 7 }

async function run(source: string, state: [string, string][] = []): Promise<Ran> {
  const pool = new WorkerPool(1)
  try {
    return await pool.begin('agent', input, planOf(source, state), turnMs)
  } finally {
    await pool.close()
  }
}

function done(ran: Ran): Extract<Progress, { done: true }> {
  if (ran.kind === 'progress' && ran.progress.done) return ran.progress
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
  const pool = new WorkerPool(1)
  t.teardown(() => pool.close())
  const plan = planOf(`export default async (message, ctx) => ctx.ask('other', 1)`)
  const firstCall = async (given: SandboxPlan | null): Promise<number | undefined> => {
    const ran = await pool.begin('agent', input, given, turnMs)
    const calls = ran.kind === 'progress' && !ran.progress.done ? ran.progress.calls : []
    await pool.answer('agent', calls[0]?.id ?? -1, '{"value":2}', turnMs)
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
    source: 'export default () => { const all = []; for (;;) all.push(new Uint8Array(1e6)) }',
    error: /out of memory|computed for more/,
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
    const pool = new WorkerPool(1)
    t.teardown(() => pool.close())

    const ran = await pool.begin('agent', input, planOf(source), turnMs)
    const next = await pool.begin('agent', input, planOf('export default () => 1'), turnMs)

    t.is(ran.kind, 'failed')
    t.regex(ran.kind === 'failed' ? ran.error : '', error)
    t.is(done(next).sends[0]?.content, 1)
  })
}

test('a module in C keeps its state and answers', async (t) => {
  const code = readFileSync(new URL('../../examples/word-count/count.wasm', import.meta.url))
  const pool = new WorkerPool(1)
  t.teardown(() => pool.close())
  const plan: SandboxPlan = { ...planOf(''), kind: 'module', code }
  const asked = { ...input, message: { ...message, content: 'three more words' } }

  const first = done(await pool.begin('agent', asked, plan, turnMs))
  const second = done(await pool.begin('agent', asked, null, turnMs))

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

test('a module that never returns takes its worker with it, and its neighbour runs again', async (t) => {
  // (module (memory (export "memory") 1) (func (export "alloc") (param i32) (result i32) i32.const 8)
  //   (func (export "handle_message") (param i32 i32) (result i32) (loop br 0) i32.const 0))
  const code = Buffer.from(
    '0061736d01000000010c0260017f017f60027f7f017f03030200010503010001' +
      '072303066d656d6f7279020005616c6c6f6300000e68616e646c655f6d65737361676500010a10020400410' +
      '80b09000340 0c000b41000b'.replace(' ', ''),
    'hex',
  )
  const pool = new WorkerPool(1)
  t.teardown(() => pool.close())
  const plan: SandboxPlan = { ...planOf(''), kind: 'module', code }

  const stuck = pool.begin('agent', input, plan, turnMs)
  const neighbour = pool.begin(
    'other',
    input,
    { ...planOf('export default () => 1'), name: 'other' },
    turnMs,
  )

  const ran = await stuck
  t.regex(ran.kind === 'failed' ? ran.error : ran.kind, /computed for more than 1000 ms/)
  t.is((await neighbour).kind, 'lost')
})
