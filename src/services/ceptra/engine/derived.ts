import type { Basis } from './pipeline.js'

/** A derived event. `toCloudEvent` makes of it what a sink gets. */
export interface DerivedEvent {
  readonly specversion: '1.0'
  readonly id: string
  readonly source: string
  readonly type: string
  /** When it happened, RFC 3339. */
  readonly time: string
  readonly datacontenttype: 'application/json'
  readonly rule: string
  readonly defversion: number
  readonly status: 'firing' | 'resolved'
  /** The last millisecond of the window that was judged. */
  readonly windowend: number
  readonly data: Readonly<Record<string, unknown>>
  readonly [attribute: string]: unknown
}

/** A derived event with what explains it. */
export interface Derived {
  readonly sequence: number
  readonly bundle: string
  readonly channel: string
  readonly event: DerivedEvent
  readonly labels: Readonly<Record<string, string>>
  /** Present when the rule has `labels` or `annotations`, which then stand in the event's `data`, or when only `labels` does. */
  readonly annotations?: Readonly<Record<string, string>>
  readonly basis?: Basis
  /** The moment whose windows were judged. */
  readonly at: number
  /** When its alert began. */
  readonly since: number
  /** The values that the rule's queries had. */
  readonly readings: Readonly<Record<string, number | null>>
  /** The event that decided: its entry of the log, and its position there. */
  readonly index: number
  readonly offset: number
}
