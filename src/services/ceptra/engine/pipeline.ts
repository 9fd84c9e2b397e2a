import type { Bundle } from '../language/bundle.js'
import type { Rule } from '../language/rules.js'
import type { BundleHealth } from './bundle-health.js'
import type { BundleClock } from './clock.js'
import type { Tick } from './entries.js'
import type { Event } from './event.js'
import type { SenderStatus } from './fleet-clock.js'
import type { LabelValues } from './lanes.js'
import type { LateSamples } from './late-samples.js'
import type { RecentPanes } from './recent-panes.js'
import type { SenderFaults } from './sender-faults.js'
import type { Position, Uncounted } from './uncounted.js'

/** A match of a rule. Plain data, so that it can wait in a snapshot. */
export interface Match {
  readonly id: string
  readonly lane: string
  readonly values: LabelValues
  /** The last millisecond of the window that was evaluated. */
  readonly windowEnd: number
  /** When it happened: the time of the event, or of the timer. */
  readonly time: number
  /** The time at which the windows were read. */
  readonly at: number
  /** When the alert began: the window end of its first match. */
  readonly since: number
  readonly data: Readonly<Record<string, unknown>>
  /** The rule's own `labels` and `annotations`, if it has either. */
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  /** The values that the rule's queries had. */
  readonly readings: Readonly<Record<string, number | null>>
  /** The event that matched; for a timer, the last event of the lane. */
  readonly index: number
  readonly offset: number
  /** Legacy versions have none. */
  readonly basis?: Basis
}

/** Which samples a match was evaluated with, and which other events led to it. */
export interface Basis {
  /** The last event that had arrived. */
  readonly until: Position
  /** The window held the samples up to the matching `event`, those up to the `time` of evaluation, or its whole last `pane`. */
  readonly cut: 'event' | 'time' | 'pane'
  /** Of a rule with `for`: since when the condition held. */
  readonly pendingSince?: number
  /** Of a sequence: the event of each step. */
  readonly steps?: readonly Position[]
  /** Whether the version has the flag `fleet`. */
  readonly fleet?: true
  readonly isolated?: true
  readonly runs?: true
}

/** An alert begins or resolves. */
export interface Firing extends Match {
  readonly rule: Rule
  readonly status: 'firing' | 'resolved'
}

/** What could not be evaluated, since the beginning. */
export interface PipelineCounts {
  /** Expressions without a value, such as for a missing field. */
  errors: number
}

/** A query with its samples, for reports. */
export interface QuerySamples {
  readonly lanes: { readonly size: number; labelValues(countMax: number): LabelValues[] }
  /** Its value for a lane at a time, with every sample that has arrived. */
  read(values: LabelValues, timeMs: number, watermark: number): number | undefined
}

/** One version of a bundle at work: events in, firings out. It is a pure function of the log. */
export interface Pipeline {
  readonly bundle: Bundle
  readonly clock: BundleClock
  readonly queries: readonly QuerySamples[]
  /** An event so far behind the watermark changes no window and no deadline. */
  readonly correctionMs: number
  readonly late: LateSamples
  readonly uncounted: Uncounted
  readonly counts: PipelineCounts
  readonly recentPanes: RecentPanes
  /** Legacy versions have none. */
  readonly health?: BundleHealth
  /** Only versions with the flag `fleet` know their senders. */
  readonly senders?: SenderStatus | undefined
  /** Legacy versions have none. */
  readonly faults?: SenderFaults
  /** What it is charged to the partition's budget. */
  readonly memory: { readonly bytes: number }
  /** Whether time alone may change its alerts, so that ticks are needed. */
  readonly waiting: boolean
  readonly overflows: number
  readonly alertCount: number
  /** Lanes that wait for `for`, `unless`, or the next step of a sequence. */
  readonly pendingCount: number
  readonly laneCount: number
  /** Applies the events of an entry. @param before is called before the clock sees an event. */
  applyAll(events: readonly Event[], time: EntryTime, before?: (event: Event) => void): void
  tick(time: EntryTime, tick: Tick): void
  /** Forgets the watermark; the next events set it. */
  resetClock(): void
  /** The alerts that are firing, each as the event that announced it. */
  ongoing(): Firing[]
  save(): unknown
  load(state: never): void
}

/** The leader's wall clock at an entry. */
export interface EntryTime {
  /** The largest so far. */
  readonly leaderMs: number
  /** That of the entry itself, which is lower after a leader whose clock was ahead. */
  readonly stampMs: number
}
