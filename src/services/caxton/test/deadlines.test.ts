import { setTimeout } from 'node:timers/promises'
import { install } from '@sinonjs/fake-timers'
import test from 'ava'
import { findInvocation } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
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

function dueOf(address: string, step: number): number {
  const found = findInvocation(node.host.machine.residents, { address, message: 'm' })
  return Number(indexOf(found?.waiting.journal).steps[step]?.call.due)
}

test('every call honours its deadline, and an unknown option gets a warning', async (t) => {
  const respond = ({ path }: Seen): typeof busy | Promise<string> =>
    path === '/busy' ? busy : newGate().opened
  await node.deploy(
    'prompt',
    `const signal = AbortSignal.timeout(50)
     return Promise.all([
       ctx.fetch(url('/hang'), { timeoutMs: 50, timout: 1 }), ctx.fetch(url('/busy'), { timeoutMs: 200 }),
       ctx.fetch(url('/hang'), { signal }), fetch(url('/hang'), { timeoutMs: 50 }), ctx.sleep(864e5, { signal }),
       ctx.signal('a', 50), ctx.signal('a', { timeout: 50 }), ctx.signal('a', { signal }),
     ].map((call) => call.catch(({ name }) => name)))`,
    respond,
  )
  await node.deploy(
    'swift',
    `return ctx.fetch(url('/hang'), { timeoutMs: 50 }).catch(({ name }) => name)`,
    respond,
    { fast: true },
  )

  t.deepEqual(await node.ask('prompt'), Array(8).fill('TimeoutError'))
  t.is(await node.ask('swift'), 'TimeoutError')
  t.regex(
    JSON.stringify(await node.http('/v1/agents/prompt/logs')),
    /ctx.fetch ignores the unknown option timout/,
  )
})

const options = { option: 'timeoutMs: 1500', signal: 'signal: AbortSignal.timeout(1500)' }
const disturbances = {
  deployment: (name: string) => node.deploy(name, `return 'new code'`, hang),
  cancellation: (name: string) => cancel(`${name}@m`),
}

for (const [form, option] of Object.entries(options)) {
  const request = `ctx.fetch(url('/hang'), { ${option} }).catch(({ name }) => name)`

  for (const [event, disturb] of Object.entries(disturbances)) {
    test(`a deadline still ends a request after a ${event}: ${form}`, async (t) => {
      const [name, arrival] = [`${event}-${form}`, newGate()]
      const seen = await node.deploy(name, `return ${request}`, () => {
        arrival.open()
        return hang()
      })
      const asked = node.ask(name, null, { message_id: 'm' })
      await Promise.race([arrival.opened, asked])

      await disturb(name)

      t.regex(String(await asked), /^(Timeout|Cancelled)Error$/)
      t.true(seen.length <= 1)
    })
  }

  test(`a deadline still ends a request after its handler has thrown: ${form}`, async (t) => {
    await node.deploy(
      `thrower-${form}`,
      `${request}; await post('/quick'); throw new RangeError('gave up')`,
      ({ path }) => (path === '/hang' ? hang() : 'ok'),
    )

    t.regex(JSON.stringify(await node.ask(`thrower-${form}`)), /"RangeError: gave up/)
  })
}

test('a request whose deadline passes while it waits for a free slot is not sent', async (t) => {
  const seen = await node.deploy(
    'crowd',
    saga(
      `await Promise.all(Array.from({ length: 24 }, (_, n) => ctx.fetch(url('/' + n), { timeoutMs: 1000 })))`,
    ),
    ({ path }) => (/\d/.test(path) ? hang() : 'ok'),
  )

  await node.ask('crowd')

  t.deepEqual(
    callsOf(seen).filter((call) => !(Number(call.slice(1)) < 16)),
    ['/book', '/undo TimeoutError'],
  )
})

test('a suspension does not use up the deadline of the next request', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'rested',
    `await post('/first'); await ctx.fetch(url('/next'), { timeoutMs: 864e5 })`,
    ({ path }) => (path === '/first' ? gate.opened : busy),
  )
  await node.send('rested@m')
  await until(() => seen.length === 1)
  await node.http('/v1/agents/rested/suspend', {})
  gate.open()
  await until(() => node.invocation('rested@m'), /answered_at":"/)
  await setTimeout(20)
  const resumedAt = Date.now()

  await node.http('/v1/agents/rested/resume', {})

  await until(() => seen.length === 2)
  t.true(dueOf('rested', 1) >= resumedAt + 864e5)
})

test('a replay does not prolong a sleep that began before the failed request', async (t) => {
  const dues: unknown[] = []
  await node.deploy(
    'auction',
    `const end = ctx.sleep(864e5); await post('/open'); if (!(await post('/announce')).ok) throw new Error('refused'); await end`,
    ({ path }) => (path === '/announce' && dues.push(dueOf('auction', 0)) === 1 ? 402 : 'ok'),
  )
  await node.ask('auction', null, { message_id: 'm' })

  await node.http('/v1/queues/replay', { app: 'auction' })

  await until(() => dues.length === 2)
  t.true(Number(dues[1]) <= Number(dues[0]))
})

const deadlines = {
  option: `ctx.fetch(url('/slow'), { timeoutMs: 1000 })`,
  signal: `fetch(url('/slow'), { signal: AbortSignal.timeout(1000) })`,
  race: `Promise.race([post('/slow'), ctx.sleep(1000).then(() => Promise.reject(new Error('late')))])`,
}

for (const [form, request] of Object.entries(deadlines)) {
  // Serial, because it stops the clock of the whole node.
  test.serial(
    `a replay gives a request that timed out its whole time again: ${form}`,
    async (t) => {
      const name = `patient-${form}`
      let isRepaired = false
      const timesLeftMs: number[] = []
      const answerSlow = (): string => {
        timesLeftMs.push(...[1, 2].map((step) => dueOf(name, step) - Date.now()))
        return 'ok'
      }
      const seen = await node.deploy(
        name,
        `await Promise.all([post('/quick'), ${request}])`,
        ({ path }) => (path === '/quick' ? 'ok' : isRepaired ? answerSlow() : hang()),
      )
      await node.send(`${name}@m`)
      t.is(await node.statusAtEnd(`${name}@m`), 'failed')
      isRepaired = true
      const clock = install({ now: Date.now(), toFake: ['Date'] })
      t.teardown(() => clock.uninstall())

      await node.http('/v1/queues/replay', { app: name })

      t.is(await node.statusAtEnd(`${name}@m`), 'completed')
      t.true(timesLeftMs.includes(1000))
      t.is(new Set(seen.map(({ key }) => key)).size, 2)
    },
  )
}
