import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'
import type { Seen } from './support/one-node.js'
import { busy, callsOf, saga } from './support/sagas.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const cancel = (id: string): Promise<unknown> => node.http('/v1/invocations/cancel', { id })
const hang = (): Promise<string> => newGate().opened

const countOf = (seen: readonly Seen[], wanted: string): number =>
  seen.filter(({ path }) => path === wanted).length
const helpers = `const must = async (path, options) => {
    if (!(await ctx.fetch(url(path), options)).ok) throw new Error('refused')
  }
  const often = { retry: { attempts: 1000, delayMs: 20, delayMsMax: 20 } }
  if (ctx.key === 'child') return ctx.signal('never');`

const siblings = {
  first: `must('/down', often)`,
  later: `must('/open').then(() => must('/down', often))`,
}

for (const [name, sibling] of Object.entries(siblings)) {
  test(`the ${name} request of a rejected Promise.all is not retried behind the compensation`, async (t) => {
    const gate = newGate()
    const seen = await node.deploy(
      name,
      `${helpers}
       try { await Promise.all([${sibling}, must('/bad')]) } catch { await post('/undo'); await post('/notify') }`,
      ({ path }) =>
        path === '/down'
          ? 503
          : path === '/bad'
            ? gate.opened.then(() => 402)
            : setTimeout(300, 'ok'),
    )
    await node.send(`${name}@m`)
    await until(() => countOf(seen, '/down') > 0)

    gate.open()

    await node.statusAtEnd(`${name}@m`)
    // One attempt may have been under way.
    t.true(countOf(seen.slice(callsOf(seen).indexOf('/undo')), '/down') <= 1)
  })
}

test('a request of a rejected Promise.all is retried once the agent awaits it again', async (t) => {
  await node.deploy(
    'again',
    `${helpers}
     ctx.signal('never'); await post('/start')
     const job = must('/down', often)
     try { await Promise.all([job, must('/bad')]) } catch { await must('/log', { signal: AbortSignal.timeout(864e5) }) }
     return Promise.race([job, ctx.signal('stop')]).then(() => 'done')`,
    ({ path }, earlier) => {
      if (path !== '/down') return path === '/bad' ? 402 : 'ok'
      const logged = callsOf(earlier).indexOf('/log')
      return logged >= 0 && earlier.length > logged + 2 ? 'ok' : 503
    },
  )

  t.is(await node.ask('again'), 'done')
})

test('a replayed turn that returns after a rejected Promise.all still sends each of its requests', async (t) => {
  const seen = await node.deploy(
    'mailer',
    `${helpers} await Promise.all(Array.from({ length: 80 }, (_, n) => must('/' + n))).catch(() => must('/log'))`,
    ({ path }, earlier) =>
      ['/0', '/log'].includes(path) && countOf(earlier, path) === 0 ? 400 : 'ok',
  )
  await node.ask('mailer', null, { message_id: 'm' })

  await node.http('/v1/queues/replay', { app: 'mailer' })

  t.is(await node.statusAtEnd('mailer@m'), 'completed')
  t.is(new Set(callsOf(seen)).size, 81)
})

test('a cancellation stops a branch that ignores it', async (t) => {
  const seen = await node.deploy(
    'stubborn',
    `const loop = async () => { await ctx.signal('a').catch(() => {}); for (let n = 0; n < 50; n++) await post('/' + n) }
     await Promise.all([ctx.signal('b'), loop()])`,
  )
  await node.send('stubborn@m')
  await node.untilStatus('stubborn@m', 'waiting')

  await cancel('stubborn@m')

  t.is(await node.statusAtEnd('stubborn@m'), 'cancelled')
  t.is(seen.length, 4)
})

test('the replay of a failed compensation does not resume the cancelled calls', async (t) => {
  const seen = await node.deploy(
    'resumed',
    saga(`await Promise.all([ctx.signal('a'), post('/pay')])`),
    ({ path }, earlier) =>
      path === '/pay' ? busy : path === '/undo' && countOf(earlier, path) === 0 ? 402 : 'ok',
  )
  await node.send('resumed@m')
  await node.untilStatus('resumed@m', 'retrying')
  await cancel('resumed@m')
  await node.statusAtEnd('resumed@m')

  await node.http('/v1/queues/replay', { id: 'resumed@m' })

  await node.statusAtEnd('resumed@m')
  t.deepEqual([countOf(seen, '/pay'), countOf(seen, '/undo')], [1, 2])
})

test('a replay does not repeat a parallel request that was compensated for', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'trip',
    `${helpers}
     try { await Promise.all([must('/hotel'), must('/flight')]) } catch { await must('/undo') }`,
    ({ path }, earlier) => {
      if (path === '/undo') gate.open()
      if (countOf(earlier, path) > 0) return 'ok'
      return path === '/flight' ? gate.opened.then(() => 402) : 402
    },
  )
  await node.send('trip@m')
  t.is(await node.statusAtEnd('trip@m'), 'failed')

  await node.http('/v1/queues/replay', { app: 'trip' })

  t.is(await node.statusAtEnd('trip@m'), 'completed')
  t.deepEqual(callsOf(seen).sort(), ['/flight', '/hotel', '/undo', '/undo'])
})

const endings = {
  compensating: saga(
    `await Promise.all([ctx.ask('compensating/child', 1, { cancelWithCaller: true }), must('/bad')])`,
  ),
  aborting: `const controller = new AbortController(), { signal } = controller
    try { await Promise.all([ctx.ask('aborting/child', 1, { signal, cancelWithCaller: true }), must('/hang', { signal }), must('/bad')]) }
    finally { controller.abort() }`,
}

for (const [name, body] of Object.entries(endings)) {
  test(`a turn that fails after ${name} cancels a question that opts in`, async (t) => {
    const gate = newGate()
    await node.deploy(name, helpers + body, ({ path }) =>
      path === '/hang' ? hang() : path === '/bad' ? gate.opened.then(() => 402) : 'ok',
    )
    await node.send(`${name}/parent@m`)
    await node.untilStatus(`${name}/child`, 'waiting')

    gate.open()

    t.is(await node.statusAtEnd(`${name}/parent@m`), 'failed')
    await until(() => node.http(`/v1/invocations?agent=${name}/child&status=cancelled`), /@ask-/)
  })
}

test('every branch of a cancelled Promise.all finishes its compensation', async (t) => {
  const seen = await node.deploy(
    'branches',
    `${helpers}
     await Promise.all([ctx.signal('idle'), ...['a', 'b'].map(async (name) => {
       try { await ctx.signal(name) } finally { await must('/refund-' + name, often); await ctx.sleep(5); await must('/undo-' + name) }
     })])`,
    ({ path }, earlier) => (path === '/refund-b' && countOf(earlier, path) < 5 ? 503 : 'ok'),
  )
  await node.send('branches@m')
  await node.untilStatus('branches@m', 'waiting')

  await cancel('branches@m')

  t.is(await node.statusAtEnd('branches@m'), 'cancelled')
  t.deepEqual([countOf(seen, '/undo-a'), countOf(seen, '/undo-b')], [1, 1])
})

test('a turn that starts too many calls at once sends none, and can compensate', async (t) => {
  const seen = await node.deploy(
    'wide',
    saga(`await Promise.all(Array.from({ length: 2100 }, (_, n) => post('/' + n)))`),
    undefined,
    { limits: { memoryBytes: 2 ** 26, turnMs: 60_000 } },
  )

  await node.ask('wide')

  t.deepEqual(callsOf(seen), ['/book', '/undo LimitError'])
})
