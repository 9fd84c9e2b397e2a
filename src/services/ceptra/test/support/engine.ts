import type { Entry, EntryKind } from '../../engine/entries.js'
import { currentFlags } from '../../engine/installed.js'
import type { EventsAnswer } from '../../engine/partition.js'
import { Partition } from '../../engine/partition.js'
import { compileBundle } from '../../language/bundle.js'
import type { PartitionView } from '../../partition/queries.js'
import { queries } from '../../partition/queries.js'

/** A partition without a log, whose leader's clock a test sets. */
export class TestEngine {
  readonly partition = new Partition('p0')
  readonly text: string
  readonly log: Entry[] = []
  readonly #flags: object
  leaderMs = Date.UTC(2024, 0, 1)

  /** Its rule fires for every event, with the value of the query as `value` and the event's `user`. */
  constructor(query = 'sum(sum_over_time(amount[1m]))', time = '{}', flags: object = currentFlags) {
    this.#flags = flags
    this.text = `
bundle: {name: echo, def_version: 1, time: ${time}}
workflow:
  name: echo
  phases:
    - {name: feed, type: source.events, options: {labels: {user: payload.user}, samples: {amount: payload.amount}}}
    - {name: w, type: aggregate.promql, options: {queries: {q: {expression: '${query}'}}}}
    - name: judge
      type: classify.cel
      options:
        bindings: {w: phase.w.metrics}
        rules: [{name: echo, when: "true", emit: {payload: {value: 'w["q"].value', user: payload.user}}}]
`
    this.apply('define', JSON.stringify({ text: this.text, from: 2, ...this.#flags }), 0)
    this.apply('activate', 'echo', 0)
  }

  apply(kind: EntryKind, body: string, leaderMs = this.leaderMs): unknown {
    const entry = { kind, leaderMs, body }
    return this.partition.apply(entry, this.log.push(entry))
  }

  get view(): PartitionView {
    return queries.status(this.partition, null)
  }

  /** Stages a text that begins with the next entry, and activates it. */
  install(text: string): void {
    this.apply('define', JSON.stringify({ text, from: this.log.length + 2, ...this.#flags }))
    this.apply('activate', compileBundle(text).name)
  }

  send(events: readonly (object | string)[], key = ''): EventsAnswer {
    const lines = events.map((event) => (typeof event === 'string' ? event : JSON.stringify(event)))
    return this.apply('events', [key, ...lines].join('\n')) as EventsAnswer
  }

  /** The value of the query after an event. */
  valueAfter(event: object): unknown {
    return this.send([event]).derived[0]?.data['value']
  }
}
