import test from 'ava'
import { WorkerPool } from '../sandbox/pool.js'
import type { Call } from '../sandbox/protocol.js'
import { deployScript, playTurn } from './support/script.js'
import type { Played } from './support/script.js'

const pool = new WorkerPool(1)
test.after.always(() => pool.close())

const handlerOf = (body: string): string => `export default async (message, ctx) => { ${body} }`
const ok = { status: 200, headers: {}, body: '' }
const bodiesOf = (calls: readonly Call[]): unknown[] =>
  calls.map((call) => call.op === 'fetch' && call.body)

async function play(body: string, answer: () => unknown = () => ok): Promise<Played> {
  return playTurn(pool, await deployScript(pool, handlerOf(body)), { answer })
}

/** Code as an earlier release stored it. */
async function playOld(source: string, seed?: null): Promise<Played> {
  const plan = { ...(await deployScript(pool, source)), code: Buffer.from(source) }
  return playTurn(pool, plan, { answer: () => ok, ...(seed === null ? { seed } : {}) })
}

const notifyEach = `['a', 'b'].forEach(async (body) => {
  await null
  await ctx.fetch('http://host', { method: 'POST', body })
  ctx.state.set(body, true)
}); return 'sent'`

for (const keyword of ['async ', '']) {
  test(`calls that the ${keyword}handler did not await are made, also in code that is deployed already`, async (t) => {
    const { calls, reply } = await playOld(`export default ${keyword}(_, ctx) => { ${notifyEach} }`)

    t.deepEqual([bodiesOf(calls), reply], [['a', 'b'], 'sent'])
  })
}

test('a turn that an earlier release recorded ends when its handler returns', async (t) => {
  const { calls, reply } = await playOld(handlerOf(notifyEach), null)

  t.deepEqual([calls, reply], [[], 'sent'])
})

test('such a turn draws the random numbers that it drew then', async (t) => {
  const { reply } = await playOld('export default () => [Math.random(), Math.random()]', null)

  t.deepEqual(reply, [0.9845043700188398, 0.6500159737188369])
})

test('a call that was not awaited and fails, fails the turn unless the agent catches it', async (t) => {
  const refuse = (): never => {
    throw new Error('connection refused')
  }

  const lost = await play(`fetch('http://host'); return 'sent'`, refuse)
  const caught = await play(`ctx.fetch('http://host').catch(() => {}); return 'sent'`, refuse)

  t.regex(lost.error ?? '', /a call that was not awaited failed: .*connection refused/)
  t.deepEqual([caught.reply, caught.notices], ['sent', []])
})

test('a rejection is logged if it has no handler when the turn ends', async (t) => {
  const { notices, reply } = await play(`
    (async () => { throw new Error('boom') })()
    const handledLater = Promise.reject(new Error('harmless'))
    await ctx.fetch('http://host')
    return handledLater.catch(() => 'fine')`)

  t.is(reply, 'fine')
  t.is(notices.length, 1)
  t.regex(notices[0] as string, /^Unhandled promise rejection: Error: boom\n +at /)
})

test('the log shows errors with their causes, and values that JSON cannot hold', async (t) => {
  const { notices } = await play(`
    console.error(new Error('why', { cause: new TypeError('because') }))
    const loop = { set: new Set([1]), big: 2n, twice: [ctx.env, ctx.env] }
    loop.loop = loop
    console.log('a\\0b', undefined, NaN, loop)`)

  t.regex(notices[0] as string, /^Error: why\n.*Caused by: TypeError: because/s)
  t.is(
    notices[1],
    'a\0b undefined NaN {"set":{"Set":[1]},"big":"2n","twice":[{},{}],"loop":"[Circular]"}',
  )
})

for (const [name, failure] of Object.entries({
  throws: 'null.x',
  'runs out of memory': `for (const all = []; ; ) all.push('x'.repeat(1e5) + all.length)`,
  'breaks a limit': `ctx.state.set('all', 'x'.repeat(1.1e6))`,
})) {
  test(`a turn that ${name} keeps the lines that it logged`, async (t) => {
    const { notices, error } = await play(`ctx.log('before'); ${failure}`)

    t.truthy(error)
    t.deepEqual(notices, ['before'])
  })
}

test('what a module logs while it loads is reported once', async (t) => {
  const plan = await deployScript(pool, `console.log('up'); export default () => 1`)

  const turns = [await playTurn(pool, plan), await playTurn(pool, plan)]

  t.deepEqual(
    turns.map(({ notices }) => notices),
    [['up'], []],
  )
})

for (const [value, what] of Object.entries({
  'new Map([[1, 2]])': 'a value of type Map',
  '{ tags: new Set([1]) }': 'a value of type Set (at key "tags")',
  'new Uint8Array(2)': 'a value of type Uint8Array',
  'new ArrayBuffer(2)': 'a value of type ArrayBuffer',
  '[Promise.resolve()]': 'a value of type Promise (at key "0")',
  '/a/': 'a value of type RegExp',
  "new Error('a')": 'a value of type Error',
  "new Blob(['a'])": 'a value of type Blob',
  'new Date(NaN)': 'an invalid Date',
  '{ mean: 0 / 0 }': 'NaN (at key "mean")',
  Infinity: 'Infinity',
  '1n': 'a bigint',
  '() => 1': 'a function',
})) {
  test(`${value} is refused as state and as content`, async (t) => {
    const { reply } = await play(`
      return [ctx.state.set, ctx.send, ctx.after, ctx.ask].map((use) => {
        try { use('1', ${value}) } catch (error) { return error.message.split(';')[0] }
      })`)

    t.deepEqual(reply, Array(4).fill(`${what} is not JSON-serializable`))
  })
}

test('values with toJSON, and instances that keep their data in properties, are sent', async (t) => {
  const { reply } = await play(`
    return [new Date(0), new URL('http://a'), new (class { x = 1 })(), { gone: undefined }]`)

  t.deepEqual(reply, ['1970-01-01T00:00:00.000Z', 'http://a/', { x: 1 }, {}])
})

test('code that is deployed already keeps its conversions', async (t) => {
  const { reply, calls } = await playOld(
    handlerOf(`await ctx.fetch('http://host', { body: { a: 1 } }); return [new Map(), NaN]`),
  )

  t.deepEqual(reply, [{}, null])
  // The journal knows a call by this text.
  t.is(
    JSON.stringify(calls),
    '[{"id":0,"op":"fetch","url":"http://host","method":"GET","headers":{},"body":"{\\"a\\":1}"}]',
  )
})
