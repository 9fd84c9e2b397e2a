import test from 'ava'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'

test('while the gate is closed, keys and timer ids are refused, and what began then ends under its old keys', async (t) => {
  t.timeout(300_000)
  const node = new OneNode()
  await node.open({ format: undefined })
  t.teardown(() => node.close())
  await node.deploy('other', `ctx.cancel('timer')`)
  let isDown = true
  const seen = await node.deploy(
    'old',
    `if (content === 'later') return ctx.after(864e5, 'timer')
     if (!(await post('/pay', ctx.now + ' ' + Math.random())).ok) throw new Error('down')`,
    () => (isDown ? 503 : 'ok'),
  )

  t.like(await node.http('/v1/messages', { receiver: 'old/key' }), {
    http: 409,
    code: 'ERR_GATE_CLOSED',
  })
  t.is(await node.ask('old', 'later', { message_id: 'taken' }), null)
  t.like(await node.http('/v1/ask', { receiver: 'other', message_id: 'taken' }), {
    http: 409,
    code: 'id-conflict',
  })
  const failures = await Promise.all([
    node.ask('other'),
    node.ask('old', 'pay', { message_id: 'pay', conversation_id: 'pay' }),
  ])
  t.regex(JSON.stringify(failures), /timer ids need the feature gate.*down/)
  t.is(node.host.machine.seenFormat, undefined)

  node.openGates()
  isDown = false
  await node.host.proposals.settle({
    kind: 'revive',
    at: Date.now(),
    conversation: 'pay',
    since: 0,
  })

  await until(() => node.http('/v1/answers/pay'), /"inform"/)
  t.deepEqual(
    seen,
    Array.from({ length: 5 }, () => seen[0]),
  )
})

test('an agent gets the new rules with its next deployment, and a turn in flight ends under its old ones', async (t) => {
  t.timeout(300_000)
  const node = new OneNode()
  await node.open({ format: 2 })
  t.teardown(() => node.close())
  const gate = newGate()
  const script = (version: string): string =>
    `const start = ctx.now; const { status } = await post('/' + content)
     return ['${version}', status, ctx.now > start]`
  const seen = await node.deploy('old', script('old'), ({ path }, earlier) => {
    if (path === '/held') return gate.opened.then(() => 503)
    return earlier.some((one) => one.path === path) ? 'ok' : 503
  })
  await node.deploy('waits', `return ctx.signal('go').catch(({ message }) => message)`)
  t.regex(String(await node.ask('waits')), /deploy it again once the feature gate/)
  t.like(await node.http('/v1/invocations/cancel', { id: 'old' }), { code: 'ERR_GATE_CLOSED' })
  await t.throwsAsync(node.deploy('eager', '', undefined, { retry: false }), {
    message: /feature gate/,
  })
  const held = node.ask('old/held', 'held')
  await until(() => seen.length === 1)

  node.openGates()
  t.deepEqual(await node.ask('old/before', 'before'), ['old', 503, false])
  await node.deploy('old', script('new'), ({ path }, earlier) =>
    earlier.some((one) => one.path === path) ? 'ok' : 503,
  )
  gate.open()

  t.deepEqual(await held, ['old', 503, false])
  t.deepEqual(await node.ask('old/after', 'after'), ['new', 200, true])
})

test('an agent of an earlier release handles its next message when a sleeping turn is cancelled', async (t) => {
  t.timeout(300_000)
  const node = new OneNode()
  await node.open({ format: 2 })
  t.teardown(() => node.close())
  const seen = await node.deploy(
    'old',
    `if (content === 'doze') await Promise.all([new Promise((done) => setTimeout(done, 864e5)), post('/')])
     return content`,
  )
  node.openGates()
  const dozing = node.ask('old', 'doze')
  const journal = (): unknown => node.host.machine.residents.get('old')?.mailbox[0]?.answers
  await until(() => seen.length === 1 && JSON.stringify(journal()).includes('status'))

  await node.http('/v1/invocations/cancel', { id: 'old' })

  t.regex(JSON.stringify(await dozing), /was cancelled/)
  t.is(await node.ask('old', 'next'), 'next')
})

test('replies, dead letters and waiting turns outlast the move to records', async (t) => {
  t.timeout(300_000)
  const node = new OneNode()
  await node.open({ format: 3 })
  t.teardown(() => node.close())
  let status = 400
  const seen = await node.deploy(
    'old',
    `if (content === 'ask') return ctx.ask('old/child', 'wait')
     if (content === 'wait') return ctx.signal('go', 1)
     if (content === 'pay' && !(await post('/pay')).ok) throw new Error('declined')
     return content`,
    () => status,
  )
  await node.ask('old/done', 'hello', { message_id: '1' })
  await node.ask('old/failed', 'pay', { message_id: '1' })
  await node.send('old/parent@1', 'ask')
  await node.untilStatus('old/child', 'waiting')
  t.is(node.host.machine.post.records, undefined)
  t.like(await node.http('/v1/queues/discard', { app: 'old' }), { code: 'ERR_GATE_CLOSED' })

  node.openGates()
  status = 200
  await node.http('/v1/invocations/signal', { id: 'old/child', name: 'go', content: 'went' })
  await node.http('/v1/queues/replay', { app: 'old' })

  for (const [key, content] of Object.entries({ done: 'hello', failed: 'pay', parent: 'went' }))
    t.like(await node.http('/v1/invocations/result', { id: `old/${key}@1` }), {
      status: 'completed',
      reply: { content },
    })
  t.deepEqual(seen, [seen[0], seen[0]])
})
