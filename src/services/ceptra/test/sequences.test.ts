import test from 'ava'
import { currentFlags } from '../engine/installed.js'
import { compileBundle } from '../language/bundle.js'
import { Fleet, range } from './support/fleet.js'
import { at, backtest, bundleOf, timeline } from './support/rules.js'

Error.stackTraceLimit = 0

const sequenceOf = (steps: string, more = ''): string =>
  bundleOf([`name: r, by: [host], sequence: {within: 10s, steps: [${steps}]}${more}`])

const changed = '{name: a, when: "true"}, {when: payload.v != steps.a.payload.v, next: true}'
const tinyThenLarge = 'payload.v < 2, {when: payload.v > 7, next: true}'
const notBetween = 'payload.v == 1, {not: payload.v == 0}, payload.v == 2'
const notAfter = 'payload.v == 1, payload.v == 2, {not: payload.v == 0}'
const doubled = '{name: a, when: "true"}, payload.v == 2 * steps.a.payload.v'

/** The steps, the values of one lane in successive seconds, and the seconds at which it fires. */
const cases: readonly (readonly [string, number[], number[]])[] = [
  [changed, [1, 1, 2, 3, 3], [2, 3]],
  [tinyThenLarge, [1, 5, 9], []],
  [tinyThenLarge, [1, 1, 9, 9], [2]],
  [notBetween, [1, 5, 2], [2]],
  [notBetween, [1, 0, 2], []],
  [notBetween, [1, 0, 1, 2], [3]],
  [notAfter, [1, 2, 5], [10]],
  [notAfter, [1, 2, 5, 0], []],
  [notAfter, [1, 0, 2], [10]],
  [doubled, [3, 5, 7, 6], [3]],
  [doubled, [3, ...range(0, 10).map(() => 5), 6], []],
]

for (const [steps, values, seconds] of cases) {
  test(`[${steps}] over ${values.join()} fires at [${seconds.join()}]`, (t) => {
    const events = values.flatMap((v, second) => [
      at(second, { host: 'a', v }),
      at(second + 0.5, { host: `other${second}`, v: 0 }),
    ])

    const alerts = backtest(sequenceOf(steps), [...events, at(60, { host: 'end', v: 5 })])

    t.deepEqual(
      timeline(alerts),
      seconds.map((second) => `firing ${second}`),
    )
  })
}

test('the payload and the annotations of an alert read its named steps', (t) => {
  const more = `, emit: {payload: {after: 'string(timestamp(headers.at) - steps.a.time)'}}, annotations: {was: "{{ steps.a.payload.v }}"}`
  const events = [
    at(0, { host: 'a', v: 1 }),
    at(3, { host: 'a', v: 2, at: '2024-01-01T00:00:03Z' }),
  ]

  t.like(backtest(sequenceOf(changed, more), events), [
    { data: { after: '3s', annotations: { was: '1' } } },
  ])
})

test('a lane of a version from before ceptra-0-8 keeps 100 unfinished matches, and frees them when they expire', (t) => {
  const fleet = new Fleet(sequenceOf(doubled), { ...currentFlags, scaled: undefined })
  fleet.sendFrom(
    'a',
    range(0, 110).map((n) => n / 1_000),
    { v: 1 },
  )
  fleet.run(5)
  const { usedBytes } = fleet.view.memory

  fleet.run(10)

  t.like(fleet.view.bundles, [{ uncounted: { no_room: 10 }, pending: 0 }])
  t.true(fleet.view.memory.usedBytes < usedBytes / 4)
})

test('a sequence that cannot work is refused', (t) => {
  for (const [steps, message] of [
    ['{not: "true"}, "true"', /cannot begin with not/],
    ['{when: "true", next: true}, "true"', /next must follow a step/],
    [
      '{name: a, when: steps.b.payload.v == 1}, {name: b, when: "true"}',
      /no earlier step is named b/,
    ],
    ['{name: a, when: "true"}, {name: a, when: "true"}', /two steps are named a/],
    ['"true", {when: "true", not: "true"}', /no option "when"/],
  ] as const) {
    t.throws(() => compileBundle(sequenceOf(steps)), { message })
  }
  t.throws(() => compileBundle(sequenceOf(changed), { legacy: false }), {
    message: /gate ceptra-fleets/,
  })
})
