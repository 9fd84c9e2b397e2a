import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import { startPrometheus } from '../../bench/prometheus.js'
import type { LabelValues } from '../../engine/lanes.js'
import { Lanes } from '../../engine/legacy/lanes.js'
import type { DerivedEvent } from '../../engine/outbox.js'
import { paneEnd, paneOf } from '../../engine/panes.js'
import type { Query } from '../../language/promql.js'
import { parseQuery } from '../../language/promql.js'
import { defaultTimePolicy } from '../../language/time-policy.js'
import { randomNumbers } from '../support/random.js'
import { run } from '../support/run.js'

interface Sample {
  readonly metric: 'logins' | 'bytes'
  readonly values: LabelValues
  readonly timeMs: number
  readonly value: number
}

const labels = ['entity', 'outcome']
const startMs = Date.UTC(2024, 0, 1)

/** Every function, aggregation and matcher; windows that are whole panes, as Prometheus knows no others. */
const queries = [
  ...['count', 'sum', 'avg', 'min', 'max', 'last'].map((fn) => `${fn}_over_time(logins[5m])`),
  ...['rate', 'increase'].map((fn) => `${fn}(bytes[5m])`),
  'rate(bytes[1h])',
  'quantile_over_time(0.9, logins[5m])',
  ...['sum', 'count', 'avg', 'min', 'max'].flatMap((aggregation) => [
    `${aggregation} by (entity) (count_over_time(logins[5m]))`,
    `${aggregation} by (entity) (avg_over_time(logins[1m]))`,
    `${aggregation}(increase(bytes[5m]))`,
  ]),
  'sum by (entity) (rate(bytes[5m]))',
  'sum by (entity) (sum_over_time(logins[1h]))',
  'max by (outcome) (max_over_time(logins[5m]))',
  'min by (outcome) (min_over_time(logins[5m]))',
  'topk(2, sum_over_time(logins[5m]))',
  'topk by (outcome) (2, max_over_time(logins[5m]))',
  'sum by (entity) (count_over_time(logins{outcome="OK"}[5m]))',
  'sum by (entity) (count_over_time(logins{outcome!="OK"}[5m]))',
  'sum by (entity) (count_over_time(logins{outcome=~"OK|DEN.*"}[5m]))',
  'sum by (entity) (count_over_time(logins{outcome=~"O", entity!=""}[5m]))',
  'sum by (entity) (count_over_time(logins{outcome!~".*E.*", entity=~"u[0-2]"}[5m]))',
]

/** Two hours of five users: a gauge with random values, and a counter that is reset now and then. */
function makeSamples(): Sample[] {
  const random = randomNumbers(20_240_101)
  const samples: Sample[] = []
  for (let user = 0; user < 5; user++) {
    for (const outcome of ['OK', 'DENIED', 'ERROR']) {
      const values = [`u${user}`, outcome]
      let counter = 0
      for (let timeMs = startMs; timeMs < startMs + 7_200_000;) {
        timeMs += 1 + Math.floor(random() * 40_000 * (user + 1))
        // The last millisecond of a pane belongs to two windows of Prometheus 2, and to one of ours.
        if (timeMs % 250 === 249) timeMs++
        counter = random() < 0.02 ? 0 : counter + Math.floor(random() * 1_000)
        samples.push({ metric: 'logins', values, timeMs, value: random() * 100 })
        samples.push({ metric: 'bytes', values, timeMs, value: counter })
      }
    }
  }
  return samples
}

const ifInstalled = existsSync('/usr/bin/prometheus') ? test : test.skip

