import { randomUUID } from 'node:crypto'
import test from 'ava'

import { defineMachine } from '../../src/index.js'
import type { CommandContext } from '../../src/index.js'
import { checkMachine } from '../../src/testing.js'
import { counter } from './fixtures/counter.js'

type State = Record<string, unknown>

const withCommand = (run: (state: State, input: undefined, context: CommandContext) => unknown) =>
  defineMachine({ initial: (): State => ({}), commands: { run } })

let calls = 0
const defects: Record<string, readonly [(state: State) => unknown, RegExp]> = {
  'the clock': [(state) => (state['late'] = Date.now() > 0), /calls Date\.now\(\)/],
  'a new Date': [() => new Date(), /calls new Date\(\)/],
  'Temporal.Now': [() => Temporal.Now.timeZoneId(), /calls Temporal\.Now\.timeZoneId\(\)/],
  'Math.random': [() => Math.random() < 2, /calls Math\.random\(\)/],
  'a random id': [(state) => (state['id'] = randomUUID()), /different state/],
  'a variable outside the state': [() => calls++, /different result/],
  'a class in the state': [
    (state) => void (state['url'] = new URL('a:b')),
    /state\.url is an instance of URL/,
  ],
  'a frozen object in the state': [
    (state) => Object.isFrozen((state['a'] ??= Object.freeze({ b: 1 }))),
    /restored from a snapshot has a different result/,
  ],
  'a result that cannot be encoded': [() => () => 1, /run was applied, but result is a function/],
  'a promise': [() => Promise.reject(new Error('late')), /must be synchronous/],
  'a throw after a change': [
    (state) => {
      state['a'] = 1
      throw new Error('no')
    },
    /changed the state and then threw "no"/,
  ],
  'endless recursion': [
    function recurse(): number {
      return recurse() + 1
    },
    /call stack/,
  ],
}

for (const [name, [run, message]] of Object.entries(defects)) {
  test(`checkMachine finds ${name}, even if the scenario catches the error`, async (t) => {
    const checked = checkMachine(withCommand(run), async ({ commands }) => {
      await Promise.allSettled([commands.run(), commands.run()])
    })
    await t.throwsAsync(checked, { code: 'ERR_MACHINE_CHECK', message })
  })
}

test('checkMachine finds a query that changes the state', async (t) => {
  const machine = defineMachine({
    initial: () => ({ list: [2, 1] }),
    commands: {},
    queries: { sorted: (state) => state.list.sort() },
  })
  const checked = checkMachine(machine, ({ queries }) => queries.sorted())
  await t.throwsAsync(checked, { message: 'query sorted(): it changed the state' })
})

test('a sound machine passes, with its time, its random source and its rejections', async (t) => {
  await checkMachine(counter, async (machine) => {
    const first = await machine.commands.draw('a')
    machine.advanceTime(1_500)
    const second = await machine.commands.draw('b')

    t.is(second.now - first.now, 1_500)
    t.not(first.random, second.random)
    t.true(first.random >= 0 && first.random < 1)
    t.regex(first.uuid, /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
    const error = await t.throwsAsync(machine.commands.take(1), { code: 'ERR_REJECTED' })
    t.like(error.cause, { name: 'RangeError', message: 'too much', code: 'SHORT', has: 0 })
  })
})

test('a migration is checked like a command', async (t) => {
  const next = (at: () => number) =>
    defineMachine({
      previous: counter,
      migrate: ({ total }) => ({ cents: total * 100, at: at() }),
      initial: () => ({ cents: 0, at: 0 }),
      commands: {},
      queries: { cents: (state) => state.cents },
    })
  const upgradeTo = (at: () => number) =>
    checkMachine(counter, async (machine) => {
      await machine.commands.add(5)
      const upgraded = await machine.upgrade(next(at))
      t.deepEqual([await upgraded.version(), await upgraded.queries.cents()], [2, 500])
    })

  await upgradeTo(() => 0)
  await t.throwsAsync(
    upgradeTo(() => Date.now()),
    { message: /^migrate: it calls Date\.now/ },
  )
})

test('idempotency keys are forgotten oldest first, alike after a restore', async (t) => {
  const small = defineMachine({
    initial: counter.initial,
    commands: counter.commands,
    idempotencyKeysMax: 3,
  })
  await checkMachine(small, async ({ commands }) => {
    const add = (idempotencyKey: string) => commands.add(1, { idempotencyKey })
    const totals = []
    for (const key of 'abcadbca') totals.push(await add(key))

    t.deepEqual(totals, [1, 2, 3, 1, 4, 2, 3, 5])
  })
})
