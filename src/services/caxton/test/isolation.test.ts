import test from 'ava'
import type { ExecutionContext } from 'ava'
import { WorkerPool } from '../sandbox/pool.js'
import type { Ran } from '../sandbox/protocol.js'
import { beginTurn, deployScript, playTurn } from './support/script.js'

const MiB = 1024 * 1024

function openPool(t: ExecutionContext, budgetBytes?: number): WorkerPool {
  const pool = new WorkerPool(1, budgetBytes)
  t.teardown(() => pool.close())
  return pool
}

const replyOf = (ran: Ran | null): unknown => (ran?.kind === 'done' ? ran.sends[0]?.content : ran)
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, key) => `key-${key}`)

/** Leaves its name wherever a script can, waits, and then tells what it finds. */
const marking = `const seen = []
const crashes = {
  memory() { for (const all = []; ; ) all.push(new Uint8Array(1e5)) },
  stack() { crashes.stack() },
  nesting() { JSON.parse('['.repeat(1e6)) },
}
export default async ({ content }, ctx) => {
  seen.push(content)
  globalThis.mark = (globalThis.mark ?? '') + content
  Array.prototype.mark = ([].mark ?? '') + content
  crashes[content]?.()
  await ctx.ask('other', 1)
  return [seen.join(), globalThis.mark, [].mark]
}`

test('keys that wait together see only their own variables, and outlive keys that crash', async (t) => {
  const pool = openPool(t)
  const plan = await deployScript(pool, marking)
  const keys = keysOf(40)
  for (const key of keys) await beginTurn(pool, plan, { sandbox: key, content: key })

  const errors: unknown[] = []
  for (const content of ['memory', 'stack', 'nesting'])
    errors.push((await playTurn(pool, plan, { content })).error)
  const replies = await Promise.all(keys.map((key) => pool.answer(key, 0, '{"value":1}')))

  t.regex(errors.join('\n'), /ran out of memory.*--memory.*stack.*stack/s)
  t.deepEqual(
    replies.map(replyOf),
    keys.map((key) => [key, key, key]),
  )
})

test('an instance keeps its variables while others use the engines', async (t) => {
  const pool = openPool(t)
  const source = `let text = ''; export default ({ content }) => (text += content.repeat(999)).length`
  // More limits than there are engines.
  const limits = Array.from({ length: 10 }, (_, size) => ({ memoryBytes: (10 + size) * MiB }))
  const plans = await Promise.all(
    limits.map((each) => deployScript(pool, source, { limits: each })),
  )
  const keys = keysOf(20)

  for (const round of [1, 2, 3]) {
    for (const [position, sandbox] of keys.entries()) {
      const plan = round === 1 ? (plans[Math.max(position - 10, 0)] ?? null) : null
      const { reply } = await playTurn(pool, plan, { sandbox, content: sandbox })
      t.is(reply, round * 999 * sandbox.length)
    }
  }
})

test('a waiting key holds only what it changed, not a copy of its libraries', async (t) => {
  const pool = openPool(t)
  const library = `globalThis.table = Array.from({ length: 50_000 }, (_, id) => ({ id }))`
  const plan = await deployScript(pool, `${library}\n${marking}`)
  const wait = (key: string): Promise<unknown> => beginTurn(pool, plan, { sandbox: key })
  await Promise.all(keysOf(10).map(wait))
  const before = pool.memoryBytes()

  await Promise.all(keysOf(50).slice(10).map(wait))

  t.true(before > 2 * MiB)
  t.true(pool.memoryBytes() - before < 40 * 64 * 1024)
})

test('idle sandboxes are evicted to keep the budget, the oldest first, and waiting ones stay', async (t) => {
  const budgetBytes = 16 * MiB
  const pool = openPool(t, budgetBytes)
  const plan = await deployScript(
    pool,
    `let kept; export default ({ content }, ctx) => (kept = 'x'.repeat(500_000)) && content && ctx.ask('other', 1)`,
  )
  await beginTurn(pool, plan, { sandbox: 'waiting', content: true })

  for (const sandbox of keysOf(100)) {
    await playTurn(pool, plan, { sandbox })
    t.true(pool.memoryBytes() <= budgetBytes)
  }

  t.deepEqual([pool.has('key-0'), pool.has('key-99')], [false, true])
  t.is(replyOf(await pool.answer('waiting', 0, '{"value":7}')), 7)
})

test('a key that is dropped costs nothing', async (t) => {
  const pool = openPool(t)
  const plan = await deployScript(pool, 'export default () => 1')
  const visit = async (keys: readonly string[]): Promise<number> => {
    await Promise.all(keys.map((sandbox) => playTurn(pool, plan, { sandbox })))
    for (const key of keys) pool.drop(key)
    return pool.memoryBytes()
  }

  t.is(await visit(keysOf(10)), await visit(keysOf(1_000)))
})

test('an agent whose program was evicted loads again', async (t) => {
  const pool = openPool(t, 1)
  const plan = await deployScript(pool, 'export default () => 1')

  const replies = [(await playTurn(pool, plan)).reply, (await playTurn(pool, plan)).reply]

  t.deepEqual(replies, [1, 1])
})

test('cyclic garbage does not add up to a failed turn', async (t) => {
  const pool = openPool(t)
  const plan = await deployScript(
    pool,
    `export default () => { const cycle = { bytes: new Uint8Array(2e6) }; cycle.cycle = cycle; return 1 }`,
  )

  for (let count = 0; count < 20; count += 1) {
    const { reply } = await playTurn(pool, pool.has('a') ? null : plan, { sandbox: 'a' })
    t.is(reply, 1)
  }
})

test.serial('a few busy keys share a worker, and many use all', async (t) => {
  const pool = new WorkerPool(2)
  let workerCount = 0
  const count = (): number => (workerCount += 1)
  process.on('worker', count)
  t.teardown(() => pool.close().finally(() => process.off('worker', count)))
  const plan = await deployScript(pool, marking)
  const begin = (key: string): Promise<Ran | null> =>
    beginTurn(pool, { ...plan, key }, { sandbox: key, content: key })
  const keys = keysOf(8)

  for (const key of keys.slice(0, 3)) await begin(key)
  t.is(workerCount, 1)
  for (const key of keys.slice(3)) await begin(key)

  t.is(workerCount, 2)
  for (const key of keys)
    t.deepEqual(replyOf(await pool.answer(key, 0, '{"value":1}')), [key, key, key])
})
