import { readFileSync } from 'node:fs'
import test from 'ava'
import { compileBundle } from '../language/bundle.js'
import { Expressions, toPlain } from '../language/cel.js'
import { parseQuery } from '../language/promql.js'
import { packageFolder } from './support/run.js'

const quakes = readFileSync(`${packageFolder}examples/quakes.yaml`, 'utf8')
const lineOf = (text: string): number => quakes.slice(0, quakes.indexOf(text)).split('\n').length

/** What is replaced, by what, and what the message must say besides the line. */
const mistakes: readonly (readonly [string, string, RegExp])[] = [
  ['payload.mag >= 4.5', 'payload.mag >= ', /when: Unexpected token/],
  [
    '"quakes"].value >= 3',
    '"quake"].value >= 3',
    /hour has no query "quake".*there are quakes, strongest/,
  ],
  ['strong[1h]', 'strong[1x]', /"1x" is not a duration/],
  ['strong[1h]', 'string[1h]', /no source has samples named string; there are strong/],
  ['by (region) (count', 'by (regoin) (count', /no source declares the label regoin/],
  ['strong[1h]', 'strong{region=~"*wan"}[1h]', /missing argument to repetition operator/],
  ['strong[1h]', 'strong{region=~"\\d+"}[1h]', /\\d is not a valid escape/],
  ['payload.mag >= 4.5', 'payload.place.matches("(")', /missing closing \)/],
  ['hold: 24h', `unless: {within: 1m, when: 'hour["x"].value > 0'}`, /hour has no query "x"/],
  ['hour: phase.hour.metrics', 'labels: phase.hour.metrics', /labels is a variable of every rule/],
  ['sum by', 'sum without', /`without` is not supported/],
  ['count_over_time', 'stddev_over_time', /expected one of count_over_time/],
  ['hold: 24h', 'hodl: 24h', /no option "hodl"; there are name, when/],
  ['hold: 24h', 'hold: soon', /hold must be a duration such as 5m/],
  ['window: 1h', 'window: 7m', /not a multiple of the phase's window 7m/],
  ['type: classify.cel', 'type: classify.sql', /"classify.sql" is not a phase type/],
  ['hour: phase.hour.metrics', 'hour: phase.our.metrics', /does not name a phase with queries/],
  ['def_version: 1', 'def_version: one', /def_version must be a whole number/],
]

for (const [part, wrong, message] of mistakes) {
  test(`a bundle with "${wrong}" is refused with its line`, (t) => {
    const error = t.throws(() => compileBundle(quakes.replace(part, wrong)))

    t.regex(error.message, message)
    t.is(Number(/^line (\d+):/.exec(error.message)?.[1]), lineOf(part))
  })
}

test('a query keeps its parts', (t) => {
  const query = parseQuery(
    'topk(3, quantile_over_time(0.95, latency{zone=~"a|b", host!=""}[1h30m])) by (zone)',
  )

  t.like(query, { aggregation: 'topk', k: 3, by: ['zone'] })
  t.like(query.range, {
    fn: 'quantile_over_time',
    quantile: 0.95,
    metric: 'latency',
    windowMs: 5_400_000,
  })
  t.deepEqual(query.range.matchers, [
    { label: 'zone', operator: '=~', text: 'a|b' },
    { label: 'host', operator: '!=', text: '' },
  ])
})

const values: readonly (readonly [string, unknown])[] = [
  ['payload.n + 1', 4],
  ['2 * payload.n + 5', 11],
  ['[1u, duration("1m"), b"a"]', [1, '60s', 'YQ==']],
  ['payload.n / 2', 1.5],
  ['payload.n % 2 == 1 && double(payload.n) == 3 && 4 != double(payload.n)', true],
  ['payload.list.filter(x, x > 1).map(x, x * payload.n)', [6]],
  ['(payload.place) // matches\n .matches("(?i)taiwan")', true],
  ['max(payload.n, 10)', 10],
  ['clamp(payload.n, 0, 2)', 2],
  ['safe_div(payload.n, 0, -1)', -1],
  ['coalesce(payload.missing, "none")', 'none'],
  ['coalesce(payload.n, 7)', 3],
  ['last(payload.place.split(", "))', 'Taiwan'],
  ['payload.place.matches("^Hua.*n, ")', true],
  ['payload.list.exists(x, x > 1)', true],
]

for (const [source, expected] of values) {
  test(`${source} is ${JSON.stringify(expected)}`, (t) => {
    const scope = {
      payload: { n: 3, place: 'Hualien, Taiwan', list: [1, 2] },
      headers: {},
      labels: {},
    }

    t.deepEqual(toPlain(new Expressions([]).compile(source).evaluate(scope)), expected)
  })
}

test('an expression that a sender could make slow is refused or stays quick', (t) => {
  const expressions = new Expressions([])
  const scope = { payload: { text: `${'a'.repeat(5_000)}!` } }

  t.throws(() => expressions.compile('payload.a.all(x, payload.b.all(y, x == y))'), {
    message: /cannot stand in one another/,
  })
  t.false(expressions.compile('payload.text.matches("^(a+)+$")').evaluate(scope))
})

test('a long duration, and a long list whose macro reads the event again, have no value', (t) => {
  const scope = {
    payload: { text: '1'.repeat(100_000), list: Array.from({ length: 1_001 }, () => 1) },
  }
  const evaluate = (source: string): unknown => new Expressions([]).compile(source).evaluate(scope)

  t.throws(() => evaluate('duration(payload.text)'), { message: /at most 64 characters/ })
  t.throws(() => evaluate('payload.list.all(x, x in payload.list)'), {
    message: /at most 1000 items/,
  })
  t.true(evaluate('payload.list.all(x, x > 0)'))
})

test('two rules or two sinks of one name are refused, and a sink without a rule is warned of', (t) => {
  const sink = '    - {name: out, type: sink.http, options: {channel: quake, url: "http://x"}}\n'
  const rule = '          - {name: earthquake_cluster, when: "true"}\n'

  t.throws(() => compileBundle(quakes + rule), {
    message: /a rule named earthquake_cluster already/,
  })
  t.throws(() => compileBundle(quakes + sink + sink), { message: /a sink named out already/ })
  t.regex(compileBundle(quakes + sink).warnings.join(), /no rule .* channel quake$/)
})