ifInstalled(
  'values are those of a real Prometheus, for every function, aggregation and matcher (needs prometheus)',
  async (t) => {
    const samples = makeSamples()
    const prometheus = await startPrometheus(openMetrics(samples))
    t.teardown(() => prometheus.close())
    const moments = [10, 37, 61, 119].map((minutes) => startMs + minutes * 60_000)

    let compared = 0
    for (const text of queries) {
      const query = parseQuery(text)
      const lanes = new Lanes(query, { labels, laneDomains: new Map(), time: defaultTimePolicy })
      for (const { metric, values, timeMs, value } of samples) {
        if (metric === query.range.metric) lanes.add(values, timeMs, value, -Infinity)
      }
      for (const moment of moments) {
        const atMs = paneEnd(paneOf(moment, lanes.window.paneMs), lanes.window.paneMs)
        const expected = await ask(prometheus.server, text, atMs)
        // topk keeps the labels of the series that it leaves a value.
        const keyOf = (values: LabelValues): string =>
          query.aggregation === 'topk' ? values.join() : lanes.keyOf(values)
        const wanted = new Map(expected.map(({ values, value }) => [keyOf(values), value]))
        const actual = valuesOf(lanes, { query, samples, atMs, keyOf })
        t.deepEqual([...actual.keys()].sort(), [...wanted.keys()].sort(), text)
        const tolerance = query.range.fn === 'quantile_over_time' ? 4e-3 : 1e-13
        for (const [lane, value] of actual) {
          const other = wanted.get(lane) ?? Number.NaN
          const isEqual = Math.abs(value - other) <= tolerance * Math.abs(other)
          t.true(isEqual, `${text} ${lane}: ${value} is not ${other}`)
          compared++
        }
      }
    }
    t.log(`${compared} values of ${queries.length} queries`)
    t.true(compared > 500, `${compared} values were compared`)
  },
)

const oddQueries = [
  ...queries.filter((text) => !text.startsWith('topk') && !text.startsWith('quantile')),
  'quantile_over_time(1e-1, bytes[5m])',
  'sum(count_over_time(logins{entity=~`\\w+`}[90s])) by (outcome)',
  String.raw`sum(count_over_time(logins{entity="\u00e9\x22\\"}[5m]))`,
  `sum(count_over_time(logins{entity=~'.+', outcome=""}[5m]))`,
  'sum(count_over_time(logins{entity!~"(?i)É.*|",}[1m30s]))',
  'increase(logins[5m])',
]

/** Labels that need escapes or mean something to JavaScript, values of any sign and size, pauses longer than a window. */
function oddSamples(): Sample[] {
  const random = randomNumbers(7)
  const pick = <Item>(items: readonly Item[]): Item =>
    items[Math.floor(random() * items.length)] as Item
  let timeMs = startMs
  return Array.from({ length: 400 }, (): Sample => {
    // Each has a pane of its own: Prometheus would also see what comes later in the pane.
    timeMs += pick([15_000, 15_000, 15_000, 30_000]) + (random() < 0.02 ? 900_000 : 0)
    const values = [pick(['', 'é"\\', 'a\nb', '__proto__']), pick(['OK', ''])]
    const metric = pick(['logins', 'bytes'] as const)
    const value =
      metric === 'bytes' ? Math.floor(random() * 256) : pick([0, -1, 1e-200, 1, 1e200]) * random()
    return { metric, values, timeMs: timeMs + pick([0, 1, 248]), value }
  })
}

const oddBundle = {
  bundle: { name: 'odd' },
  workflow: {
    phases: [
      {
        name: 'feed',
        type: 'source.events',
        options: {
          labels: { entity: 'payload.values[0]', outcome: 'payload.values[1]' },
          samples: { logins: 'payload.logins', bytes: 'payload.bytes' },
        },
      },
      {
        name: 'w',
        type: 'aggregate.promql',
        options: {
          queries: Object.fromEntries(oddQueries.map((expression, at) => [at, { expression }])),
        },
      },
      {
        name: 'judge',
        type: 'classify.cel',
        options: {
          bindings: { w: 'phase.w.metrics' },
          rules: oddQueries.map((name, at) => ({
            name,
            when: 'payload.number % 10 == 0',
            emit: { payload: { value: `w["${at}"].value`, values: 'payload.values' } },
          })),
        },
      },
    ],
  },
}

