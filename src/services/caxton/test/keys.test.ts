import test from 'ava'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const times = <Value>(
  count: number,
  make: (position: number) => Value,
): Promise<Awaited<Value>[]> =>
  Promise.all(Array.from({ length: count }, (_, position) => make(position)))

const counting = `const count = (ctx.state.get('count') ?? 0) + 1; ctx.state.set('count', count)`

test('40 keys wait for their model at the same time', async (t) => {
  const gate = newGate()
  await node.deploy('chat', `await post('/model'); return ctx.key`, (_, earlier) => {
    if (earlier.length === 39) gate.open()
    return gate.opened
  })

  t.deepEqual(await times(40, (n) => node.ask(`chat/c${n}`)), await times(40, (n) => `c${n}`))
})

// Alone, because a key that waits five seconds for its answer gives up its place.
test.serial(
  'no more keys run than the limit, and a key that they ask is not kept waiting',
  async (t) => {
    let [open, most] = [0, 0]
    await node.deploy(
      'few',
      `if (ctx.key === 'shared') { ${counting}; return count }
     await post('/enter'); const count = await ctx.ask('few/shared', 1); await post('/leave'); return count`,
      ({ path }) => {
        open += path === '/enter' ? 1 : -1
        most = Math.max(most, open)
        return 'ok'
      },
      { limits: { concurrency: 2 } },
    )

    const counts = await times(12, (n) => node.ask(`few/${n}`))

    t.is(new Set(counts).size, 12)
    t.true(most <= 2)
  },
)

test('a key that is always busy, or waits for room, does not keep the others from their turns', async (t) => {
  await node.deploy(
    'busy',
    `if (content === 'spin') return ctx.send('busy/spinner', 'spin')
     if (content === 'feed') return ctx.send('busy/sum', 'add')
     if (content === 'start') for (let n = 0; n < 20; n++) ctx.send('busy/feeder' + n, 'feed')
     if (content === 'add') { ${counting} }`,
    undefined,
    { limits: { concurrency: 1, mailbox: 2 } },
  )
  await node.ask('busy/spinner', 'spin')

  await node.ask('busy/other', 'start')

  await until(() => node.http('/v1/agents/busy/keys/sum'), /"count":20/)
  t.like(await node.http('/v1/agents/busy', undefined, 'DELETE'), { status: 'deleted' })
})

test('each key has the whole limit of state, and keeps it when its sandbox is gone', async (t) => {
  await node.deploy(
    'history',
    `ctx.state.set('text', 'x'.repeat(20480)); ${counting}; return count`,
  )

  for (const round of [1, 2])
    t.deepEqual(new Set(await times(300, (n) => node.ask(`history/${n}`))), new Set([round]))
  t.is(await node.ask('history'), 1)
})

test('an operator lists, inspects and deletes keys', async (t) => {
  await node.deploy(
    'cart',
    `if (content) { ${counting}; ctx.after(864e5, 0, { id: 'expiry' }); return count }`,
  )
  const long = `ä /?${'x'.repeat(110)}`
  for (const key of ['b', 'a/1', 'a/1', long]) await node.ask(`cart/${key}`, 1)
  await node.ask('cart/leaves-nothing')

  t.like(await node.http('/v1/agents/cart'), { keys: 3, messages: 5, waiting: 0 })
  t.like(await node.http('/v1/agents/cart/keys'), {
    keys: [{ key: 'a/1', messages: 2, timers: 1 }, { key: 'b' }, { key: long }],
    next: null,
  })
  t.like(await node.http('/v1/agents/cart/keys?after=a/1'), { keys: [{ key: 'b' }] })
  t.like(await node.http(`/v1/agents/cart/keys/${encodeURIComponent(long)}`), {
    state: { count: 1 },
    next_timers: [{ id: 'expiry' }],
  })
  t.like(await node.http('/v1/agents/cart/keys/a/1', undefined, 'DELETE'), { status: 'deleted' })
  t.like(await node.http('/v1/agents/cart/keys/a/1'), { http: 404, code: 'ERR_NO_KEY' })
  t.deepEqual([await node.ask('cart/a/1', 1), await node.ask('cart/b', 1)], [1, 2])
  for (const receiver of ['cart/', 'nobody/a', '/a'])
    t.like(await node.http('/v1/messages', { receiver }), { http: 404, code: 'agent-not-found' })
})

test('the turns of keys replay on their own states', async (t) => {
  await node.deploy('tally', `${counting}; return count`)
  for (const key of ['a', 'b', 'a']) await node.ask(`tally/${key}`, 1, { conversation_id: 'tally' })
  await node.ask('tally/a')

  await t.notThrowsAsync(
    until(() => node.http('/v1/replay', { conversation_id: 'tally' }), /("verdict":"equal".*){3}/),
  )
})

