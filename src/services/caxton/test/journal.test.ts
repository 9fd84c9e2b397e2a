import test from 'ava'
import { checkAgent } from '../agents/deploy.js'
import { Journal } from '../agents/journal.js'
import type { Call } from '../sandbox/protocol.js'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'
import type { Seen } from './support/one-node.js'
import { beginTurn, seed } from './support/script.js'

// The rules of format 2, which an agent keeps until it is deployed again. invocations.test.ts has those of format 3.
const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
  node.limitFormat(2)
})
test.after.always(() => node.close())

const to = (seen: readonly Seen[], path: string): Seen[] => seen.filter((one) => one.path === path)
const pathsOf = (seen: readonly Seen[]): string => seen.map(({ path }) => path).join(' ')
const keyCount = (seen: readonly Seen[]): number => new Set(seen.map(({ key }) => key)).size
const failsOnce =
  (path: string, status: number | string) => (one: Seen, earlier: readonly Seen[]) =>
    one.path === path && to(earlier, path).length === 0 ? status : '{}'

test.serial(
  'a turn that runs again finds the same winner of a race, and replays alike',
  async (t) => {
    const [slow, last] = [newGate(), newGate()]
    const seen = await node.deploy(
      'hedge',
      `const offers = [post('/slow'), post('/fast')]
     const offer = await (await Promise.race(offers)).text()
     await post('/book', offer + ctx.now + Math.random())
     await Promise.all(offers)
     await post('/last')
     return offer`,
      ({ path }) => {
        if (path === '/book') slow.open()
        return { '/slow': slow.opened, '/last': last.opened }[path] ?? path
      },
    )
    const asked = node.ask('hedge', 1, { conversation_id: 'hedge' })
    await until(() => pathsOf(seen), /last/)

    await node.host.pool.endAll()
    last.open()

    t.is(await asked, '/fast')
    t.is(seen.length, 4)
    await until(() => node.http('/v1/replay', { conversation_id: 'hedge' }), /"verdict":"equal"/)
  },
)

test('a retry does not charge again, and the key of the author is sent', async (t) => {
  const seen = await node.deploy(
    'pay',
    `await post('/charge', { at: ctx.now }, { 'Idempotency-Key': 'order-7' })
     return (await post('/mail', String(Math.random()))).json()`,
    failsOnce('/mail', 'busy'),
  )

  t.deepEqual(await node.ask('pay'), {})
  t.is(pathsOf(seen), '/charge /mail /mail')
  t.is(seen[0]?.key, 'order-7')
  t.deepEqual(seen[2], seen[1])
})

test('a token that an earlier turn cached in a variable does not make a retry charge again', async (t) => {
  const seen = await node.deploy(
    'cached',
    `globalThis.token ??= await (await post('/token')).text()
     if (content === 'warm') return
     await post('/charge', globalThis.token)
     if (!(await post('/mail')).ok) throw new Error('busy')`,
    ({ path }, earlier) =>
      path === '/mail' && to(earlier, path).length === 0 ? 503 : `t${earlier.length}`,
  )

  await node.ask('cached', 'warm')
  t.is(await node.ask('cached', 'pay'), null)
  t.is(to(seen, '/charge').length, 1)
})

test('a retry repeats only the step that failed, under the same key', async (t) => {
  const seen = await node.deploy(
    'steps',
    `for (let step = 1; step <= 8; step++) if (!(await post('/' + step)).ok) throw new Error('busy')`,
    ({ path }, earlier) => (path === '/8' && earlier.length < 9 ? 429 : 'ok'),
  )

  t.is(await node.ask('steps'), null)
  t.deepEqual([seen.length, keyCount(seen)], [10, 8])
})

test('of a fan-out only the failed calls are repeated', async (t) => {
  const seen = await node.deploy(
    'fan',
    `const all = await Promise.all(Array.from({ length: 40 }, (_, n) => post('/' + n)))
     if (!all.every(({ ok }) => ok)) throw new Error('one is missing')`,
    failsOnce('/3', 503),
  )

  t.is(await node.ask('fan'), null)
  t.deepEqual([seen.length, to(seen, '/3').length, keyCount(seen)], [41, 2, 40])
})

