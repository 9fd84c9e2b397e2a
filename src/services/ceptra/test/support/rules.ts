import type { DerivedEvent } from '../../engine/outbox.js'
import { Backtest } from '../../explain/backtest.js'
import { compileBundle } from '../../language/bundle.js'
import { TestEngine } from './engine.js'

export const startMs = Date.UTC(2024, 0, 1)

/** A bundle with the labels `host` and `kind`, the samples `v` and `one`, and the queries `w.a`, `w.b` and so on. */
export const bundleOf = (
  rules: readonly string[],
  queries: readonly string[] = [],
  time = '{}',
): string => `
bundle: {name: echo, def_version: 2, time: ${time}}
workflow:
  name: echo
  phases:
    - {name: in, type: source.events, options: {labels: {host: payload.host, kind: payload.kind}, samples: {v: payload.v, one: "true"}}}
    - {name: w, type: aggregate.promql, options: {queries: {z: {expression: 'sum(count_over_time(one[1h]))'}, ${queries.map((query, at) => `${'abcdefg'.charAt(at)}: {expression: '${query}'}`).join()}}}}
    - {name: rules, type: classify.cel, options: {bindings: {w: phase.w.metrics}, rules: [${rules.map((rule) => `{${rule}}`).join()}]}}
`

let eventCount = 0

/** An event so many seconds after `startMs`. */
export const at = (seconds: number, fields: object = {}): { id: string; time: number } => ({
  id: `e${eventCount++}`,
  time: startMs + Math.round(seconds * 1_000),
  ...fields,
})

export function backtest(text: string, events: readonly object[]): DerivedEvent[] {
  const run = new Backtest(compileBundle(text))
  return [...events.flatMap((event) => run.take(JSON.stringify(event))), ...run.finish()]
}

/** Each as `status second`. */
export const timeline = (events: readonly DerivedEvent[]): string[] =>
  events.map(({ status, time }) => `${status} ${Math.floor((Date.parse(time) - startMs) / 1_000)}`)

/** A partition with one bundle, whose leader's clock is a day after `startMs`. */
export class LiveEngine extends TestEngine {
  constructor(text: string, flags?: object) {
    super(undefined, undefined, flags)
    this.leaderMs += 86_400_000
    this.install(text)
  }

  get said(): DerivedEvent[] {
    return this.partition.outbox.latest(Infinity).map(({ event }) => event)
  }

  idle(seconds: number): void {
    for (let second = 0; second <= seconds; second++) this.apply('tick', '1000')
  }
}
