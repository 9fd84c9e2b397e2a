import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { cancelsWithCaller } from '../invocations/cancel-with-caller.js'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'
import type { Reply } from './support/one-node.js'
import { busy, callsOf, saga } from './support/sagas.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const cancel = (id: string): Promise<Reply> => node.http('/v1/invocations/cancel', { id })

test('a request that fails during a cancellation does not cost the turn its compensation', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'declined',
    `try { if (!(await post('/charge')).ok) throw new Error('declined') }
     catch (error) { await post('/undo', error.name); throw error }`,
    ({ path }) => (path === '/charge' ? gate.opened.then(() => 402) : 'ok'),
  )
  const asked = node.ask('declined/1')
  await until(() => seen.length === 1)

  await cancel('declined/1')
  gate.open()

  t.regex(JSON.stringify(await asked), /was cancelled/)
  t.deepEqual(
    seen.map(({ path, body }) => `${path} ${body}`),
    ['/charge ', '/undo CancelledError'],
  )
})

test('a node that stops sends a waiting client to another node', async (t) => {
  const stopping = new OneNode()
  await stopping.open()
  const seen = await stopping.deploy('slow', `await post('/work')`, () => newGate().opened)
  const asked = stopping.http('/v1/ask', { receiver: 'slow', content: null })
  await until(() => seen.length === 1)

  await stopping.host.close()

  t.like(await asked, { http: 503, code: 'ERR_UNREACHABLE' })
  await stopping.close()
})

const bodies = {
  long: `'x'.repeat(200) + action + 'x'.repeat(200)`,
  binary: `new Uint8Array([255, ...new TextEncoder().encode(action)])`,
}

for (const [name, body] of Object.entries(bodies)) {
  test(`a compensation with a ${name} body is not taken for a repetition of the cancelled request`, async (t) => {
    const seen = await node.deploy(
      name,
      `const call = (action) => fetch(url('/rpc'), { method: 'POST', body: ${body} })
         .then(({ status }) => status, ({ name }) => name)
       return [await call('book'), await call('book'), await call('undo')]`,
      ({ body }) =>
        body.includes('book') ? { status: 503, headers: { 'retry-after': '3600' } } : 'ok',
    )
    const asked = node.ask(`${name}/1`)
    await until(() => seen.length === 1)

    await cancel(`${name}/1`)

    t.deepEqual(await asked, ['CancelledError', 'CancelledError', 200])
  })
}

const logsOf = async (agent: string): Promise<string> =>
  JSON.stringify(await node.http(`/v1/agents/${agent}/logs`))
/** The key `parent` runs the saga, and any other waits until it is cancelled. */
const family = (middle: string): string =>
  saga(
    middle,
    `if (ctx.key !== 'parent') try { await ctx.signal('never') } finally { await ctx.sleep(content); await post('/refund', ctx.key) }`,
  )

test('all asked turns compensate before their cancelled asker does', async (t) => {
  const seen = await node.deploy(
    'tour',
    family(`await Promise.all([ctx.ask('tour/a', 1), ctx.ask('tour/b', 200)])`),
  )
  await node.send('tour/parent@1')
  for (const child of ['tour/a', 'tour/b']) await node.untilStatus(child, 'waiting')
  t.like(await node.invocation('tour/a'), { parent: 'tour/parent@1' })

  await cancel('tour/parent')

  await node.untilStatus('tour/parent@1', 'cancelled')
  t.deepEqual([seen.length, callsOf(seen).at(-1)], [4, '/undo CancelledError'])
  t.like(await cancel('tour/parent@1'), { http: 200 })
})

test('a forced cancellation reaches the asked turn', async (t) => {
  const seen = await node.deploy('forced', family(`await ctx.ask('forced/a', 1)`))
  await node.send('forced/parent@1')
  await node.untilStatus('forced/a', 'waiting')

  await node.http('/v1/invocations/cancel', { id: 'forced/parent', force: true })

  await until(() => seen.length === 2)
  t.deepEqual(callsOf(seen), ['/book', '/refund a'])
})

for (const [name, option] of Object.entries({
  expiring: 'timeoutMs: 300',
  aborted: 'signal: AbortSignal.timeout(300)',
})) {
  test(`an ${name} question that opts in cancels the asked turn`, async (t) => {
    const seen = await node.deploy(
      name,
      family(`await ctx.ask('${name}/a', 1, { ${option}, cancelWithCaller: true })`),
    )

    await node.ask(`${name}/parent`)

    await until(() => node.http(`/v1/invocations?agent=${name}/a&status=cancelled`), /@ask-/)
    t.true(callsOf(seen).includes('/undo TimeoutError'))
  })

  test(`the asked turn of an ${name} question goes on, and a replay of its asker gets the reply`, async (t) => {
    const [agent, gate] = [`${name}-order`, newGate()]
    const seen = await node.deploy(
      agent,
      `await post('/charge'); await post('/ship')`,
      () => gate.opened,
    )
    await node.deploy(
      `${agent}-front`,
      `await ctx.ask('${agent}', 1, { ${option.replace('300', '1500')} })`,
    )
    await node.send(`${agent}-front@1`)
    t.is(await node.statusAtEnd(`${agent}-front@1`), 'failed')

    gate.open()

    await until(async () => {
      await node.http('/v1/queues/replay', { app: `${agent}-front` })
      return (await node.statusAtEnd(`${agent}-front@1`)) === 'completed'
    })
    t.deepEqual(callsOf(seen), ['/charge', '/ship'])
  })
}