ifInstalled(
  'a backtest of odd, repeated and broken lines prints what Prometheus says at each windowend (needs prometheus)',
  async (t) => {
    const samples = oddSamples()
    const cwd = await mkdtemp(`${tmpdir()}/ceptra-odd-`)
    const prometheus = await startPrometheus(openMetrics(samples))
    t.teardown(async () => {
      await Promise.all([prometheus.close(), rm(cwd, { recursive: true })])
    })
    const lines = samples.map(({ metric, values, timeMs, value }, number) =>
      JSON.stringify({
        id: `e${number}`,
        time: timeMs,
        number,
        values,
        [metric]: value,
        constructor: 1,
      }),
    )
    await writeFile(`${cwd}/odd.yaml`, JSON.stringify(oddBundle))
    await writeFile(
      `${cwd}/odd.ndjson`,
      lines.flatMap((line, at) => [line, lines[at >> 1], line.slice(1), 'null']).join('\r\n'),
    )

    const { stdout, stderr } = await run('ceptra backtest odd.yaml --events odd.ndjson --json', {
      cwd,
    })

    const printed = stdout.trim().split('\n')
    t.is(printed.length, 40 * oddQueries.length, stderr)
    for (const line of printed) {
      const { rule, windowend, data } = JSON.parse(line) as DerivedEvent & { data: Partial<Found> }
      const positions = (parseQuery(rule).by ?? labels).map((label) => labels.indexOf(label))
      const all = await ask(prometheus.server, rule, windowend)
      const wanted = all.find(({ values }) =>
        positions.every((at) => values[at] === data.values?.[at]),
      )?.value
      // Before a counter's first sample, Prometheus 2.42 extrapolates by up to 1.1 intervals and Prometheus 3 by half of one. With
      // two samples that is a ratio of 1.5 to 2.1.
      const ratioMin = /rate|increase/.test(rule) ? 1.5 / 2.1 : 1
      const ratio = Number(data.value) / Number(wanted)
      const isClose = ratio > ratioMin - 1e-12 && ratio < 1 + 1e-12
      t.true(data.value === wanted || isClose, `${line}: Prometheus has ${String(wanted)}`)
    }
    t.log(
      `${printed.length} answers, ${printed.filter((line) => line.includes('"value":')).length} with a value`,
    )
  },
)

interface Reading {
  readonly query: Query
  readonly samples: readonly Sample[]
  readonly atMs: number
  readonly keyOf: (values: LabelValues) => string
}

function valuesOf(lanes: Lanes, { query, samples, atMs, keyOf }: Reading): Map<string, number> {
  const found = new Map<string, number>()
  for (const values of new Set(samples.map((sample) => sample.values))) {
    const value = lanes.read(query, values, atMs)
    if (value !== undefined) found.set(keyOf(values), value)
  }
  return found
}

interface Found {
  readonly values: LabelValues
  readonly value: number
}

async function ask(server: string, query: string, atMs: number): Promise<Found[]> {
  const parameters = new URLSearchParams({ query, time: String(atMs / 1000) })
  const response = await fetch(`http://${server}/api/v1/query?${parameters.toString()}`)
  const body = (await response.json()) as {
    error?: string
    data?: { result: { metric: Record<string, string>; value: [number, string] }[] }
  }
  if (body.data === undefined) throw new Error(`${query}: ${body.error ?? 'no answer'}`)
  return body.data.result.map(({ metric, value }) => ({
    values: labels.map((label) => metric[label] ?? ''),
    value: Number(value[1]),
  }))
}

function openMetrics(samples: readonly Sample[]): string {
  const text = (['logins', 'bytes'] as const).map((name) => {
    const lines = samples
      .filter(({ metric }) => metric === name)
      .map(({ values, timeMs, value }) => {
        const pairs = labels.map(
          (label, position) => `${label}=${JSON.stringify(values[position])}`,
        )
        return `${name}{${pairs.join(',')}} ${value} ${(timeMs / 1000).toFixed(3)}\n`
      })
    return `# TYPE ${name} gauge\n${lines.join('')}`
  })
  return `${text.join('')}# EOF\n`
}
