import { historyMs } from './legacy/clock.js'
import { Dedup } from './dedup.js'
import type { SavedGeneration } from './dedup.js'
import type { Entry } from './entries.js'
import { futureMs, readEntryEvents } from './entry-events.js'
import type { Event } from './event.js'
import { parseLine } from './event.js'
import { fingerprintOf } from './hash.js'
import { IdKey } from './id-table.js'
import { SenderFaults } from './sender-faults.js'

/** An event that was not taken, by its position in the request. */
export interface Refusal {
  readonly offset: number
  readonly reason: 'PERMANENT_PAYLOAD' | 'FUTURE_SKEW' | 'PERMANENT_EPOCH'
  readonly message: string
}

/** An event that came before, and at which index. */
export interface Duplicate {
  readonly offset: number
  readonly index: number
  /** It is not what came then: its id, or the key of its request, was used for something else. It does not count either. */
  readonly divergent?: true
}

/** What an entry with events brought. */
export interface Taken {
  readonly events: readonly Event[]
  readonly duplicates: readonly Duplicate[]
  readonly refused: readonly Refusal[]
}

/** While it lasts, a partition takes no events; its alerts still end, and are delivered. */
export interface Freeze {
  /** That of the cluster when it began. */
  readonly epoch: number
  /** Where events go meanwhile. */
  readonly routes: readonly string[]
}

/** The way into a partition: reads events, and lets each one in once.  */
export class Intake {
  readonly dedup = new Dedup()
  readonly faults = new SenderFaults()
  readonly #key = new IdKey()
  #leaderMs = 0
  frozen: Freeze | null = null
  /** Since the beginning of the log. */
  counts = { taken: 0, repeated: 0, divergent: 0, futureSkew: 0, pastSkew: 0 }
  /** The last entry that let an event in. */
  lastIndex = 0

  /** The leader's time never falls, whoever leads. */
  clock(leaderMs: number): number {
    this.#leaderMs = Math.max(this.#leaderMs, leaderMs)
    return this.#leaderMs
  }

  /** Lets the leader's time fall to that of a `reset` entry. */
  resetClock(leaderMs: number): void {
    this.#leaderMs = leaderMs
  }

  get leaderMs(): number {
    return this.#leaderMs
  }

  /** Follows an entry of any kind, for whoever reads the log again. @returns the events that it lets in. */
  follow(entry: Entry, index: number): readonly Event[] {
    if (entry.kind === 'reset') this.resetClock(entry.leaderMs)
    this.clock(entry.leaderMs)
    if (entry.kind === 'freeze') this.frozen = JSON.parse(entry.body) as Freeze
    if (entry.kind === 'thaw') this.frozen = null
    return entry.kind === 'events' ? this.take(entry, index).events : []
  }

  /** Reads an entry of the kind `events`. */
  take(entry: Entry, index: number): Taken {
    const leaderMs = this.clock(entry.leaderMs)
    const { key, lines, events } = readEntryEvents(entry, index, leaderMs)
    const first = key === '' ? undefined : this.dedup.find(this.#key.ofRequest(key))
    const taken: Collected = { events: [], duplicates: [], refused: [] }
    for (const [offset, event] of events.entries()) {
      if (first !== undefined) {
        taken.duplicates.push(this.#duplicate(event, { offset, index: first.index }))
      } else if (typeof event === 'string') {
        taken.refused.push({ offset, reason: 'PERMANENT_PAYLOAD', message: `the event ${event}` })
        this.faults.note('invalid', sourceOf(lines[offset] ?? ''), leaderMs)
      } else this.#takeEvent(event, taken)
    }
    if (taken.events.length > 0) this.lastIndex = index
    this.counts.taken += taken.events.length
    // The repetition of a request must not call an event known that was refused: such a request is judged event by event again.
    if (key !== '' && taken.events.length > 0 && taken.refused.length === 0) {
      this.dedup.add(this.#key.ofRequest(key), { index, fingerprint: 0, eventMs: 0, leaderMs })
    }
    return taken
  }

  save(): IntakeState {
    const { leaderMs, frozen, counts, lastIndex } = this
    return { leaderMs, frozen, counts, lastIndex, dedup: this.dedup.save() }
  }

  load({ leaderMs, frozen, counts, lastIndex, dedup }: IntakeState): void {
    this.lastIndex = lastIndex
    this.counts = { ...counts }
    this.#leaderMs = leaderMs
    this.frozen = frozen
    this.dedup.load(dedup)
  }

  #takeEvent(event: Event, taken: Collected): void {
    const { offset, index } = event
    const { leaderMs } = this
    const key = this.#key.ofEvent(event.source, event.id)
    const first = this.dedup.find(key)
    if (first !== undefined) {
      taken.duplicates.push(this.#duplicate(event, { offset, index: first.index }))
      return
    }
    const refusal = this.#refusalOf(event, leaderMs)
    if (refusal !== null) {
      taken.refused.push({ offset, ...refusal })
      return
    }
    if (event.aheadMs !== undefined) this.#noteAhead(event.source, event.aheadMs)
    if (event.time < leaderMs - historyMs) this.counts.pastSkew++
    this.dedup.add(key, {
      index,
      fingerprint: fingerprintOf(event.payload),
      eventMs: event.time,
      leaderMs,
    })
    taken.events.push(event)
  }

  #duplicate(event: Event | string, duplicate: Duplicate): Duplicate {
    this.counts.repeated++
    if (typeof event !== 'string') {
      const first = this.dedup.find(this.#key.ofEvent(event.source, event.id))
      if (first?.fingerprint === fingerprintOf(event.payload)) return duplicate
      this.faults.note('reused_id', event.source, this.leaderMs)
    }
    this.counts.divergent++
    return { ...duplicate, divergent: true }
  }

  #noteAhead(source: string, aheadMs: number): void {
    this.counts.futureSkew++
    this.faults.note('ahead', source, this.leaderMs, aheadMs)
  }

  #refusalOf({ id, source, time }: Event, leaderMs: number): Omit<Refusal, 'offset'> | null {
    if (this.frozen !== null) {
      const { epoch } = this.frozen
      return { reason: 'PERMANENT_EPOCH', message: `the partition is frozen at epoch ${epoch}` }
    }
    if (time <= leaderMs + futureMs) return null
    const aheadMs = time - leaderMs
    this.#noteAhead(source, aheadMs)
    return {
      reason: 'FUTURE_SKEW',
      message: `event ${id} is ${aheadMs} ms ahead of the leader's clock`,
    }
  }
}

/** The sender of an invalid line; empty if it names none. */
function sourceOf(line: string): string {
  const { source } = (parseLine(line) ?? {}) as { source?: unknown }
  return typeof source === 'string' ? source : ''
}

interface Collected {
  readonly events: Event[]
  readonly duplicates: Duplicate[]
  readonly refused: Refusal[]
}

/** An intake as plain data. */
export interface IntakeState {
  readonly leaderMs: number
  readonly frozen: Freeze | null
  readonly counts: Intake['counts']
  readonly lastIndex: number
  readonly dedup: readonly SavedGeneration[]
}
