import test from 'ava'
import { encodeState } from '../engine/codec.js'
import { compileVersion, currentFlags } from '../engine/installed.js'
import { overlapWarnings } from '../engine/overlap-warnings.js'
import { randomNumbers } from './support/random.js'
import { at, backtest, bundleOf, LiveEngine } from './support/rules.js'

interface Event {
  readonly kind: string
  readonly order: number
  /** Its position, and its time in seconds. */
  readonly n: number
}

const withinSeconds = 12
const releasedFlags = { ...currentFlags, overlaps: undefined, scaled: undefined }

const sameOrder = (kind: string): string =>
  `'payload.kind == "${kind}" && payload.order == steps.placed.payload.order'`
const placed = `{name: placed, when: 'payload.kind == "placed"'}`

const ruleOf = (steps: readonly string[]): string =>
  bundleOf([
    `name: r, by: [host], sequence: {within: ${withinSeconds}s, steps: [${steps.join(', ')}]}, emit: {payload: {first: steps.placed.payload.n, last: payload.n}}`,
  ])

const lostOrder = ruleOf([placed, sameOrder('shipped'), `{not: ${sameOrder('delivered')}}`])
const deliveredOrder = ruleOf([placed, sameOrder('shipped'), sameOrder('delivered')])

/** The events of the first and the last step, and all of them. */
interface Match {
  readonly first: Event
  readonly last: Event
  readonly events: readonly Event[]
}

/** Searches all earlier events instead of keeping state. Each event of a match is used up, and the match that began last wins. */
function matchesOf(events: readonly Event[], kinds: readonly string[]): Match[] {
  const used = new Set<Event>()
  const endingAt = (last: Event, step: number): Match[] => {
    if (used.has(last) || last.kind !== kinds[step]) return []
    if (step === 0) return [{ first: last, last, events: [last] }]
    return events
      .filter(({ n, order }) => n < last.n && order === last.order)
      .flatMap((earlier) => endingAt(earlier, step - 1))
      .filter(({ first }) => last.n - first.n <= withinSeconds)
      .map((begun) => ({ ...begun, last, events: [...begun.events, last] }))
  }
  return events.flatMap((last) => {
    const [match] = endingAt(last, kinds.length - 1).sort((a, b) => b.first.n - a.first.n)
    for (const event of match?.events ?? []) used.add(event)
    return match === undefined ? [] : [match]
  })
}

const describe = ({ first, last }: Match): string => `${first.n}-${last.n}`

const isLost = (events: readonly Event[], { first, last }: Match): boolean =>
  !events.some(
    ({ kind, order, n }) =>
      kind === 'delivered' && order === first.order && n > last.n && n <= first.n + withinSeconds,
  )

const linesOf = (events: readonly Event[]): object[] => [
  ...events.map((event) => at(event.n, { host: 'h', ...event })),
  at(events.length + 60, { host: 'end', kind: 'none' }),
]

function alertsOf(text: string, events: readonly Event[]): string[] {
  return backtest(text, linesOf(events))
    .map(({ data }) => data as { first: number; last: number })
    .map(({ first, last }) => `${first}-${last}`)
    .sort()
}

test('interleaved orders give the alerts of a search through all events', (t) => {
  const kinds = ['placed', 'shipped', 'delivered']
  let alertCount = 0
  for (let seed = 1; seed <= 100; seed++) {
    const random = randomNumbers(seed)
    const below = (count: number): number => Math.floor(random() * count)
    const events = Array.from({ length: 40 }, (_, n) => ({
      kind: kinds[below(3)] ?? '',
      order: below(3),
      n,
    }))
    const lost = matchesOf(events, kinds.slice(0, 2)).filter((match) => isLost(events, match))
    const delivered = matchesOf(events, kinds)

    t.deepEqual(alertsOf(lostOrder, events), lost.map(describe).sort(), `seed ${seed}`)
    t.deepEqual(alertsOf(deliveredOrder, events), delivered.map(describe).sort(), `seed ${seed}`)
    alertCount += Math.min(lost.length, delivered.length)
  }
  t.true(alertCount > 100)
})

const overtaken = ['placed 1', 'placed 2', 'shipped 2', 'shipped 1', 'delivered 2'].map(
  (text, n) => ({
    kind: text.slice(0, -2),
    order: Number(text.at(-1)),
    n,
  }),
)

function runLive(flags: object): LiveEngine {
  const engine = new LiveEngine(lostOrder, flags)
  engine.send(linesOf(overtaken))
  engine.idle(120)
  return engine
}

test('a stored version keeps its alerts and its format, and a new one finds the overtaken order', (t) => {
  const [released, current] = [runLive(releasedFlags), runLive(currentFlags)]
  const formatOf = ({ partition }: LiveEngine): string | undefined =>
    /"format":(\d+)/.exec(Buffer.concat(encodeState(partition)).toString())?.[1]

  t.deepEqual([released.said, formatOf(released)], [[], '9'])
  t.like(current.said, [{ data: { first: 0, last: 3 } }])
  t.is(formatOf(current), '11')
})

test('a sequence whose steps read no earlier step still has one match at a time', (t) => {
  const anyOrder = ruleOf([placed, `'payload.kind == "shipped"'`])

  t.deepEqual(alertsOf(anyOrder, overtaken), ['1-2'])
})

test('a definition warns once of each sequence that begins to keep overlapping matches', (t) => {
  const warningsFor = (text: string, before: object, after: object): string =>
    overlapWarnings(compileVersion({ text, ...before }), compileVersion({ text, ...after })).join()
  const anyOrder = ruleOf([placed, `'payload.kind == "shipped"'`])

  t.regex(warningsFor(lostOrder, releasedFlags, currentFlags), /^rule r: .* may alert more often/)
  t.is(warningsFor(lostOrder, currentFlags, currentFlags), '')
  t.is(warningsFor(lostOrder, releasedFlags, releasedFlags), '')
  t.is(warningsFor(anyOrder, releasedFlags, currentFlags), '')
})
