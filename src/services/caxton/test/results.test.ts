import { hash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import test from 'ava'
import { CaxtonClient } from '../index.js'
import { findCascades } from '../observe/analysis.js'
import { createMetrics } from '../observe/metrics.js'
import { deadLetterShare } from '../state/dead-letter-shares.js'
import { retentionMs } from '../state/invocation-records.js'
import { until } from './support/commands.js'
import { OneNode } from './support/one-node.js'
import type { Reply } from './support/one-node.js'
import { message } from './support/replica.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const signal = (id: string, content: unknown): Promise<Reply> =>
  node.http('/v1/invocations/signal', { id, name: 'go', content })
const resultOf = (id: string, timeoutMs = 240_000): Promise<unknown> =>
  new CaxtonClient({ servers: [node.host.listening] }).result(id, { timeoutMs })

/** @returns a function that restores the present state. */
async function backUp(): Promise<() => Promise<void>> {
  const { machine, proposals } = node.host
  const bytes = await buffer(machine.snapshot())
  const sha256 = hash('sha256', bytes)
  return async () => {
    await proposals.storeCode({ sha256, offset: 0, totalBytes: bytes.length, bytes })
    await proposals.settle({ kind: 'restore', at: Date.now(), sha256 })
  }
}

test.serial(
  'metrics count invocations by status and turns by outcome, and time turns that make calls',
  async (t) => {
    await node.deploy(
      'watched',
      `await post('/' + ctx.key); if (content) await ctx.signal('go')`,
      ({ path }) => (path === '/down' ? { status: 503, headers: { 'retry-after': '3600' } } : 'ok'),
    )
    await node.ask('watched/done')
    await node.send('watched/down@1')
    await node.send('watched/up@1', true)
    await node.untilStatus('watched/down', 'retrying')
    await node.untilStatus('watched/up', 'waiting')

    const page = await createMetrics(node.host).metrics()

    t.regex(page, /status="waiting"} 1\n.*status="retrying"} 1\n/)
    t.regex(page, /^caxton_turns_total{outcome="completed"} 1$/m)
    t.notRegex(page, /^caxton_agent_message_latency_p99 0$/m)
  },
)

test.serial('a drain skips and names the messages that cannot be handled', async (t) => {
  await node.deploy('resting', '')
  await node.http('/v1/agents/resting/suspend', {})
  await node.send('resting@1')
  await node.send('watched/up@behind')

  const { left, skipped } = await node.http('/v1/queues/drain', { timeout: '1h' })

  t.is(left, 0)
  t.regex(JSON.stringify(skipped), /"waiting","messages":2.*"resting","reason":"suspended"/)
})

test.serial('the result of a sent message can be awaited and read by its id', async (t) => {
  await node.deploy('order', `return 'booked for ' + await ctx.signal('go')`)
  const id = 'order/ada@order-7'
  await node.send(id)
  await node.untilStatus(id, 'waiting')
  t.like(await node.http('/v1/invocations/result', { id, timeout_ms: 0 }), {
    status: 'waiting',
    reply: null,
  })
  t.like(await node.http('/v1/answers/order-7'), { code: 'ERR_NO_ANSWER' })
  const awaited = resultOf(id)

  await signal(id, 'ada')

  const content = 'booked for ada'
  t.is(await awaited, content)
  for (const name of ['order-7', encodeURIComponent(id)])
    t.like(await node.http(`/v1/answers/${name}`), { content })
  t.like(await node.invocation(id), { status: 'completed', result: content })
  t.is(await node.ask('order/ada', null, { message_id: 'order-7' }), content)
  t.like(await signal(id, 'ada'), { http: 200 })
  t.like(await signal(id, 'bob'), { http: 404 })
})

test.serial(
  'a reply to a sent message is its result, and a result that cannot be kept does not fail the turn',
  async (t) => {
    await node.deploy('odd', `if (content) ctx.reply('noted'); else return new Map()`, undefined, {
      capabilities: ['odd'],
    })
    await node.send('capability:odd@reply', true)
    await node.send('odd@map')

    t.deepEqual(
      [await resultOf('odd@reply'), await resultOf('capability:odd@reply')],
      ['noted', 'noted'],
    )
    t.regex(JSON.stringify(await resultOf('odd@map')), /unavailable.*Map/)
    t.is(node.host.machine.post.ledger.deadLetterCount, 0)
  },
)

test.serial(
  'after a restore, the calls of a turn and of its messages, timers and questions have the same keys',
  async (t) => {
    const seen = await node.deploy(
      'bill',
      `await post('/' + content.kind, [ctx.now, ctx.now / 1000, ctx.now + 864e5, new Date(), Math.random()])
     if (content.kind !== 'first') return
     await ctx.ask('bill/asked', { kind: 'asked' })
     for (const n of [1, 2]) ctx.send('bill/sent', { kind: 'sent', at: ctx.now })
     ctx.after(1, { kind: 'timer' })`,
    )
    await node.http('/v1/agents/bill/suspend', {})
    await node.send('bill@1', { kind: 'first' })
    const restore = await backUp()
    const run = async (): Promise<string[]> => {
      await node.http('/v1/agents/bill/resume', {})
      await until(() => seen.length === 5)
      return seen
        .splice(0)
        .map(({ key }) => key)
        .sort()
    }
    const keys = await run()

    await restore()

    t.deepEqual(await run(), keys)
    t.is(new Set(keys).size, 5)
  },
)

