import test from 'ava'
import { Expressions } from '../language/cel.js'
import { library } from '../language/cel-library.js'
import { Metric } from '../language/metric.js'
import { compileQuick, unsure } from '../language/quick.js'
import { randomNumbers } from './support/random.js'

Error.stackTraceLimit = 0

const random = randomNumbers(20_261_217)
const pick = <Item>(items: readonly Item[]): Item =>
  items[Math.floor(random() * items.length)] as Item

const leaves = [
  'payload.number',
  'payload.text',
  'payload["flag"]',
  'payload.missing',
  'payload.deep.number',
  'payload.missing.number',
  'payload.text.length',
  'payload.toString',
  'headers.missing',
  'payload.nothing',
  'payload.list',
  'headers.type',
  'labels.user',
  'w["full"].value',
  'w["empty"].value',
  '5',
  '-3',
  '2.5',
  '0',
  '"pay"',
  '""',
  'true',
  'false',
  'null',
]
/** Few random expressions of `leaves` would compute with times. */
const timeLeaves = [
  'payload.time',
  'timestamp(payload.text)',
  'timestamp(payload.number)',
  'timestamp("2025-01-01T01:00:00Z")',
  'duration("1h")',
  'duration("-1.5ms")',
  'duration("soon")',
  'duration(payload.text)',
  'payload.number',
]
const operators = ['==', '!=', '<', '<=', '>', '>=', '+', '-', '*', '/', '&&', '||', '&&', '||']

/** Each `_` is an argument. Only the evaluator computes the last two. */
const calls = [
  'double(_)',
  'int(_)',
  'size(_)',
  'timestamp(_)',
  '(_).size()',
  'min(_, _)',
  'max(_, _)',
  'clamp(_, _, _)',
  'safe_div(_, _, _)',
  '(_).startsWith(_)',
  '(_).endsWith(_)',
  '(_).contains(_)',
  'bool(_)',
  'coalesce(_, _)',
]

function makeExpression(depth: number): string {
  if (depth === 0 || random() < 0.2) return pick(leaves)
  if (random() < 0.3) return pick(calls).replaceAll(/\b_\b/g, () => makeExpression(depth - 1))
  if (random() < 0.15) return `!(${makeExpression(depth - 1)})`
  return `(${makeExpression(depth - 1)}) ${pick(operators)} (${makeExpression(depth - 1)})`
}

function makeTimeExpression(): string {
  const side = (): string =>
    pick(timeLeaves) + pick(['', ` + ${pick(timeLeaves)}`, ` - ${pick(timeLeaves)}`])
  return `${side()} ${pick(['==', '<', '<=', '>', '>=', '*'])} ${side()}`
}

function makeScope(): object {
  const value = (): unknown =>
    pick([0, -0.5, 5, -3, 2.5, 2 ** 52, 1e300, 'pay', '', '7', '😀', true, false, null, [1], {}])
  const payload: Record<string, unknown> = { deep: { number: value() }, nothing: null, list: [1] }
  for (const name of ['number', 'text', 'flag']) if (random() < 0.9) payload[name] = value()
  payload['time'] = new Date(pick([1_735_689_600_000, 1_735_693_200_000, 1_735_693_199_999]))
  if (random() < 0.3) payload['text'] = pick(['2025-01-01T00:00:00Z', '2025-01-01T02:00:00+01:00'])
  const readings = { labels: {}, read: (position: number) => (position === 0 ? 5 : undefined) }
  return {
    payload,
    headers: { type: pick(['pay', 'login']) },
    labels: { user: 'u1' },
    w: { full: new Metric(readings, 0), empty: new Metric(readings, 1) },
  }
}

test('the quick way says what the evaluator of CEL says, or leaves it to it', (t) => {
  const environment = library.clone().registerVariable('w', 'map<string, Metric>')
  let decided = 0
  for (let round = 0; round < 40_000; round++) {
    const source = round % 5 === 0 ? makeTimeExpression() : makeExpression(3)
    let parsed
    try {
      parsed = environment.parse(source)
      if (!parsed.check().valid) continue
    } catch {
      continue
    }
    const quick = compileQuick(parsed.ast)
    const scope = makeScope()
    const value = quick === null ? unsure : quick(scope)
    if (value === unsure) continue
    decided++
    const { payload } = scope as { payload: object }
    const about = `${source} with ${JSON.stringify(payload)}`
    let expected: unknown
    try {
      expected = parsed(scope)
    } catch {
      // No value.
    }
    if (!Object.is(value, expected)) t.deepEqual(value, expected, about)
  }
  t.true(decided > 1000, `${decided} expressions were decided`)
})

test('a range condition with function calls needs no evaluator', (t) => {
  const environment = library.clone().registerVariable('steps', 'map<string, dyn>')
  const scope = {
    payload: { kind: 'paid', v: 250.5, at: '2025-01-01T00:00:00Z' },
    steps: { a: { payload: { v: 2 }, time: new Date(0) } },
  }
  const conditions = [
    'double(payload.v) > 100.0 * double(steps.a.payload.v)',
    'int(payload.v) > int(steps.a.payload.v) * 100',
    'payload.kind.startsWith("pa") && payload.v > max(steps.a.payload.v, size(payload.kind))',
    'payload.v > steps.a.payload.v || payload.kind.matches("^p")',
    'timestamp(payload.at) > steps.a.time + duration("1h")',
    'timestamp(payload.at) - steps.a.time > duration("1h")',
  ]

  const values = conditions.map((source) => compileQuick(environment.parse(source).ast)?.(scope))

  t.deepEqual(
    values,
    conditions.map(() => true),
  )
})

test('a difference with a timestamp that is out of range has no value, and does not throw', (t) => {
  const far = '(timestamp(payload.at) + duration("9999999999h"))'
  const scope = { payload: { at: '2025-01-01T00:00:00Z' } }

  for (const source of [`${far} - timestamp(payload.at)`, `timestamp(payload.at) - ${far}`]) {
    const { attempt, evaluate } = new Expressions([]).compile(source)
    t.throws(() => evaluate(scope))
    t.is(attempt(scope), undefined)
  }
})
