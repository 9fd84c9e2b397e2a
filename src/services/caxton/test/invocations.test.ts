import test from 'ava'
import { defaultRetry, nextAttemptAt } from '../invocations/retries.js'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'
import type { Reply, Seen } from './support/one-node.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const dayMs = 86_400_000
const quick = { retry: { attempts: 3, delayMs: 1 } }
const must = `const must = async (...given) => {
  const response = await post(...given)
  if (!response.ok) throw new Error(given[0] + ' answered ' + response.status)
  return response.text()
};`
const saga = `${must} await must('/book')
  try { await must('/charge'); if (content === 'approve') await ctx.signal('approval') }
  catch (error) { await must('/cancel-booking', error.name); throw error }
  await must('/send-ticket'); return 'confirmed'`

const to = (seen: readonly Seen[], path: string): Seen[] => seen.filter((one) => one.path === path)
const pathsOf = (seen: readonly Seen[]): string => seen.map(({ path }) => path).join(' ')
const keyCount = (seen: readonly Seen[]): number => new Set(seen.map(({ key }) => key)).size
const show = (id: string): Promise<Reply> => node.http(`/v1/invocations/${encodeURIComponent(id)}`)
const untilStatus = (id: string, status: string): Promise<void> =>
  until(async () => (await show(id)).status === status)
const signal = (id: string, name: string, content?: unknown): Promise<Reply> =>
  node.http('/v1/invocations/signal', { id, name, content })
const cancel = (id: string, force = false): Promise<Reply> =>
  node.http('/v1/invocations/cancel', { id, force })
/** Asks under an id that is also the conversation, so that a dead letter can be replayed alone. */
const askAs = async (id: string, receiver: string, content?: unknown): Promise<string> =>
  JSON.stringify(await node.ask(receiver, content, { message_id: id, conversation_id: id }))
async function replay(id: string, receiver: string): Promise<string> {
  await node.http('/v1/queues/replay', { conversation_id: id })
  return askAs(id, receiver)
}

test('a call that fails for a while is retried under one key before the agent sees it', async (t) => {
  const seen = await node.deploy(
    'patient',
    saga,
    ({ path }, earlier) => (path === '/charge' && earlier.length < 3 ? 503 : 'ok'),
    quick,
  )

  t.is(await node.ask('patient/1'), 'confirmed')
  t.is(pathsOf(seen), '/book /charge /charge /charge /send-ticket')
  t.is(keyCount(seen), 3)
  t.regex(JSON.stringify(await node.http('/v1/agents/patient/logs')), /status 503\); attempt 2/)
})

test('a saga that has compensated never goes on, not even in a replay', async (t) => {
  let isDown = true
  const seen = await node.deploy(
    'saga',
    saga,
    ({ path }) => (path === '/charge' && isDown ? 503 : 'ok'),
    quick,
  )

  t.regex(await askAs('saga', 'saga/1'), /charge answered 503/)
  isDown = false

  t.regex(await replay('saga', 'saga/1'), /charge answered 503/)
  t.is(pathsOf(seen), '/book /charge /charge /charge /cancel-booking')
})

test('a running turn keeps its code and env through deployments, and gets the current secrets and hosts', async (t) => {
  const script = (prompt: string): string => `${must}
    await must('/refund', await must('/model', '${prompt} ' + ctx.env.TONE))
    await ctx.signal('go')
    return ['${prompt}', ctx.env.TONE, await must('/summary').catch(({ message }) => message)].join()`
  const seen = await node.deploy('support', script('old'), (_, { length }) => `${length}`, {
    env: { TONE: 'warm' },
  })
  const asked = node.ask('support/ada')
  await untilStatus('support/ada', 'waiting')

  await node.deploy('support', script('newer'), undefined, { env: { TONE: 'dry' } })
  await node.deploy('support', script('newest'), undefined, { env: { TONE: 'cold' }, hosts: [] })
  await signal('support/ada', 'go')

  await untilStatus('support/ada', 'paused')
  t.regex(JSON.stringify(await node.http('/v1/cluster')), /DEGRADED.*support\/ada.* paused/)
  t.is(pathsOf(seen), '/model /refund')
  await node.deploy('support', script('newest'))
  t.is(await asked, 'old,warm,ok')
  await node.deploy('support', 'return ctx.env.TONE', undefined, { env: { TONE: 'last' } })
  t.is(await node.ask('support/ada'), 'last')
  t.deepEqual(node.host.machine.residents.get('support')?.agent.earlier, {})
})