const locking = `await post('/lock'); try { await post('/work') } finally { await post('/unlock') }`

test('the call in a finally block that a cancellation has stopped can be replayed', async (t) => {
  const gate = newGate()
  const seen = await node.deploy('locker', locking, ({ path }) =>
    path === '/work' ? gate.opened : 'ok',
  )
  await node.send('locker@1')
  await until(() => seen.length === 2)

  await cancel('locker@1')
  gate.open()

  t.is(await node.statusAtEnd('locker@1'), 'failed')
  await node.http('/v1/queues/replay', { id: 'locker@1' })
  t.is(await node.statusAtEnd('locker@1'), 'completed')
  t.deepEqual(callsOf(seen), ['/lock', '/work', '/unlock'])
})

test('each format keeps its rules for callers, cancelled turns and a FinalError', async (t) => {
  const old = new OneNode()
  await old.open({ format: 3 })
  t.teardown(() => old.close())
  const outcomes = []

  for (const format of [3, 4, 5] as const) {
    const name = `format${format}`
    old.limitFormat(format)
    await old.deploy(
      name,
      `if (content) throw new ctx.FinalError(); await post('/book'); await ctx.signal('never')`,
    )
    await old.ask(name, true)
    await old.send(`${name}@1`)
    await old.untilStatus(name, 'waiting')
    await old.http('/v1/invocations/cancel', { id: name })
    await until(async () => (await old.invocation(name)).http === 404)
    const letters = old.host.machine.post.ledger
      .deadLetters()
      .filter(({ message }) => message.receiver === name)
    outcomes.push(
      letters.map(({ expires, wasCancelled }) =>
        expires ? 'expires' : wasCancelled ? 'cancelled' : 'kept',
      ),
    )
  }

  t.deepEqual(outcomes, [['kept'], ['kept'], ['expires', 'cancelled']])
  t.deepEqual(
    [3, 4, 5].map((format) => cancelsWithCaller(old.host.machine, `format${format}/key`)),
    [false, true, false],
  )
})

test('a compensation that a cancellation has stopped is kept, and only its id replays it', async (t) => {
  const seen = await node.deploy('cruise', saga(`throw new Error('sold out')`), (_, { length }) =>
    length === 1 ? busy : 'ok',
  )
  await node.send('cruise/1@1')
  await node.untilStatus('cruise/1', 'retrying')

  await cancel('cruise/1')

  await node.untilStatus('cruise/1@1', 'failed')
  t.regex(String((await node.invocation('cruise/1@1')).error), /before POST .*undo succeeded/)
  t.like(await node.http('/v1/queues/replay', { app: 'cruise' }), { replayed: 0, skipped: 1 })
  await node.http('/v1/queues/replay', { id: 'cruise/1@1' })
  await until(() => seen.length === 3)
  t.deepEqual(seen[2], seen[1])
})

for (const [http, status] of [
  [402, 'failed'],
  [404, 'cancelled'],
] as const) {
  test(`a cancelled turn whose compensation gets ${http} ends as ${status}`, async (t) => {
    const id = `undo-${http}@1`
    await node.deploy(`undo-${http}`, saga(`await ctx.signal('never')`), ({ path }) =>
      path === '/undo' ? http : 'ok',
    )
    await node.send(id)
    await node.untilStatus(id, 'waiting')

    await cancel(id)

    t.is(await node.statusAtEnd(id), status)
  })
}

test('a compensation for an aborted request is kept when a cancellation stops it', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'refunder',
    saga(
      `await fetch(url('/hang'), { signal: AbortSignal.timeout(20) }).finally(() => post('/refund'))`,
    ),
    ({ path }) => (path === '/book' ? 'ok' : gate.opened),
  )
  await node.send('refunder@1')
  await until(() => callsOf(seen).includes('/refund'))

  await cancel('refunder@1')
  gate.open()

  t.is(await node.statusAtEnd('refunder@1'), 'failed')
})

test('a replay leaves out an asked turn for whose failure its asker has compensated', async (t) => {
  await node.deploy('till', `throw new ctx.FinalError('declined')`)
  await node.deploy('buyer', `await ctx.ask('till', 1).catch(() => post('/undo'))`)
  await node.ask('buyer')

  t.like(await node.http('/v1/queues/replay', { app: 'till' }), { replayed: 0, skipped: 1 })
})

