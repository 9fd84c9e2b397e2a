import { compileBundle } from '../language/bundle.js'
import type { Bundle } from '../language/bundle.js'
import type { Entry } from './entries.js'
import type { Event } from './event.js'
import { Intake } from './intake.js'
import type { IntakeState } from './intake.js'
import type { Mark } from './marks.js'
import { Marks } from './marks.js'
import type { Firing } from './pipeline.js'
import { Pipeline } from './pipeline.js'

/** A bundle at work in a partition, with what is needed to explain it later. */
export class Installed {
  readonly pipeline: Pipeline
  readonly marks = new Marks()

  constructor(partition: string, bundle: Bundle, emit: (firing: Firing) => void) {
    this.pipeline = new Pipeline(partition, bundle, emit)
  }

  get bundle(): Bundle {
    return this.pipeline.bundle
  }

  /** @param late gets the offsets of the events that came too late for some query. */
  apply(events: readonly Event[], leaderMs: number, late?: Set<number>): void {
    const { counts } = this.pipeline
    for (const event of events) {
      this.marks.note(event.time, event.index, this.pipeline.clock)
      const lateBefore = counts.late
      this.pipeline.apply(event, leaderMs)
      if (counts.late > lateBefore) late?.add(event.offset)
    }
  }

  save(): InstalledState {
    return { text: this.bundle.text, marks: this.marks.save(), pipeline: this.pipeline.save() }
  }

  load({ marks, pipeline }: InstalledState): void {
    this.marks.load(marks)
    this.pipeline.load(pipeline as never)
  }
}

/** An installed bundle as plain data. */
export interface InstalledState {
  readonly text: string
  readonly marks: readonly (readonly [number, Mark])[]
  readonly pipeline: unknown
}

/** A version that is not in force yet. It reads the log from where it matters, with an intake of its own, and says nothing: what
 *  it knows depends on the log alone, however fast a replica gets there. */
export class Staged {
  readonly installed: Installed
  readonly from: number
  /** The next entry that it needs. */
  next: number
  /** Whether it has read everything that was applied, and gets each entry as it is applied. */
  live = false
  readonly #intake = new Intake()

  constructor(partition: string, text: string, from: number) {
    this.installed = new Installed(partition, compileBundle(text), () => undefined)
    this.from = from
    this.next = from
  }

  apply(entry: Entry, index: number): void {
    if (index < this.next) return
    this.next = index + 1
    const events = this.#intake.follow(entry, index)
    const { leaderMs } = this.#intake
    this.installed.apply(events, leaderMs)
    if (entry.kind === 'tick') this.installed.pipeline.advance(leaderMs)
  }

  save(): StagedState {
    const { from, next } = this
    return { from, next, intake: this.#intake.save(), installed: this.installed.save() }
  }

  load({ next, intake, installed }: StagedState): void {
    this.next = next
    this.#intake.load(intake)
    this.installed.load(installed)
  }
}

/** A staged bundle as plain data. */
export interface StagedState {
  readonly from: number
  readonly next: number
  readonly intake: IntakeState
  readonly installed: InstalledState
}
