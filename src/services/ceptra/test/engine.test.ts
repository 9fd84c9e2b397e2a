import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import { encodeState, decodeState, digestOf } from '../engine/codec.js'
import type { Entry } from '../engine/entries.js'
import { Partition } from '../engine/partition.js'
import type { EventsAnswer } from '../engine/partition.js'
import { Oracle } from './support/oracle.js'
import type { Arrival } from './support/oracle.js'
import { randomNumbers } from './support/random.js'

// As in the engine's thread: an expression without a value throws, and needs no stack.
Error.stackTraceLimit = 0

/** Three kinds of rules over the same events: every match, one alert a lane, and an absence. */
const bundle = `
bundle: {name: judge, def_version: 1}
workflow:
  name: judge
  phases:
    - name: feed
      type: source.events
      options:
        labels: {user: payload.user, kind: payload.kind}
        samples: {amount: payload.amount}
    - name: minute
      type: aggregate.promql
      options:
        queries:
          failures: {expression: 'sum by (user) (count_over_time(amount{kind="failure"}[1m]))'}
          total: {expression: 'sum by (user) (sum_over_time(amount[1m]))'}
    - name: rules
      type: classify.cel
      options:
        bindings: {minute: phase.minute.metrics}
        rules:
          - name: every
            when: minute["failures"].value >= 3
            emit: {payload: {count: 'minute["failures"].value', total: 'minute["total"].value'}}
          - name: held
            when: minute["total"].value > 30
            hold: 20s
            emit: {payload: {total: 'minute["total"].value'}}
          - name: absent
            when: payload.kind == "order"
            by: [user]
            unless: {within: 10s, when: payload.kind == "payment"}
            emit: {payload: {user: payload.user}}
`

const startMs = Date.UTC(2024, 0, 1)
const kinds = ['failure', 'order', 'payment', 'view'] as const

/** Events in disorder: most a little, some by more than a window, some twice. */
function makeArrivals(seed: number): Arrival[] {
  const random = randomNumbers(seed)
  const arrivals: Arrival[] = []
  let leaderMs = startMs
  for (let number = 0; number < 800; number++) {
    leaderMs += Math.floor(random() * 400)
    const lateMs = random() < 0.9 ? random() * 1_500 : random() * 90_000
    const event = {
      id: `e${number}`,
      time: leaderMs - Math.floor(lateMs),
      user: `u${Math.floor(random() * 3)}`,
      kind: kinds[Math.floor(random() * kinds.length)] ?? 'view',
      amount: Math.floor(random() * 5),
    }
    arrivals.push({ leaderMs, event })
    const repeated = arrivals[Math.floor(random() * arrivals.length)]
    if (random() < 0.1 && repeated !== undefined) arrivals.push({ leaderMs, event: repeated.event })
  }
  return arrivals
}

const define = (partition: Partition): void => {
  const body = JSON.stringify({ text: bundle, from: 1 })
  partition.apply({ kind: 'define', leaderMs: startMs, body }, 1)
  partition.replay('judge', { kind: 'define', leaderMs: startMs, body }, 1)
  partition.apply({ kind: 'activate', leaderMs: startMs, body: 'judge' }, 2)
}

const entryOf = ({ leaderMs, event }: Arrival): Entry => ({
  kind: 'events',
  leaderMs,
  body: `\n${JSON.stringify(event)}`,
})

for (const seed of [1, 2, 3, 4, 5]) {
  test(`a judge that looks at all events each time agrees, whatever their order (seed ${seed})`, (t) => {
    const partition = new Partition('p0')
    define(partition)
    const oracle = new Oracle()

    for (const [position, arrival] of makeArrivals(seed).entries()) {
      const answer = partition.apply(entryOf(arrival), position + 3) as EventsAnswer
      const said = answer.derived.map(({ rule, status, windowend, data }) => ({
        rule,
        status,
        windowend,
        data,
      }))
      const expected = oracle.take(arrival)
      // ava's comparison takes longer than both judges, so it only shows a difference.
      if (!isDeepStrictEqual(said, expected))
        t.deepEqual(said, expected, `arrival ${position} of seed ${seed}`)
    }
    t.true(oracle.saidCount > 20, `${oracle.saidCount} derived events were compared`)
  })
}

for (const seed of [7, 8, 9, 10]) {
  test(`a state that went through snapshots has the same digest as one that did not (seed ${seed})`, (t) => {
    const whole = new Partition('p0')
    let restored = new Partition('p0')
    define(whole)
    define(restored)

    for (const [position, arrival] of makeArrivals(seed).entries()) {
      if (position % 200 === 0) {
        const lines = [...encodeState(restored)]
        restored = new Partition('p0')
        decodeState(restored, lines)
      }
      const entry = entryOf(arrival)
      const [said, expected] = [restored, whole].map((each) => each.apply(entry, position + 3))
      if (!isDeepStrictEqual(said, expected)) t.deepEqual(said, expected)
    }
    t.is(digestOf(restored), digestOf(whole))
  })
}