const streams = [
  { type: 'text/event-stream', isRedeployed: false },
  { type: 'text/plain', isRedeployed: false },
  { type: 'application/x-ndjson', isRedeployed: true },
]

for (const { type, isRedeployed } of streams) {
  test(`a cancellation aborts a response that streams ${type}${isRedeployed ? ', also after a deployment' : ''}`, async (t) => {
    const model = createServer()
    await once(model.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => model.close().closeAllConnections())
    const origin = `http://127.0.0.1:${(model.address() as AddressInfo).port}`
    const name = type.replace('/', '-')
    await node.deploy(
      name,
      `return fetch('${origin}').then((got) => got.text()).catch(({ name }) => name)`,
      undefined,
      { hosts: [origin] },
    )
    const asked = node.ask(name)
    const [, response] = (await once(model, 'request')) as [unknown, ServerResponse]
    response.writeHead(200, { 'content-type': type }).write('data: token\n\n')
    if (isRedeployed) await node.deploy(name, `return 'new code'`, undefined, { hosts: [origin] })

    await Promise.all([cancel(name), once(response, 'close')])

    t.is(await asked, 'CancelledError')
  })
}

test('a request that has lost a race is not retried behind its compensation', async (t) => {
  const seen = await node.deploy(
    'ride',
    `await Promise.race([ctx.fetch(url('/pay'), { retry: { attempts: 1000, delayMs: 20, delayMsMax: 20 } }), ctx.sleep(50)])
     await post('/undo'); await ctx.signal('choice'); return 'ended'`,
    ({ path }) => (path === '/pay' ? 503 : 'ok'),
  )
  const asked = node.ask('ride')
  await until(() => callsOf(seen).includes('/undo') && !node.host.pool.has('ride'))

  await node.http('/v1/invocations/signal', { id: 'ride', name: 'choice' })

  t.is(await asked, 'ended')
  // One attempt may have been under way.
  t.true(callsOf(seen).slice(-2).includes('/undo'))
})

test('a request that is awaited or raced again after a lost race is still retried', async (t) => {
  await node.deploy(
    'beat',
    `const job = ctx.fetch(url('/' + content), { retry: { delayMs: 100 } })
     while ((await Promise.race([job, ctx.sleep(30)])) === null) {
       await post('/progress')
       if (content === 'once') break
     }
     return (await job).status`,
    ({ path }, earlier) =>
      path !== '/progress' && earlier.filter((one) => one.path === path).length < 2 ? 503 : 'ok',
  )

  t.deepEqual([await node.ask('beat', 'once'), await node.ask('beat', 'often')], [200, 200])
})

test('a turn that exceeds its calls or their size can still compensate', async (t) => {
  const many = await node.deploy(
    'many',
    saga(
      `for (let n = 0; n < 995; n++) ctx.signal('never').catch(() => {}); for (;;) await post('/poll')`,
    ),
  )
  const large = await node.deploy(
    'large',
    saga(`for (;;) await post('/page')`),
    ({ path }) => (path === '/page' ? 'x'.repeat(6e6) : 'ok'),
    { limits: { memoryBytes: 2 ** 27, turnMs: 60_000 } },
  )

  t.regex(JSON.stringify(await node.ask('many')), /more than 1000 calls/)
  t.regex(JSON.stringify(await node.ask('large')), /more than 16777216 bytes/)
  for (const seen of [many, large]) t.is(callsOf(seen).at(-1), '/undo LimitError')
})

test('a deployment names the turns that lose a host, which pause until it is granted again', async (t) => {
  const script = saga(`await ctx.signal('go'); await post('/charge')`)
  const seen = await node.deploy('moved', script)
  await node.send('moved/1@1')
  await node.untilStatus('moved/1', 'waiting')

  const { warnings } = await node.http('/v1/agents', {
    agents: [{ name: 'moved', code: btoa('export default () => {}') }],
  })
  await node.http('/v1/invocations/signal', { id: 'moved/1', name: 'go' })

  t.regex(String(warnings), /no longer granted to moved.*moved\/1@1/)
  await node.untilStatus('moved/1', 'paused')
  await node.deploy('moved', script)
  await node.untilStatus('moved/1@1', 'completed')
  t.deepEqual(callsOf(seen), ['/book', '/charge'])
})

test('a message that a wait holds back gets a warning', async (t) => {
  await node.deploy('expense', `ctx.send('mailer', 1); await ctx.signal('approval')`)

  await node.send('expense@1')

  await node.untilStatus('expense', 'waiting')
  t.regex(await logsOf('expense'), /message to mailer leaves only when the turn ends.*ctx.ask/)
})
