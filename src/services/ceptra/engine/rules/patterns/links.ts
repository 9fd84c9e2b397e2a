/** The parts of a `RunGraph`. */
import type { LazyEvent } from '../../arrivals.js'
import type { StepValues } from './step-values.js'

/** Where an event stands in time and in the log. */
export type Place = Pick<LazyEvent, 'time' | 'index' | 'offset'>

/** An event of a run. */
export interface RunEvent extends Place {
  /** Its position among the events that the graph has kept. */
  readonly order: number
  /** The parts of it that `Plan.kept` selects, as JSON. Empty unless it has matched a named step. */
  text: string
  links: Link[]
}

export interface Link {
  readonly event: RunEvent
  readonly group: Group
  /** Empty for the first step. */
  readonly parents: Group[]
}

/** The events of a shared step that came while a parent group was open. See shared-step.ts. */
export interface Span {
  readonly parent: Group
  /** All events of the step. */
  readonly events: readonly RunEvent[]
  /** The least and the greatest order. `until` is infinite while the parent is open. */
  readonly from: number
  until: number
}

/** Runs that have matched the steps up to `step`, with the same values for later conditions. */
export interface Group {
  readonly step: number
  /** `steps` as JSON. */
  readonly text: string
  readonly steps: StepValues
  /** Oldest first, as are `children`. */
  links: Link[]
  /** The links that have this group as a parent. */
  children: Link[]
  /** What a group of a shared step has in place of links; null for other steps. */
  span: Span | null
  /** The groups whose span has this group as its parent, oldest first. */
  heirs: Group[]
  /** Whether events can still extend its runs. A closed group stays as long as it has children or heirs. */
  isOpen: boolean
}
