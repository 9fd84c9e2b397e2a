import test from 'ava'
import { until } from './support/commands.js'
import { OneNode } from './support/one-node.js'

test('while the gate is closed, keys and timer ids are refused, and what began then ends under its old keys', async (t) => {
  t.timeout(300_000)
  const node = new OneNode()
  await node.open()
  t.teardown(() => node.close())
  Object.defineProperty(node.host, 'format', { value: undefined, configurable: true })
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
  t.false(node.host.machine.hasSeenFormat)

  Reflect.deleteProperty(node.host, 'format')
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