test.serial('after a restore, another call at the same step has another key', async (t) => {
  const seen = await node.deploy('fork', `await post(...await ctx.signal('go'))`)
  await node.send('fork@1')
  await node.untilStatus('fork', 'waiting')
  const restore = await backUp()

  for (const call of [
    ['/rpc', 'charge'],
    ['/rpc', 'refund'],
    ['/other', 'charge'],
  ]) {
    await signal('fork@1', call)
    await resultOf('fork@1')
    await restore()
  }

  t.is(new Set(seen.map(({ key }) => key)).size, 3)
})

test.serial(
  'the error cascade shows each asker below the failure that it met, and the canary sees them',
  async (t) => {
    const { outcomes, machine, id, trace } = node.host
    await node.deploy('database', `throw new ctx.FinalError('timeout')`)
    await node.deploy('shop', `return ctx.ask('database/1', 1)`)
    await node.deploy('front', `return ctx.ask('shop/1', 1)`)
    const since = Date.now()
    t.is(outcomes.judge(machine, id, since), null)

    await node.ask('front/1')

    const cascades = await findCascades(trace, since)
    t.is(cascades.length, 1)
    t.like(cascades, [
      { agent: 'database', followed: [{ agent: 'shop', followed: [{ agent: 'front' }] }] },
    ])
    t.regex(String(outcomes.judge(machine, id, since)), /3 of 3 invocations/)
  },
)

test.serial('an expired result differs from one that never existed', async (t) => {
  const at = Date.now() + retentionMs

  await node.host.proposals.settle({
    kind: 'cancel',
    format: 3,
    address: 'resting',
    message: '1',
    at,
    force: true,
  })

  const expired = { http: 410, code: 'ERR_EXPIRED' }
  t.like(await node.http('/v1/answers/order-7'), expired)
  t.like(await node.invocation('order/ada@order-7'), expired)
  t.like(await node.http('/v1/ask', { receiver: 'order/ada', message_id: 'order-7' }), expired)
  await t.throwsAsync(resultOf('order/ada@order-8'), { code: 'ERR_NO_INVOCATION' })
  // The dead letter of the FinalError has expired too.
  t.is(node.host.machine.post.ledger.deadLetterCount, 2)
})

test.serial(
  'an instance with too many dead letters is refused and then paused, and no letter is dropped',
  async (t) => {
    const { proposals, machine } = node.host
    await node.deploy('noisy', `return 'ran'`)
    const lost = Array.from({ length: 2 * deadLetterShare.count }, (_, n) =>
      message(`lost-${n}`, { sender: 'noisy', receiver: 'nobody' }),
    )
    const messages = [...lost, message('accepted', { receiver: 'noisy' })]

    await proposals.propose({ kind: 'replay', at: Date.now(), messages })

    t.is(machine.post.ledger.deadLetterCount, lost.length + 2)
    t.like(await node.send('noisy@new'), { http: 507, code: 'dead-letters-full' })
    t.like(await node.send('odd@new'), { http: 202 })
    t.is(await node.ask('noisy/healthy'), 'ran')
    t.like(await node.invocation('noisy@accepted'), { status: 'paused' })
    t.regex(
      JSON.stringify(await node.http('/v1/cluster')),
      /DEGRADED.*noisy is paused.*noisy has 200%/,
    )
    t.like(await node.http('/v1/queues/discard', {}), { http: 400 })
    t.like(await node.http('/v1/queues/discard', { app: 'noisy' }), { discarded: lost.length })
    t.is(await resultOf('noisy@accepted'), 'ran')
    t.like(await node.http('/v1/cluster'), { status: 'HEALTHY (majority partition)' })
    t.like(await node.invocation('nobody@lost-7'), { status: 'discarded' })
  },
)

test.serial(
  'a failing key does not hold up the agent that asks it for all customers',
  async (t) => {
    await node.deploy('sync', `return 'synced'`)
    await node.deploy(
      'router',
      `return ctx.ask('sync/' + content, 1).catch(({ message }) => message)`,
    )
    const messages = Array.from({ length: deadLetterShare.count }, (_, n) =>
      message(`eve-${n}`, { sender: 'sync/eve', receiver: 'nobody' }),
    )

    await node.host.proposals.propose({ kind: 'replay', at: Date.now(), messages })

    t.regex(String(await node.ask('router', 'eve')), /dead.letters/)
    t.is(await node.ask('router', 'bob'), 'synced')
  },
)