test('a retry does not take back a failure that the agent has worked around', async (t) => {
  const seen = await node.deploy(
    'fallback',
    `if (!(await post('/first')).ok) await post('/second')
     if (!(await post('/mail')).ok) throw new Error('no mail')`,
    ({ path }, earlier) => (path !== '/second' && to(earlier, path).length === 0 ? 503 : 'ok'),
  )

  t.is(await node.ask('fallback'), null)
  t.is(pathsOf(seen), '/first /second /mail /mail')
})

test('a failure that is reported and then thrown is repeated', async (t) => {
  const seen = await node.deploy(
    'alert',
    `const { ok, status } = await post('/model')
     if (!ok) { await post('/alert'); throw new Error('the model answered ' + status) }`,
    failsOnce('/model', 502),
  )

  t.is(await node.ask('alert'), null)
  t.is(pathsOf(seen), '/model /alert /model')
})

test('a turn that times out a call does not wait for it', async (t) => {
  await node.deploy(
    'impatient',
    `const timeout = new Promise((resolve) => setTimeout(resolve, 50, 'too slow'))
     if (content === 'throw') throw new Error(await Promise.race([post('/model'), timeout]))
     return fetch(url('/model'), { signal: AbortSignal.timeout(50) }).catch(({ name }) => name)`,
    () => newGate().opened,
  )

  t.is(await node.ask('impatient'), 'TimeoutError')
  t.regex(JSON.stringify(await node.ask('impatient', 'throw')), /too slow/)
})

function failedRun(calls: Call[], recorded: Record<string, string> = {}): string[] {
  const answers: Record<string, string> = {}
  const journal = new Journal({ message: 'm', seed: 'seed' }, () => answers)
  journal.note({ kind: 'waiting', calls, notices: [] })
  Object.assign(answers, { [[...journal.open.keys()][0] ?? '']: '{"error":"down"}' }, recorded)
  journal.next()
  return journal.stepsToRepeat('Error: down')
}

test('a run that ends earlier than the one before forgets nothing that was acted on', (t) => {
  const calls: Call[] = [{ id: 0, op: 'ask', to: 'bank', content: 1 }]

  t.is(failedRun(calls).length, 1)
  t.deepEqual(failedRun(calls, { 'call-further-1': '{"value":1}' }), [])
})

test("with the author's key a request is not repeated when other conversations have changed its body", async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'invoices',
    `const number = (ctx.state.get('number') ?? 0) + 1
     ctx.state.set('number', number)
     if (content !== 'charge') return
     await post('/charge', { number }, { 'idempotency-key': message.message_id })
     if (!(await post('/mail')).ok) throw new Error('no mail')`,
    (one, earlier) => (earlier.length === 1 ? gate.opened.then(() => 503) : one.path),
  )
  const asked = node.ask('invoices', 'charge')
  await until(() => seen.length === 2)
  await node.http('/v1/messages', { receiver: 'invoices' })

  gate.open()

  t.is(await asked, null)
  t.is(pathsOf(seen), '/charge /mail /mail')
})

test('a dead letter goes on from its journal, and its failures are in the log of the agent', async (t) => {
  let isDown = true
  const seen = await node.deploy(
    'letter',
    `await post('/charge'); ctx.log('charged'); if (!(await post('/mail')).ok) { ctx.log('giving up'); throw new Error('no mail') }`,
    ({ path }) => (path === '/mail' && isDown ? 500 : 'ok'),
  )
  t.regex(
    JSON.stringify(
      await node.ask('letter', 1, { message_id: 'letter', conversation_id: 'letter' }),
    ),
    /no mail/,
  )
  isDown = false

  await node.host.proposals.settle({
    kind: 'revive',
    at: Date.now(),
    conversation: 'letter',
    since: 0,
  })

  t.is(await node.ask('letter', 1, { message_id: 'letter' }), null)
  t.deepEqual([to(seen, '/charge').length, to(seen, '/mail').length, keyCount(seen)], [1, 5, 2])
  t.regex(
    JSON.stringify(await node.http('/v1/agents/letter/logs')),
    /giving up.*message letter failed: Error: no mail/,
  )
})

