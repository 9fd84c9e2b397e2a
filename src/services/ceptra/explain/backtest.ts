import type { RuleHealth } from '../engine/bundle-health.js'
import { Dedup } from '../engine/dedup.js'
import { describe } from '../engine/describe.js'
import type { Event } from '../engine/event.js'
import { readEvent } from '../engine/event.js'
import { fingerprintOf } from '../engine/hash.js'
import { IdKey } from '../engine/id-table.js'
import { ownBudget } from '../engine/memory.js'
import { OrderedPipeline } from '../engine/ordered-pipeline.js'
import type { DerivedEvent } from '../engine/outbox.js'
import type { Firing } from '../engine/pipeline.js'
import type { UncountedReason } from '../engine/uncounted.js'
import { uncountedReasons } from '../engine/uncounted.js'
import type { Bundle } from '../language/bundle.js'

const nothing: readonly DerivedEvent[] = []
/** Ids are forgotten for want of memory alone, never for their age. */
const timeless = { eventMs: 0, leaderMs: 0 }

/** What a bundle would have said to a file of events. */
export class Backtest {
  readonly #pipeline: OrderedPipeline
  readonly #firstUncounted = new Map<UncountedReason, string>()
  readonly #seen = new Dedup()
  readonly #key = new IdKey()
  readonly #derived: DerivedEvent[] = []
  /** There is no leader: time is that of the newest event. */
  #newest = 0
  #line = 0
  events = 0
  duplicates = 0
  /** Why the last line was not an event; null if it was one. */
  refusal: string | null = null

  constructor(bundle: Bundle, limitBytes?: number) {
    const emit = (firing: Firing): void => {
      this.#derived.push(describe('backtest', bundle, firing).event)
    }
    this.#pipeline = new OrderedPipeline(bundle, {
      partition: 'backtest',
      budget: ownBudget(limitBytes),
      emit,
    })
  }

  /** The events that did not count, by reason, with the message of the first. */
  get uncounted(): {
    readonly reason: UncountedReason
    readonly count: number
    readonly first: string
  }[] {
    const { counts } = this.#pipeline.uncounted
    return uncountedReasons
      .filter((reason) => counts[reason] > 0)
      .map((reason) => ({
        reason,
        count: counts[reason],
        first: this.#firstUncounted.get(reason) ?? '',
      }))
  }

  get health(): RuleHealth[] {
    return this.#pipeline.health.report()
  }

  /** Ends the file. @returns what the bundle says to the events that still waited for the watermark. */
  finish(): readonly DerivedEvent[] {
    this.#pipeline.finish()
    this.#noteUncounted()
    return this.#derived.splice(0)
  }

  /** Judges a line of the file. @returns what the bundle says to it. */
  take(line: string, lineNumber = this.#line + 1): readonly DerivedEvent[] {
    this.#line = lineNumber
    this.refusal = null
    if (line === '') return nothing
    const event = readEvent(line, { index: ++this.events, offset: 0, leaderMs: this.#newest })
    if (typeof event === 'string') {
      this.refusal = `the event ${event}`
    } else if (this.#isNew(event)) {
      this.#newest = Math.max(this.#newest, event.time)
      this.#pipeline.applyAll([event], { leaderMs: this.#newest, stampMs: this.#newest })
      this.#noteUncounted(event.index)
    }
    return this.#derived.length === 0 ? nothing : this.#derived.splice(0)
  }

  /** Keeps the first message for each reason. The line of an event that has waited for the watermark is no longer known.
   *  @param current the index of the event in the current line. */
  #noteUncounted(current?: number): void {
    for (const { index, reason, message } of this.#pipeline.uncounted.takeAll()) {
      if (this.#firstUncounted.has(reason)) continue
      this.#firstUncounted.set(
        reason,
        index === current ? `line ${this.#line}, ${message}` : message,
      )
    }
  }

  /** Counts a repeated event, and refuses a different one with a known id. */
  #isNew({ source, id, payload }: Event): boolean {
    const key = this.#key.ofEvent(source, id)
    const first = this.#seen.find(key)
    const fingerprint = fingerprintOf(payload)
    if (first === undefined) this.#seen.add(key, { ...timeless, index: this.#line, fingerprint })
    else if (first.fingerprint === fingerprint) this.duplicates++
    else
      this.refusal = `another event had its id, at line ${first.index}; name the right field with --id, or pass --no-id`
    return first === undefined
  }
}
