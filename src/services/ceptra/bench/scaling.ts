import { Backtest } from '../explain/backtest.js'
import { compileBundle } from '../language/bundle.js'

interface Scenario {
  readonly rule: string
  readonly query: string
  readonly sizes: readonly [number, number]
  /** The event time in which every lane or series gets one event. */
  readonly periodMs: number
  readonly fieldsOf: (number: number, size: number) => object
}

const scenarios = {
  /** One order expires with each event. */
  lanes: {
    rule: 'when: "true", by: [key], unless: {within: 15m, when: payload.v < 0}',
    query: 'sum(count_over_time(v[5m]))',
    sizes: [5_000, 50_000],
    periodMs: 900_000,
    fieldsOf: (number) => ({ key: number, v: 1 }),
  },
  /** Each counter reports every 15 s. */
  series: {
    rule: 'when: w.q.value > 1e12',
    query: 'sum(rate(v[5m]))',
    sizes: [1_000, 10_000],
    periodMs: 15_000,
    fieldsOf: (number, size) => ({ key: number % size, v: number }),
  },
} satisfies Record<string, Scenario>

const eventCount = 80_000

/** Compares the processor time of an event at two sizes of the state. */
export function compareSizes(name: keyof typeof scenarios): string {
  const scenario: Scenario = scenarios[name]
  const [small, large] = scenario.sizes
  // The first run is for the compiler.
  const [, less = 0, more = 0] = [small, small, large].map((size) => microsecondsOf(scenario, size))
  return `${less.toFixed(1)} µs an event with ${small}, ${more.toFixed(1)} µs with ${large}: ${(more / less).toFixed(2)} times`
}

function microsecondsOf({ rule, query, periodMs, fieldsOf }: Scenario, size: number): number {
  const backtest = new Backtest(
    compileBundle(`
bundle: {name: scaling}
workflow:
  phases:
    - {name: in, type: source.events, options: {labels: {key: payload.key}, samples: {v: payload.v}}}
    - {name: w, type: aggregate.promql, options: {queries: {q: {expression: '${query}'}}}}
    - {name: rules, type: classify.cel, options: {bindings: {w: phase.w.metrics}, rules: [{name: r, ${rule}}]}}
`),
  )
  const send = (from: number, to: number): void => {
    for (let number = from; number < to; number++) {
      const time = 1_700_000_000_000 + (number * periodMs) / size
      backtest.take(JSON.stringify({ id: `e${number}`, time, ...fieldsOf(number, size) }))
    }
  }
  send(0, 1.2 * size)
  const before = process.cpuUsage()
  send(1.2 * size, 1.2 * size + eventCount)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / eventCount
}
