import { Dedup } from './dedup.js'
import type { SavedGeneration } from './dedup.js'
import type { Entry } from './entries.js'
import type { Event } from './event.js'
import { readEvent } from './event.js'
import { IdKey } from './id-table.js'

/** Events may be ahead of the leader's clock by this much. */
const futureMs = 5_000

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

/** The way into a partition: reads events, and lets each one in once. It depends on the entries alone, so a stretch of the log
 *  that is read again gives the same events. */
export class Intake {
  readonly dedup = new Dedup()
  readonly #key = new IdKey()
  #leaderMs = 0
  frozen: Freeze | null = null
  /** Since the beginning of the log. */
  taken = 0
  repeated = 0
  /** The last entry that let an event in. */
  lastIndex = 0

  /** The leader's time never falls, whoever leads. */
  clock(leaderMs: number): number {
    this.#leaderMs = Math.max(this.#leaderMs, leaderMs)
    return this.#leaderMs
  }

  get leaderMs(): number {
    return this.#leaderMs
  }

  /** Follows an entry of any kind, for whoever reads the log again. @returns the events that it lets in. */
  follow(entry: Entry, index: number): readonly Event[] {
    this.clock(entry.leaderMs)
    if (entry.kind === 'freeze') this.frozen = JSON.parse(entry.body) as Freeze
    if (entry.kind === 'thaw') this.frozen = null
    return entry.kind === 'events' ? this.take(entry, index).events : []
  }

  /** Reads an entry of the kind `events`: a line with the key of the request, empty for none, then an event on each line. */
  take({ body, leaderMs: stamp }: Entry, index: number): Taken {
    const leaderMs = this.clock(stamp)
    const headEnd = body.indexOf('\n')
    const key = body.slice(0, headEnd)
    const lines = body.slice(headEnd + 1).split('\n')
    const first = key === '' ? undefined : this.dedup.find(this.#key.ofRequest(key))
    if (first !== undefined) {
      this.repeated += lines.length
      return {
        events: [],
        duplicates: lines.map((_, offset) => ({ offset, index: first })),
        refused: [],
      }
    }
    const taken = { events: [] as Event[], duplicates: [] as Duplicate[], refused: [] as Refusal[] }
    let offset = 0
    for (const line of lines) this.#takeLine(line, { index, offset: offset++, leaderMs }, taken)
    if (taken.events.length > 0) this.lastIndex = index
    this.taken += taken.events.length
    this.repeated += taken.duplicates.length
    // The repetition of a request must not call an event known that was refused: such a request is judged event by event again.
    if (key !== '' && taken.events.length > 0 && taken.refused.length === 0) {
      this.dedup.add(this.#key.ofRequest(key), index, { eventMs: 0, leaderMs })
    }
    return taken
  }

  save(): IntakeState {
    const { frozen, taken, repeated, lastIndex } = this
    return {
      leaderMs: this.#leaderMs,
      frozen,
      taken,
      repeated,
      lastIndex,
      dedup: this.dedup.save(),
    }
  }

  load({ leaderMs, frozen, taken, repeated, lastIndex, dedup }: IntakeState): void {
    this.lastIndex = lastIndex
    this.taken = taken
    this.repeated = repeated
    this.#leaderMs = leaderMs
    this.frozen = frozen
    this.dedup.load(dedup)
  }

  #takeLine(
    line: string,
    place: { index: number; offset: number; leaderMs: number },
    taken: Collected,
  ): void {
    const { offset, index, leaderMs } = place
    const event = readEvent(line, place)
    if (typeof event === 'string') {
      taken.refused.push({
        offset,
        reason: 'PERMANENT_PAYLOAD',
        message: `the event ${event}`,
      })
      return
    }
    const key = this.#key.ofEvent(event.source, event.id)
    const first = this.dedup.find(key)
    if (first !== undefined) {
      taken.duplicates.push({ offset, index: first })
      return
    }
    const refusal = this.#refusalOf(event, leaderMs)
    if (refusal !== null) {
      taken.refused.push({ offset, ...refusal })
      return
    }
    this.dedup.add(key, index, { eventMs: event.time, leaderMs })
    taken.events.push(event)
  }

  #refusalOf({ id, time }: Event, leaderMs: number): Omit<Refusal, 'offset'> | null {
    if (this.frozen !== null) {
      const { epoch } = this.frozen
      return { reason: 'PERMANENT_EPOCH', message: `the partition is frozen at epoch ${epoch}` }
    }
    if (time <= leaderMs + futureMs) return null
    const aheadMs = time - leaderMs
    return {
      reason: 'FUTURE_SKEW',
      message: `event ${id} is ${aheadMs} ms ahead of the leader's clock`,
    }
  }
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
  readonly taken: number
  readonly repeated: number
  readonly lastIndex: number
  readonly dedup: readonly SavedGeneration[]
}
