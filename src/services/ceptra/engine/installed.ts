import { compileBundle } from '../language/bundle.js'
import type { Bundle } from '../language/bundle.js'
import type { Entry } from './entries.js'
import type { Event } from './event.js'

import type { Mark } from './marks.js'
import { Marks } from './marks.js'
import type { Firing } from './pipeline.js'
import { Pipeline } from './pipeline.js'
import type { Omitted } from './rereading.js'
import { Rereader } from './rereading.js'

/** Behind this gate new versions are `bounded`, and a partition that has one writes format 4. */
export const boundedGate = 'ceptra-bounded-rules'

/** Behind this gate new versions are `ordered`, and a partition that has one writes format 5. */
export const lifecycleGate = 'ceptra-alert-lifecycle'

/** A version of a bundle. Its proposer sets the flags, so that all replicas treat it alike. */
export interface Version {
  readonly text: string
  readonly bounded?: true
  /** Its events are evaluated in the order of their times. */
  readonly ordered?: true
}

/** @throws BundleError */
export const compileVersion = ({ text, ordered }: Version): Bundle =>
  compileBundle(text, { legacy: ordered !== true })

/** A bundle at work in a partition, with what is needed to explain it later. */
export class Installed {
  readonly pipeline: Pipeline
  readonly marks = new Marks()

  constructor(partition: string, version: Version, emit: (firing: Firing) => void) {
    this.pipeline = new Pipeline(partition, compileVersion(version), emit, version.bounded === true)
  }

  get bundle(): Bundle {
    return this.pipeline.bundle
  }

  /** @param late gets the offsets of the events that came too late for some query. */
  apply(events: readonly Event[], leaderMs: number, late?: Set<number>): void {
    for (const event of events) {
      this.marks.note(event.time, event.index, this.pipeline.clock)
      const lateBefore = this.pipeline.late.total
      this.pipeline.apply(event, leaderMs)
      if (this.pipeline.late.total > lateBefore) late?.add(event.offset)
    }
  }

  save(): InstalledState {
    const { bounded } = this.pipeline
    return {
      text: this.bundle.text,
      ...(bounded && { bounded }),
      ...(!this.bundle.dialect.legacy && { ordered: true }),
      marks: this.marks.save(),
      pipeline: this.pipeline.save(),
    }
  }

  load({ marks, pipeline }: InstalledState): void {
    this.marks.load(marks)
    this.pipeline.load(pipeline as never)
  }
}

/** An installed bundle as plain data. */
export interface InstalledState extends Version {
  readonly marks: readonly (readonly [number, Mark])[]
  readonly pipeline: unknown
}

/** A version that is not in force yet. It reads the log from where it matters, and says nothing: what
 *  it knows depends on the log alone, however fast a replica gets there. */
export class Staged {
  readonly installed: Installed
  readonly from: number
  /** The next entry that it needs. */
  next: number
  /** Whether it has read everything that was applied, and gets each entry as it is applied. */
  live = false
  readonly reader: Rereader

  constructor(
    partition: string,
    { from, ...version }: Version & { from: number },
    omitted: Omitted,
  ) {
    this.reader = new Rereader(omitted)
    this.installed = new Installed(partition, version, () => undefined)
    this.from = from
    this.next = from
  }

  apply(entry: Entry, index: number): void {
    if (index < this.next) return
    this.next = index + 1
    const events = this.reader.follow(entry, index)
    const { leaderMs } = this.reader
    this.installed.apply(events, leaderMs)
    if (entry.kind === 'tick') this.installed.pipeline.advance(leaderMs)
  }

  /** Of a version that is live. */
  save(): StagedState {
    const { from, next } = this
    return { from, next, leaderMs: this.reader.leaderMs, installed: this.installed.save() }
  }

  load({ next, leaderMs, installed }: StagedState): void {
    this.next = next
    this.reader.leaderMs = leaderMs
    this.live = true
    this.installed.load(installed)
  }
}

/** A staged bundle as plain data. */
export interface StagedState {
  readonly from: number
  readonly next: number
  readonly leaderMs: number
  readonly installed: InstalledState
}
