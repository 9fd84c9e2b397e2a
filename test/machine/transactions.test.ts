import test from 'ava'

import { SeededRandom } from '../../src/base/random.js'
import { describeChange } from '../../src/cli/commands/tail.js'
import { defineMachine, memory } from '../../src/index.js'
import { checkedCode } from '../../src/machine/definition.js'
import { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { writeValue } from '../../src/machine/codec/value-writer.js'
import { checkMachine } from '../../src/testing.js'
import { bank, defineBank } from './fixtures/bank.js'
import { counter } from './fixtures/counter.js'
import { loneReplica } from './fixtures/replica.js'

const initial = () => ({
  list: [3, 1, { n: 2 }] as unknown[],
  record: { b: 1, a: { n: 1 }, 7: 0 } as Record<string, unknown>,
  map: new Map<unknown, unknown>([
    ['x', { n: 1 }],
    ['y', 2],
  ]),
  set: new Set<unknown>(['p', 'q']),
  date: new Date(1234),
  bytes: Buffer.of(1, 2),
})
type State = ReturnType<typeof initial>

/** A machine whose command and query run whatever the test passes. */
function scripted() {
  let script: (state: State) => unknown = () => undefined
  const { commands, queries, machine } = loneReplica(
    defineMachine({
      storage: memory(),
      initial,
      commands: { run: (state) => script(state) },
      queries: { run: (state) => script(state as State) },
    }),
  )
  const using = (call: () => Promise<unknown>) => (given: typeof script) => {
    script = given
    return call()
  }
  const state = (): State => machine.state.memory.state as State
  return { command: using(commands.run), query: using(queries.run), state }
}

/** Unlike a deep comparison, this shows the order of keys, holes and shared objects. */
const tokensOf = (value: unknown) => writeValue([], value, 'value')

/** Runs random operations, and returns what they have seen. */
function scramble(state: State, seed: number): unknown[] {
  const random = new SeededRandom(seed)
  const below = (count: number): number => random.nextUint32() % count
  const { list, record, map, set } = state
  const name = (): string => 'abxy78'[below(6)]!
  const value = (): unknown =>
    [below(9), { n: below(9) }, list[below(3)], map.get(name()), [record[name()]]][below(5)]
  const bump = (item: unknown): unknown =>
    typeof item === 'object' && item !== null && 'n' in item ? (item.n = below(9)) : null
  const operations = [
    () => list.push(value(), value()),
    () => typeof list.pop(),
    () => bump(list.shift()),
    () => list.unshift(value()),
    () => list.splice(below(7) - 3, below(3), ...[value(), value()].slice(below(3))).length,
    () => list.splice(below(9)).length,
    () => list.reverse().length,
    () => list.sort((a, b) => (typeof a).localeCompare(typeof b)).length,
    () => typeof (list[below(9)] = value()),
    () => (list.length = below(9)),
    () => Reflect.deleteProperty(list, below(5)),
    () => list.indexOf(value()),
    () => typeof (record[name()] = value()),
    () => Reflect.deleteProperty(record, name()),
    () => Object.keys(record).join() + String(name() in record),
    () => map.set(name(), value()).size,
    () => map.set(value(), 1).size,
    () => map.delete(name()),
    () => [...map].map(([key, item]) => typeof key + typeof item).join(),
    () => set.add(value()).size,
    () => set.delete([...set][below(3)]),
    () => set.has(value()),
    () => (below(4) === 0 ? [map, set][below(2)]!.clear() : null),
    () => bump(value()),
    () => state.date.setTime(state.date.getTime() + 1),
    () => (state.bytes[below(2)] = below(9)),
  ]
  return Array.from({ length: 12 }, () => operations[below(operations.length)]!())
}

test('a command acts as on plain data if it returns, and leaves no trace if it throws', async (t) => {
  for (let seed = 1; seed <= 400; seed += 10) {
    const { command, state } = scripted()
    const model = initial()
    for (let step = seed; step < seed + 10; step++) {
      const failed = command((view) => {
        scramble(view, step + 1_000)
        throw new Error('afterwards')
      })
      await t.throwsAsync(failed, { message: 'afterwards' })
      t.deepEqual(tokensOf(state()), tokensOf(model), `rollback of seed ${step}`)

      const result = await command((view) => [scramble(view, step), view])
      t.deepEqual(tokensOf(result), tokensOf([scramble(model, step), model]), `seed ${step}`)
      t.deepEqual(tokensOf(state()), tokensOf(model), `commit of seed ${step}`)
    }
  }
})

test('a transfer that throws half way changes, schedules and emits nothing', async (t) => {
  const { commands, queries, machine } = loneReplica(bank)

  const failed = commands.transfer({ to: 'missing', cents: 60 })

  await t.throwsAsync(failed, { code: 'ERR_REJECTED' })
  t.is(await queries.total(), 100)
  t.is(machine.metadata.events.lastIndex, 0)
  t.is(machine.metadata.timers.nextDueMs, Infinity)
})

test('a query cannot change the state, and its type says so', async (t) => {
  const { query, state } = scripted()
  const refused = (path: RegExp, write: (view: State) => unknown) =>
    t.throwsAsync(query(write), { code: 'ERR_REJECTED', message: path })

  await refused(/cannot change state\.list\[0\]/, ({ list }) => list.sort())
  await refused(/state\.map\.get\("x"\)\.n/, ({ map }) => Object.assign(map.get('x')!, { n: 2 }))
  await refused(/state\.set/, ({ set }) => set.clear())
  await query(({ date, bytes }) => [date.setTime(0), bytes.fill(0)])

  t.deepEqual(tokensOf(state()), tokensOf(initial()))
  t.deepEqual(await query((view) => view), initial())
  defineMachine({
    storage: memory(),
    initial,
    commands: {},
    // @ts-expect-error The state of a query is read-only.
    queries: { grow: (view) => (view.list[0] = 1) },
  })
})

test('a value that cannot be stored or returned rejects the command, with its path', async (t) => {
  const { command, state } = scripted()
  class Money {
    cents = 1
  }
  const refused = (message: RegExp, write: (view: State) => unknown) =>
    t.throwsAsync(command(write), { code: 'ERR_REJECTED', message })

  await refused(/^state\.record\.price is an instance of Money/, ({ record }) => {
    record['price'] = new Money()
  })
  await refused(/^state\.list\[3\]\.later is a function/, ({ list }) => {
    const item = {}
    list.push(item)
    Object.assign(item, { later: () => 1 })
  })
  await refused(/^state\.map\.get\("k"\) is a symbol/, ({ map }) => map.set('k', Symbol()).size)
  await refused(/^state\.list cannot have the property x/, ({ list }) =>
    Object.assign(list, { x: 1 }),
  )
  await refused(/^state\.record cannot be frozen/, ({ record }) => Object.freeze(record))
  await refused(/^result is an instance of Money/, ({ list }) => list.pop() && new Money())

  t.deepEqual(tokensOf(state()), tokensOf(initial()))
})

test('the state shares nothing with the program', async (t) => {
  const { command, query } = scripted()
  const defaults = Object.freeze({ inner: { n: 0 } })
  let kept: State | undefined

  await command((view) => ((kept = view).record['settings'] = defaults))
  await command(({ record }) => ((record['settings'] as typeof defaults).inner.n = 5))

  t.is(defaults.inner.n, 0)
  t.deepEqual(await query(({ record }) => record['settings']), { inner: { n: 5 } })
  t.throws(() => kept?.list, { message: /after its command or query had returned/ })
})

test('encoding stops at the byte limit', async (t) => {
  const { command, query } = scripted()
  await command(({ list }) => (list[2_000_000_000] = 'ann'))

  await t.throwsAsync(
    query(({ list }) => list),
    { code: 'ERR_TOO_LARGE' },
  )
  const value = new Array<unknown>(2_000_000_000)
  await t.throwsAsync(loneReplica(counter).commands.note({ key: 'k', value }), {
    code: 'ERR_TOO_LARGE',
  })
})

test('without rules, a replay with an edited command stops, unless the check is turned off', async (t) => {
  const { commands, log } = loneReplica(bank, '', (activation) => activation)
  for (let count = 0; count < 2; count++) await commands.transfer({ to: 'b', cents: 1 })
  const replay = (definition: unknown) => new TypedMachine(checkedCode(definition)).apply(log)

  t.throws(() => replay(defineBank(1)), { message: /version 1 of the state machine was edited/ })
  t.is(replay(defineBank()).length, 3)
  t.is(replay(defineBank(1, false)).length, 3)
})

test('a storage is added in a new version, and only there', async (t) => {
  const { initial: empty, commands, queries } = counter
  const parts = { storage: memory(), initial: empty, commands }
  const { log } = loneReplica(counter)

  t.throws(() => new TypedMachine(checkedCode(defineMachine(parts))).apply(log), {
    message: /change the storage in a new version/,
  })
  await checkMachine(counter, async (before) => {
    await before.commands.add(1, { idempotencyKey: 'k' })
    const total = (state: { total: number }): number => state.total
    const after = await before.upgrade(
      defineMachine({ ...parts, queries: { total }, previous: counter }),
    )
    await t.throwsAsync(after.commands.addThenThrow(2), { message: 'afterwards' })
    t.is(await after.commands.add(1, { idempotencyKey: 'k' }), 1)
    t.is(await after.queries.total(), 1)
  })
  t.throws(
    () => defineMachine({ initial: empty, commands, queries, previous: defineMachine(parts) }),
    {
      message: /cannot move back/,
    },
  )
})

test('timers fire in the order of their times, and can be replaced and cancelled', async (t) => {
  await checkMachine(bank, async (machine) => {
    const { commands, queries } = machine
    const startMs = Date.UTC(2000, 0)
    await commands.remind({ note: 'replaced', afterMs: 10, key: 'k' })
    await commands.remind({ note: 'third', afterMs: 30, key: 'k' })
    await commands.remind({ note: 'first', atMs: startMs + 20 })
    await commands.remind({ note: 'second', afterMs: 20 })
    await commands.remind({ note: 'cancelled', afterMs: 5, key: 'c' })
    await commands.forget('c')
    await t.throwsAsync(commands.remind({ note: 'x', afterMs: NaN }), { message: /^afterMs is/ })
    await t.throwsAsync(commands.remind({ note: 'x', aftrMs: 1 } as never), {
      message: /mean afterMs/,
    })

    machine.advanceTime(19)
    t.deepEqual(await queries.rung(), [])
    machine.advanceTime(100)

    t.deepEqual(await queries.rung(), [
      { note: 'first', now: startMs + 20 },
      { note: 'second', now: startMs + 20 },
      { note: 'third', now: startMs + 30 },
    ])
  })
})

test('a reader that has fallen behind the retained events is told so', async (t) => {
  const replica = loneReplica(bank)
  const event = Buffer.alloc(1_000_000)
  for (let count = 0; count < 6; count++)
    await replica.commands.announce([1, 2, 3].map(() => Buffer.from(event)))

  await t.throwsAsync(replica.events({ after: 1 }).next(), { code: 'ERR_INDEX_COMPACTED' })
  await t.throwsAsync(replica.events({ after: 19 }).next(), { code: 'ERR_HISTORY_CHANGED' })
  t.is((await replica.events().next()).value?.index, 3)
})

test('clustor tail shows a command with its input', async (t) => {
  const { commands, log } = loneReplica(bank)
  await commands.announce([new Map([['a', 1n]]), Buffer.of(1)], { idempotencyKey: 'k' })

  t.like(describeChange(log[1]!), {
    index: 2,
    command: 'announce',
    input: [[['a', '1n']], { base64: 'AQ==' }],
    idempotencyKey: 'k',
  })
})