test('bad messages hold up no other conversation, with or without keys', async (t) => {
  await node.deploy('strict', `${counting}; return content.email.toLowerCase()`)
  // Without state, the key would vanish when its message becomes a dead letter.
  await node.ask('strict/0', { email: 'C' })
  await times(5, () => node.http('/v1/messages', { receiver: 'strict', content: {} }))
  await times(8, (n) => node.http('/v1/messages', { receiver: `strict/${n}`, content: {} }))
  await until(() => node.http('/v1/agents/strict'), /"status":"failed"/)

  t.is(await node.ask('strict/good', { email: 'A' }), 'a')
  t.not(node.host.machine.residents.get('strict')?.agent.brokenUntil, 0)
  t.is(await node.ask('strict', { email: 'B' }), 'b')
  await until(
    () => node.http('/v1/agents/strict/keys/0'),
    /"failures":[1-4],"last_error":"TypeError/,
  )
})

test('a key handles nothing else while one of its calls is retried', async (t) => {
  const seen = await node.deploy(
    'account',
    `${counting}; await post('/charge', String(count)); if (!(await post('/mail')).ok) throw new Error('no mail'); return count`,
    (_, earlier) => (earlier.length === 1 ? 503 : 'ok'),
  )
  const first = node.ask('account/a')
  await until(() => seen.length >= 2)

  t.deepEqual(await Promise.all([first, node.ask('account/a')]), [1, 2])
  t.deepEqual(
    seen.map(({ body }) => body),
    ['1', '', '', '2', ''],
  )
})

test('timers do not fill the mailbox, also when all are due at once', async (t) => {
  await node.deploy(
    'approvals',
    `if (content === 'open') for (let n = 0; n < 300; n++) { ctx.after(3 * 864e5, 'expire'); ctx.after(0, 'tick') }
     if (content === 'tick') { ${counting} }
     return ctx.state.get('count') ?? 0`,
    undefined,
    { limits: { mailbox: 3 } },
  )
  await node.ask('approvals', 'open')

  while ((await node.ask('approvals')) !== 300) await new Promise(setImmediate)

  t.is(node.host.machine.residents.get('approvals')?.timers?.size, 300)
})

test('a timer can be cancelled or replaced by its id', async (t) => {
  await node.deploy(
    'clock',
    `if (message.timer !== undefined) return ctx.state.set('rang', [...ctx.state.get('rang') ?? [], content])
     if (content === 'set') { ctx.after(864e5, 'old', { id: 'same' }); ctx.cancel(ctx.after(0, 'taken back')); return ctx.after(864e5, 'cancelled') }
     ctx.cancel(content); ctx.after(0, 'new', { id: 'same' })`,
  )

  await node.ask('clock/a', await node.ask('clock/a', 'set'))

  await until(() => node.http('/v1/agents/clock/keys/a'), /rang/)
  t.like(await node.http('/v1/agents/clock/keys/a'), {
    timers: 0,
    waiting: 0,
    messages: 3,
    state: { rang: ['new'] },
  })
})

test('cancelling a timer that does not exist makes no room for more', async (t) => {
  await node.deploy(
    'alarms',
    `ctx.cancel(content.cancel); ctx.after(864e5, 'x'.repeat(3000), { id: content.id }); return 'set'`,
    undefined,
    { limits: { mailboxBytes: 1000 } },
  )

  t.is(await node.ask('alarms/a', { cancel: 'none', id: 'first' }), 'set')
  t.is(await node.ask('alarms/a', { cancel: 'first', id: 'second' }), 'set')
  t.regex(
    JSON.stringify(await node.ask('alarms/a', { cancel: 'none', id: 'third' })),
    /may set no more/,
  )
})

test('of three turns that ask each other in a ring, one is refused', async (t) => {
  const gate = newGate()
  await node.deploy(
    'ring',
    `if (content === 'look') return 'seen'
     await post('/meet')
     return ctx.ask('ring/' + ((Number(ctx.key) + 1) % 3), 'look').catch(String)`,
    (_, earlier) => {
      if (earlier.length === 2) gate.open()
      return gate.opened
    },
  )

  const answers = await times(3, (n) => node.ask(`ring/${n}`))

  t.regex(answers.sort().join(), /^Error: ring.* they would wait for ever,seen,seen$/)
})

test('an app cannot take an agent of another, and hears of agents that it no longer lists', async (t) => {
  const deploy = (app: string, names: string[], more = {}): ReturnType<OneNode['http']> =>
    node.http('/v1/agents', {
      agents: names.map((name) => ({ name, app, code: btoa(`export default () => '${app}'`) })),
      ...more,
    })
  await deploy('shop', ['notify', 'old'])

  t.like(await deploy('shop', ['notify']), { http: 201, unlisted: [{ name: 'old', app: 'shop' }] })
  t.like(await deploy('payroll', ['wages', 'notify']), { http: 409, code: 'ERR_AGENT_OWNED' })
  t.like(await node.http('/v1/agents/wages'), { http: 404 })
  t.is(await node.ask('notify'), 'shop')
  t.like(await deploy('payroll', ['notify'], { take_over: true }), { http: 201 })
  t.is(await node.ask('notify'), 'payroll')
  const racing = await Promise.all(['one', 'other'].map((app) => deploy(app, ['contested'])))
  t.deepEqual(racing.map(({ http }) => http).sort(), [201, 409])
})
