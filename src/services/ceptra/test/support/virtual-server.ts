import { decodeState, digestOf, encodeState } from '../../engine/codec.js'
import type { EntryKind } from '../../engine/entries.js'
import { decodeEntry, encodeEntry } from '../../engine/entries.js'
import { currentFlags } from '../../engine/installed.js'
import type { DerivedEvent } from '../../engine/outbox.js'
import type { EventsAnswer } from '../../engine/partition.js'
import { Partition } from '../../engine/partition.js'
import type { SentRecord } from '../../http/event-batch.js'
import { EventBatch } from '../../http/event-batch.js'
import type { MappingOptions } from '../../ingest/mapping.js'
import { otlpEvents } from '../../ingest/otlp.js'
import { compileBundle } from '../../language/bundle.js'
import type { PartitionView } from '../../partition/queries.js'
import { queries } from '../../partition/queries.js'
import { Ticker } from '../../partition/ticker.js'
import { startMs } from './rules.js'

/** The path of a request through a leader, in virtual time: the mapping, the bytes of the log, the engine and the leader's ticks. */
export class VirtualServer {
  readonly leads = true
  /** Every derived event, and when it was emitted. */
  readonly emitted: { readonly event: DerivedEvent; readonly atMs: number }[] = []
  nowMs = startMs
  readonly #log: Buffer[] = []
  readonly #ticker = new Ticker()
  #partition = new Partition('p0')

  constructor(...bundles: string[]) {
    for (const text of bundles) {
      this.#apply('define', JSON.stringify({ text, from: this.#log.length + 2, ...currentFlags }))
      this.#apply('activate', compileBundle(text).name)
    }
  }

  get view(): PartitionView {
    return queries.status(this.#partition, this.nowMs)
  }

  /** Whether a replica that has applied the whole log without a restart has the same state. */
  get agreesWithReplica(): boolean {
    const replica = new Partition('p0')
    for (const [position, bytes] of this.#log.entries())
      replica.apply(decodeEntry(bytes), position + 1)
    return digestOf(replica) === digestOf(this.#partition)
  }

  append(
    records: readonly (object | string)[],
    options: MappingOptions = {},
  ): Promise<EventsAnswer> {
    const lines = records.map((each) => (typeof each === 'string' ? each : JSON.stringify(each)))
    return this.#request(Buffer.from(lines.join('\n')), lines, options)
  }

  exportMetrics(...resourceMetrics: object[]): Promise<EventsAnswer> {
    const body = Buffer.from(JSON.stringify({ resourceMetrics }))
    const records = Array.from(
      otlpEvents('metrics', 'json', body, { keepsStaleMarkers: true }),
      (fields) => ({ fields }),
    )
    return this.#request(body, records, { timeUnit: 'ms' })
  }

  async wait(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.nowMs += 1_000
      await this.#ticker.step(this, this.nowMs)
    }
  }

  restoreFromSnapshot(): void {
    const snapshot = encodeState(this.#partition)
    this.#partition = new Partition('p0')
    decodeState(this.#partition, snapshot)
  }

  propose(kind: EntryKind, body: string): Promise<unknown> {
    return Promise.resolve(this.#apply(kind, body))
  }

  async #request(
    body: Buffer,
    records: SentRecord[],
    options: MappingOptions,
  ): Promise<EventsAnswer> {
    const batch = new EventBatch({ headers: {}, body }, options, [])
    await batch.addAll(records)
    return this.#apply('events', `\n${batch.lines.join('\n')}`) as EventsAnswer
  }

  #apply(kind: EntryKind, body: string): unknown {
    const bytes = encodeEntry({
      kind,
      leaderMs: this.nowMs,
      body,
      future: kind === 'events' ? 'shift' : undefined,
    })
    const answer = this.#partition.apply(decodeEntry(bytes), this.#log.push(bytes))
    for (const { event } of this.#partition.outbox.after(this.emitted.length, {
      limit: Infinity,
    })) {
      this.emitted.push({ event, atMs: this.nowMs })
    }
    return answer
  }
}
