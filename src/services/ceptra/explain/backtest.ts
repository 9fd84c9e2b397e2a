import { Dedup } from '../engine/dedup.js'
import type { Event } from '../engine/event.js'
import { readEvent } from '../engine/event.js'
import { IdKey } from '../engine/id-table.js'
import type { DerivedEvent } from '../engine/outbox.js'
import { describe } from '../engine/partition.js'
import { Pipeline } from '../engine/pipeline.js'
import type { Bundle } from '../language/bundle.js'

const nothing: readonly DerivedEvent[] = []
/** Ids are forgotten for want of memory alone, never for their age. */
const timeless = { index: 0, fingerprint: 0, eventMs: 0, leaderMs: 0 }

/** What a bundle would have said to a file of events. */
export class Backtest {
  readonly #pipeline: Pipeline
  readonly #seen = new Dedup()
  readonly #key = new IdKey()
  readonly #derived: DerivedEvent[] = []
  /** There is no leader: time is that of the newest event. */
  #newest = 0
  #line = 0
  events = 0
  duplicates = 0
  refused = 0
  /** What is wrong with the first line that is no event. */
  firstRefusal: string | null = null

  constructor(bundle: Bundle) {
    this.#pipeline = new Pipeline('backtest', bundle, (firing) => {
      this.#derived.push(describe('backtest', bundle, firing).event)
    })
  }

  /** Samples that no query counted: too late for their window, or without a free lane. */
  get uncounted(): { readonly late: number; readonly overflows: number } {
    return { late: this.#pipeline.late.total, overflows: this.#pipeline.overflows }
  }

  /** Judges a line of the file. @returns what the bundle says to it. */
  take(line: string): readonly DerivedEvent[] {
    this.#line++
    if (line === '') return nothing
    const event = readEvent(line, { index: ++this.events, offset: 0, leaderMs: this.#newest })
    if (typeof event === 'string') {
      this.refused++
      this.firstRefusal ??= `line ${this.#line} ${event}`
    } else if (this.#isNew(event)) {
      this.#newest = Math.max(this.#newest, event.time)
      this.#pipeline.apply(event, this.#newest)
    } else this.duplicates++
    return this.#derived.length === 0 ? nothing : this.#derived.splice(0)
  }

  #isNew({ source, id }: Event): boolean {
    const key = this.#key.ofEvent(source, id)
    if (this.#seen.find(key) !== undefined) return false
    this.#seen.add(key, timeless)
    return true
  }
}
