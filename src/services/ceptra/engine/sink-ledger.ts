import type { Sink } from '../language/sink.js'
import type { Derived } from './derived.js'

/** How the deliveries to one sink have gone. */
export interface SinkRecord {
  /** The sink was not there for events up to this sequence number. */
  readonly startSequence: number
  refused: number
  dropped: number
  /** Why the latest request did not succeed; null after one that did. */
  problem: string | null
  /** Whether that request is being retried, so that events wait behind it. */
  isBlocked: boolean
  /** Its channel keeps events for it beyond `channelMax`. Since format 11, for the sinks of `scaled` versions. */
  readonly keepsOverflow?: true
}

/** A derived event that a sink will not get. */
export interface Undelivered {
  /** The key of the sink. */
  readonly sink: string
  /** `refused` by the receiver; `dropped` while it waited. */
  readonly state: 'refused' | 'dropped'
  readonly reason: string
  readonly derived: Derived
}

/** A sink of a removed bundle, which still gets the events up to the removal. */
export interface DrainingSink {
  readonly sink: Sink
  readonly lastSequence: number
}

/** A ledger as plain data. */
export interface LedgerState {
  readonly records: readonly (readonly [string, SinkRecord])[]
  readonly draining: readonly (readonly [string, DrainingSink])[]
  /** Since format 9, and only while there are any. */
  readonly carried?: readonly (readonly [string, readonly Derived[]])[]
  readonly kept: Readonly<Record<Undelivered['state'], readonly Undelivered[]>>
  readonly refused: number
  readonly forgottenSequence: number
}

/** So many refused events are kept, and as many dropped ones. */
export const undeliveredMax = 1_000

/** The replicated record of what sinks did not get. It is empty until an entry behind the feature gate is applied. */
export class SinkLedger {
  /** By key, for the sinks of versions that were defined behind the gate. */
  records = new Map<string, SinkRecord>()
  draining = new Map<string, DrainingSink>()
  /** By key, the events that a sink gets before those behind its cursor, oldest first. They may be of a former channel. */
  carried = new Map<string, readonly Derived[]>()
  /** Of all sinks, also of those that are gone. */
  refused = 0
  /** The newest event that `list` had and no longer has. */
  forgottenSequence = 0
  #kept: Record<Undelivered['state'], Undelivered[]> = { refused: [], dropped: [] }

  /** Counts and keeps an event, if its sink has a record. */
  note(undelivered: Undelivered): void {
    const { sink, state } = undelivered
    const record = this.records.get(sink)
    if (record === undefined) return
    record[state]++
    if (state === 'refused') this.refused++
    const kept = this.#kept[state]
    if (kept.push(undelivered) <= undeliveredMax) return
    this.forgottenSequence = Math.max(this.forgottenSequence, kept.shift()?.derived.sequence ?? 0)
  }

  /** Oldest first. */
  list(): Undelivered[] {
    const { refused, dropped } = this.#kept
    return [...refused, ...dropped].sort((a, b) => a.derived.sequence - b.derived.sequence)
  }

  /** @returns null while it is empty, so that a snapshot is that of a node without a ledger. */
  save(): LedgerState | null {
    const { records, draining, refused, forgottenSequence } = this
    if (records.size + draining.size + this.carried.size + this.list().length === 0) return null
    const kept = this.#kept
    const carried = this.carried.size > 0 && { carried: [...this.carried] }
    return {
      records: [...records],
      draining: [...draining],
      kept,
      refused,
      forgottenSequence,
      ...carried,
    }
  }

  load({ records, draining, carried, kept, refused, forgottenSequence }: LedgerState): void {
    this.records = new Map(records.map(([key, record]) => [key, { ...record }]))
    this.draining = new Map(draining)
    this.carried = new Map(carried)
    this.#kept = { refused: [...kept.refused], dropped: [...kept.dropped] }
    this.refused = refused
    this.forgottenSequence = forgottenSequence
  }
}