test.serial(
  'the calls of a script from an earlier release keep their keys when it is deployed again',
  async (t) => {
    const { pool } = node.host
    const given = {
      name: 'charge',
      code: btoa(`export default (_, ctx) => Promise.all([
      ctx.fetch('https://pay.test/rates'),
      ctx.fetch('https://pay.test/charge', { method: 'POST', headers: { a: 'b' }, body: { order: 7 } }),
    ])`),
    }
    const keysOf = async (format: 2 | undefined): Promise<string[]> => {
      const { plan, code } = await checkAgent(pool, given, { format })
      const ran = await beginTurn(pool, { ...plan, code, state: [] }, { sandbox: 'keys' })
      pool.drop('keys')
      const journal = new Journal({ message: 'm1', seed }, () => undefined)
      if (ran?.kind === 'waiting') journal.note(ran)
      return [...journal.open.keys()]
    }

    const before = await keysOf(undefined)

    t.is(before.length, 2)
    t.deepEqual(await keysOf(2), before)
  },
)

test('calls that are not awaited are made', async (t) => {
  const seen = await node.deploy(
    'each',
    `['/a', '/b'].forEach(async (path) => { await post(path) }); return 'sent'`,
  )

  t.is(await node.ask('each'), 'sent')
  t.is(seen.length, 2)
})

test('messages whose ids have one 32-bit hash draw different numbers', async (t) => {
  await node.deploy('chance', 'return Math.random()')
  const ids = ['03057a7b-e498-4eca-9da7-0b22b7a06e4e', '96a9e3be-97d1-4231-b9f1-f8a208e64b4b']

  const [one, other] = await Promise.all(
    ids.map((id) => node.ask('chance', 1, { message_id: id, conversation_id: 'chance' })),
  )

  t.not(one, other)
  await until(() => node.http('/v1/replay', { conversation_id: 'chance' }), /"equal".*"equal"/)
})

test('an id is known per receiver, and each has its own answer and its own keys', async (t) => {
  const script = `await post('/note'); return 'I am ' + message.receiver`
  const seen = [
    await node.deploy('billing', script),
    await node.deploy('shipping', script, undefined, { capabilities: ['ship'] }),
  ]
  const receivers = ['billing', 'shipping', 'shipping/a', 'billing', 'shipping']

  const answers = await Promise.all(
    receivers.map((receiver) => node.ask(receiver, 1, { message_id: 'order-7' })),
  )

  t.deepEqual(
    answers,
    receivers.map((receiver) => `I am ${receiver}`),
  )
  t.deepEqual([seen.flat().length, keyCount(seen.flat())], [3, 3])
  for (const receiver of receivers)
    t.like(await node.http(`/v1/answers/order-7?receiver=${receiver}`), {
      content: `I am ${receiver}`,
    })
  t.like(await node.http('/v1/messages', { receiver: 'capability:ship', message_id: 'order-7' }), {
    http: 409,
    code: 'id-conflict',
  })
})

test('replay sees that the delay of a timer has changed', async (t) => {
  await node.deploy('remind', `ctx.after(86400000, 'tomorrow')`)
  await node.ask('remind', 1, { conversation_id: 'remind' })
  const replayed = (ms: number): Promise<unknown> =>
    node.http('/v1/replay', {
      conversation_id: 'remind',
      agent: 'remind',
      code: btoa(`export default (_, ctx) => { ctx.after(${ms}, 'tomorrow') }`),
    })

  await until(() => replayed(86_400_000), /"verdict":"equal"/)
  t.regex(JSON.stringify(await replayed(86_400)), /"verdict":"differs"/)
})
