import { inspect, isDeepStrictEqual, types } from 'node:util'

import test from 'ava'

import { plainCopy } from '../../src/index.js'
import { Fingerprint } from '../../src/machine/codec/fingerprint.js'
import { MemoryStore } from '../../src/machine/memory/store.js'
import { newestRules, oldestRules } from '../../src/machine/storage/rules.js'
import type { WriteScope } from '../../src/machine/storage/storage.js'

const initial = () => ({
  total: 0,
  names: { ann: 1, bob: 2 } as Record<string, unknown>,
  rows: [{ n: 1 }, { n: 2 }],
  map: new Map([['x', { n: 1 }]]),
  set: new Set(['p']),
  date: new Date(5),
  bytes: Buffer.of(1),
})
type State = ReturnType<typeof initial>

function openStore(scope: Pick<WriteScope, 'rules'> = { rules: newestRules }) {
  const store = new MemoryStore()
  const fingerprint = new Fingerprint()
  const context = { now: 0, random: () => 0 }
  store.state = initial()
  return {
    fingerprint,
    query: <Value>(run: (state: State) => Value) => store.read((view) => run(view as State)),
    command: <Value>(run: (state: State) => Value) =>
      store.write((view) => run(view as State), { ...scope, context, fingerprint }),
    growthOf: (run: (state: State) => unknown) => store.growthOf((view) => run(view as State)),
  }
}

function changeEverything(state: State): State {
  state.total = 5
  delete state.names['ann']
  state.names['cy'] = { text: 'flat', none: null, yes: true }
  state.rows.push({ n: 3 })
  state.map.set('y', { n: 2 }).delete('x')
  state.set.add('q')
  state.date.setTime(9)
  state.bytes[0] = 7
  return state
}

test('console.log shows what a command has changed so far', (t) => {
  // Node.js labels every proxy that it prints.
  const print = (state: State): string[] =>
    [state, ...Object.values(state)].map((each) =>
      inspect(each, { depth: 5, breakLength: Infinity }).replace(/Proxy\(|(?<=[\]}])\)/g, ''),
    )
  const expected = print(changeEverything(initial()))

  for (const { command, query } of [openStore(), openStore({ rules: oldestRules })]) {
    t.deepEqual(
      command((state) => print(changeEverything(state))),
      expected,
    )
    t.deepEqual(query(print), expected)
  }
})

test('Node.js and libraries recognize and compare the collections of a state', (t) => {
  openStore().command((state) => {
    const expected = changeEverything(initial())
    changeEverything(state)

    t.true(types.isMap(state.map) && types.isSet(state.set))
    t.true(isDeepStrictEqual(state, expected) && isDeepStrictEqual(expected, state))
    t.false(isDeepStrictEqual(state.map, initial().map) || isDeepStrictEqual(state.set, new Set()))
    t.deepEqual([[...state.set], [...new Map(state.map).keys()]], [['p', 'q'], ['y']])
    t.throws(() => structuredClone(state.set), { any: true, message: /use plainCopy/ })
  })
})

test('plainCopy gives data that can be changed and kept', (t) => {
  const { query } = openStore()

  const copy = changeEverything(query(plainCopy))

  t.deepEqual(copy, changeEverything(initial()))
  t.deepEqual(query(plainCopy), initial())
  t.throws(() => plainCopy({ run: () => 1 }), { code: 'ERR_INVALID_ARGUMENT' })
})

test('reading an object again makes no new view', (t) => {
  const { command, query } = openStore()
  const views = ({ rows, map, date }: State): unknown[] => [rows[0], map, map.get('x'), date]

  const first = query(views)

  t.true(command(views).every((view, at) => view === first[at]))
})

test('no way of reading an array lets a query change an element', (t) => {
  const { query } = openStore()
  const reads: ((rows: State['rows']) => unknown)[] = [
    (rows) => [...rows][0],
    (rows) => [...rows.entries()][0]![1],
    (rows) => rows.find(({ n }) => n === 1),
    (rows) => rows.filter(({ n }) => n === 1)[0],
    (rows) => rows.map((_row, _at, all) => all[0])[0],
    (rows) => rows.flatMap((row) => [row])[0],
    (rows) => rows.reduce((first) => first),
    (rows) => rows.reduceRight((_last, row) => row, {}),
    (rows) => rows.slice()[0],
  ]

  for (const read of reads) {
    t.throws(() => query(({ rows }) => Object.assign(read(rows)!, { n: 9 })), {
      message: /^a query cannot change state\.rows\[0\]\.n/,
    })
  }
})

test('a command has the hash that it had in 0.2.0, and an old entry still gets proxies', (t) => {
  for (const { command, fingerprint } of [openStore(), openStore({ rules: oldestRules })]) {
    command(changeEverything)
    t.is(fingerprint.value, 179674764)
  }
  t.true(openStore({ rules: oldestRules }).command(({ map }) => types.isProxy(map)))
})

test('a trial run tells growing commands from others, and changes nothing', (t) => {
  const { growthOf, query } = openStore()
  const cases: [number, (state: State) => unknown][] = [
    [1, ({ set }) => set.add('q')],
    [1, (state) => (state.rows = [...state.rows, { n: 3 }])],
    [1, ({ names }) => (names['ann'] = 'a longer value')],
    [0, (state) => (state.total += 1)],
    [0, ({ map }) => map.set('x', { n: 2 })],
    [0, ({ rows }) => rows.reverse()],
    [-1, (state) => (state.rows = state.rows.filter(({ n }) => n > 1))],
    [-1, ({ rows }) => rows.pop()],
    [-1, ({ names }) => delete names['ann']],
    [-1, (state) => (state.map = new Map())],
  ]

  for (const [sign, run] of cases) t.is(Math.sign(growthOf(run)), sign, String(run))
  t.deepEqual(query(plainCopy), initial())
})