test('a replay on changed state makes no call, and shows the difference', async (t) => {
  const seen = await node.deploy(
    'desk',
    `${must} const history = [...(ctx.state.get('history') ?? []), content]; ctx.state.set('history', history)
     const said = await must('/model', history)
     if (content === 'refund me') { await must('/refund', said); await must('/summary') }`,
    ({ path }, { length }) => (path === '/summary' ? 529 : `reason ${length}`),
    quick,
  )
  await askAs('refund', 'desk/ada', 'refund me')
  await node.ask('desk/ada', 'hello?')
  const before = seen.length

  t.regex(await replay('refund', 'desk/ada'), /departs from its journal at step 0/)

  const { status, difference } = await show('desk/ada@refund')
  t.deepEqual([status, seen.length, to(seen, '/refund').length], ['failed', before, 1])
  t.regex(JSON.stringify(difference), /model \[\\"refund me.*"now":.*model \[\\"hello\?/)
})

test('a replay that returns before a recorded call is refused too', async (t) => {
  await node.deploy('shorter', `await post('/a'); await post('/b'); throw new Error('bug')`)
  await askAs('shorter', 'shorter')

  await node.deploy('shorter', `await post('/a'); return 'done'`)

  t.regex(await replay('shorter', 'shorter'), /departs from its journal at step 1/)
  t.like(await show('shorter@shorter'), { difference: { now: 'no call' } })
})

test('an error after a successful call repeats nothing, and a replay runs the corrected code', async (t) => {
  const seen = await node.deploy('mail', `return JSON.parse((await post('/send-mail')).body).id`)
  t.regex(await askAs('mail', 'mail/1'), /SyntaxError/)
  t.like(await node.http('/v1/agents/mail'), { failures: 1 })

  await node.deploy('mail', `return (await post('/send-mail')).body`)

  t.is(await replay('mail', 'mail/1'), '"ok"')
  t.is(seen.length, 1)
})

test('a replay repeats the last failure under its key, with the current time', async (t) => {
  let isDown = true
  const seen = await node.deploy(
    'signed',
    `${must} await must('/first', ctx.now); await must('/put', ctx.now); return 'stored'`,
    ({ path }) => (path === '/put' && isDown ? 503 : 'ok'),
    { retry: false },
  )
  await askAs('signed', 'signed/1')
  isDown = false
  const replayedAt = Date.now()

  t.is(await replay('signed', 'signed/1'), '"stored"')

  t.deepEqual([pathsOf(seen), keyCount(seen)], ['/first /put /put', 2])
  t.true(Number(seen[2]?.body) >= replayedAt)
})

test('a replay of a conversation lets the asker have the second answer of its helper', async (t) => {
  let isDown = true
  await node.deploy('clerk', `${must} return must('/look')`, () => (isDown ? 400 : 'found'))
  await node.deploy('chief', `return ctx.ask('clerk/1', 1)`)
  t.regex(await askAs('chief', 'chief/1'), /answered 400/)

  isDown = false

  t.is(await replay('chief', 'chief/1'), '"found"')
})

test('a variable that an earlier turn changed does not make a rerun differ', async (t) => {
  const seen = await node.deploy(
    'warm',
    `globalThis.count = (globalThis.count ?? 0) + 1
     if (content === 'call') { await post('/count', globalThis.count); return ctx.signal('go') }`,
  )
  await node.ask('warm/1')
  const asked = node.ask('warm/1', 'call')
  await untilStatus('warm/1', 'waiting')

  await signal('warm/1', 'go', 'went')

  t.deepEqual([await asked, seen.length], ['went', 1])
})

test('the clock advances with each answer, and timers count from it', async (t) => {
  let answeredAt = 0
  await node.deploy(
    'clock',
    `const end = Date.now() + 50
     while (Date.now() < end) await post('/job')
     ctx.after(${dayMs}, 'remind'); return ctx.now`,
    () => String((answeredAt = Date.now())),
  )

  const now = Number(await node.ask('clock/1', 1, { conversation_id: 'clock' }))

  const { timers } = node.host.machine.residents.get('clock')?.instances.get('1') ?? {}
  t.true(now >= answeredAt)
  t.is(timers?.earliest, now + dayMs)
  await until(() => node.http('/v1/replay', { conversation_id: 'clock' }), /"verdict":"equal"/)
})

test('the clock of a fast agent advances too', async (t) => {
  const script = `const end = Date.now() + 20; while (Date.now() < end) await post('/job'); return 'gave up'`
  await node.deploy('swift', script, undefined, { fast: true })

  t.is(await node.ask('swift'), 'gave up')
})

test('a sleep keeps its due time through a deployment, and holds no sandbox', async (t) => {
  const script = `await post('/start', ctx.now); ctx.log('once')
    await Promise.race([ctx.signal('nudge'), new Promise((done) => setTimeout(done, ${dayMs}))])
    await ctx.sleep(${40 * dayMs})`
  await node.deploy('nap', script)
  await node.http('/v1/messages', { receiver: 'nap/1' })
  await untilStatus('nap/1', 'waiting')
  const [, , timer] = (await show('nap/1')).steps as object[]

  await node.deploy('nap', script)
  await signal('nap/1', 'nudge')

  await until(() => show('nap/1'), /"waiting".*"waits_for":\["sleep","sleep"\]/)
  t.deepEqual(((await show('nap/1')).steps as object[])[2], timer)
  await until(() => !node.host.pool.has('nap/1'))
  t.is(JSON.stringify(await node.http('/v1/agents/nap/logs')).match(/once/g)?.length, 1)
})

test('the default policy outlasts ten minutes, and waits as long as the server says', (t) => {
  const after = (attempt: number, retryAfter?: string): number | null =>
    nextAttemptAt(defaultRetry, { attempt, key: 'k', now: 0, retryAfter })
  const pauses = Array.from({ length: defaultRetry.attempts }, (_, count) => after(count + 1))

  t.is(pauses.pop(), null)
  t.true(pauses.reduce((sum: number, ms) => sum + Number(ms), 0) > 600_000)
  t.deepEqual([after(1, '15'), after(1, new Date(90_000).toUTCString())], [15_000, 90_000])
  t.deepEqual(
    [after(1, 'soon'), after(1, '-5'), after(1, '9'.repeat(400))],
    [after(1), after(1), dayMs],
  )
})

test('a call that must wait long for its retry is listed with the reason, and holds no sandbox', async (t) => {
  const seen = await node.deploy('limited', `await post('/notify')`, () => ({
    status: 429,
    headers: { 'retry-after': '3600' },
  }))
  await node.http('/v1/messages', { receiver: 'limited/1', message_id: 'a@b%40' })
  await until(() => seen.length === 1 && !node.host.pool.has('limited/1'))

  t.like(await node.http('/v1/invocations?agent=limited&status=retrying'), {
    invocations: [{ id: 'limited/1@a%40b%2540', error: 'status 429' }],
  })
  const [step] = (await show('limited/1@a%40b%2540')).steps as { due_at: string }[]
  t.true(Date.parse(step?.due_at ?? '') > Date.now() + 3_000_000)
  t.like(await node.http('/v1/invocations?status=asleep'), { http: 400, code: 'ERR_STATUS' })
})

test('a call can opt out of retries, and one that cannot succeed is not retried', async (t) => {
  const seen = await node.deploy(
    'fallback',
    `const failed = (promise) => promise.then(({ status }) => status, ({ message }) => message)
     return Promise.all([
       ctx.fetch(url('/first'), { retry: false }), fetch(url('/second'), { retry: { attempts: 2, delayMs: 1 } }),
       post('/missing'), ctx.fetch('https://elsewhere.invalid'), ctx.fetch(url('/get'), { body: 'x' }),
       ctx.fetch(url('/typo'), { retry: { tries: 2 } }),
     ].map(failed))`,
    ({ path }) => (path === '/missing' ? 404 : 503),
  )

  t.regex(
    String(await node.ask('fallback')),
    /^503,503,404,.*may not reach.*cannot have body.*retry must be/,
  )
  t.is(seen.length, 4)
  await t.throwsAsync(node.deploy('typo', '', undefined, { retry: { attempts: 0 } }), {
    message: /retry must be/,
  })
})

test('a call that has lost a race is not retried after the handler has returned, but an unawaited one is', async (t) => {
  const seen = await node.deploy(
    'loser',
    `await Promise.race([post('/charge'), ctx.sleep(1)])
     await post('/cancel-booking')
     ctx.fetch(url('/notify'), { retry: { delayMs: 1 } })
     return 'too slow'`,
    ({ path }, earlier) => {
      if (path === '/charge') return { status: 503, headers: { 'retry-after': '3600' } }
      return path === '/notify' && to(earlier, path).length === 0 ? 503 : 'ok'
    },
  )

  t.is(await node.ask('loser/1'), 'too slow')
  t.deepEqual([to(seen, '/charge').length, to(seen, '/notify').length], [1, 2])
})

test('a final error is not tried again', async (t) => {
  await node.deploy('final', `throw new ctx.FinalError('no such order')`)

  t.regex(await askAs('final', 'final/1'), /FinalError: no such order/)
  t.like(await node.http('/v1/agents/final'), { failures: 1 })
})

test('a signal may come early, comes once, and answers every wait for its name', async (t) => {
  const gate = newGate()
  await node.deploy(
    'early',
    `await post('/slow'); return [ctx.invocationId, await ctx.signal('go'), await ctx.signal('go')]`,
    () => gate.opened,
  )
  const asked = askAs('e@1', 'early/ada@example.com')
  await untilStatus('early/ada@example.com', 'running')
  const id = 'early/ada@example.com@e%401'

  t.deepEqual(await signal(id, 'go', { by: 'bob' }), { http: 200, id })
  t.like(await signal(id, 'go', { by: 'bob' }), { http: 200 })
  t.like(await signal(id, 'go', 'other'), { http: 409, code: 'ERR_SIGNAL_CONFLICT' })
  t.like(await signal(id, 'big', 'x'.repeat(70_000)), { http: 413 })
  t.like(await signal(id, ''), { http: 400 })
  gate.open()

  t.deepEqual(JSON.parse(await asked), [id, { by: 'bob' }, { by: 'bob' }])
  t.like(await signal(id, 'go'), { http: 404, code: 'ERR_NO_INVOCATION' })
})

test('a wait for a signal or a reply can time out', async (t) => {
  await node.deploy('silent', `await ctx.signal('never')`)
  await node.deploy(
    'hasty',
    `const waits = [ctx.signal('go', { timeoutMs: 20 }), ctx.ask('silent/1', 1, { timeoutMs: 20 })]
     return Promise.all(waits.map((wait) => wait.catch(({ name }) => name)))`,
  )

  t.deepEqual(await node.ask('hasty/1'), ['TimeoutError', 'TimeoutError'])
})

test('a turn that asks a slow agent gives up its sandbox and its place, and gets the reply', async (t) => {
  await node.deploy('helper', `return ctx.signal('report')`)
  const script = `return content === 'quick' ? 'done' : ctx.ask('helper/1', 1)`
  await node.deploy('boss', script, undefined, { limits: { concurrency: 1 } })
  const asked = node.ask('boss/1')
  await untilStatus('boss/1', 'waiting')

  t.is(await node.ask('boss/2', 'quick'), 'done')
  t.false(node.host.pool.has('boss/1'))
  await signal('helper/1', 'report', 'the report')

  t.is(await asked, 'the report')
})

test('a cancelled turn compensates, and no replay brings it back', async (t) => {
  const seen = await node.deploy('trip', saga)
  const asked = askAs('trip', 'trip/1', 'approve')
  await untilStatus('trip/1', 'waiting')
  const queued = askAs('queued', 'trip/1')
  await untilStatus('trip/1@queued', 'queued')

  await cancel('trip/1@queued')
  await cancel('trip/1')

  for (const reply of await Promise.all([asked, queued])) t.regex(reply, /was cancelled/)
  t.is(pathsOf(seen), '/book /charge /cancel-booking')
  t.is(seen[2]?.body, 'CancelledError')
  t.like(await node.http('/v1/queues/replay', { conversation_id: 'trip' }), { replayed: 0 })
})

test('a cancellation lets the request under way end, and refuses to repeat the next', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'stubborn',
    `await post('/slow')
     for (let tries = 0; tries < 3; tries++) await post('/model', 'prompt', { attempt: String(tries) }).catch(() => {})
     await post('/undo'); return 'ended'`,
    () => gate.opened,
  )
  const asked = node.ask('stubborn/1')
  await until(() => seen.length === 1)

  await cancel('stubborn/1')
  t.like(await show('stubborn/1'), { status: 'cancelling' })
  gate.open()

  t.deepEqual([await asked, pathsOf(seen)], ['ended', '/slow /undo'])
})

test('a forced cancellation, or one in a long timer, ends the turn and keeps the state of its key', async (t) => {
  const seen = await node.deploy(
    'stuck',
    `if (content === 'hang') await post('/hang')
     if (content === 'doze') await new Promise((done) => setTimeout(done, ${dayMs}))
     ctx.state.set('count', (ctx.state.get('count') ?? 0) + 1); return ctx.state.get('count')`,
    () => newGate().opened,
  )
  await node.ask('stuck/1')

  const hanging = askAs('hang', 'stuck/1', 'hang')
  await until(() => seen.length === 1)
  await cancel('stuck/1', true)
  const dozing = askAs('doze', 'stuck/1', 'doze')
  await untilStatus('stuck/1@doze', 'waiting')
  await cancel('stuck/1')

  for (const reply of await Promise.all([hanging, dozing])) t.regex(reply, /was cancelled/)
  t.is(await node.ask('stuck/1'), 2)
})

test('a suspended agent makes no new call, and goes on where it was', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'runaway',
    `for (let n = 0; n < 3; n++) await post('/' + n)`,
    () => gate.opened,
  )
  const asked = node.ask('runaway/1')
  await until(() => seen.length === 1)

  await node.http('/v1/agents/runaway/suspend', {})
  gate.open()
  await until(() => !node.host.pool.has('runaway/1'))

  t.like(await show('runaway/1'), { status: 'suspended' })
  t.is(pathsOf(seen), '/0')
  await node.http('/v1/agents/runaway/resume', {})
  await asked
  t.is(pathsOf(seen), '/0 /1 /2')
})

test.serial(
  'a turn that runs again loads its module alike, and finds the same winner of a race',
  async (t) => {
    const [slow, last] = [newGate(), newGate()]
    const seen = await node.deploy(
      'hedge',
      `const offers = [post('/slow'), post('/fast')]
     const offer = (await Promise.race(offers)).body
     await post('/book', offer + ctx.now + Math.random() + loaded)
     await Promise.all(offers); await post('/last'); return offer`,
      ({ path }) => {
        if (path === '/book') slow.open()
        return { '/slow': slow.opened, '/last': last.opened }[path] ?? path
      },
    )
    const asked = node.ask('hedge')
    await until(() => pathsOf(seen), /last/)

    await node.host.pool.endAll()
    last.open()

    t.deepEqual([await asked, seen.length], ['/fast', 4])
  },
)
