/** Which language a version is written in. */
export interface Dialect {
  /** Defined before the gate `ceptra-alert-lifecycle` opened: it has neither the options nor the corrections behind that gate. */
  readonly legacy: boolean
  /** Defined after the gate `ceptra-fleets` opened: time is kept per sender, and rules see whole instants. */
  readonly fleet?: boolean
  /** Defined after the gate `ceptra-isolation` opened: a sender's faults stay its own, and OTLP series keep their identity. */
  readonly isolated?: boolean
  /** Defined after the gate `ceptra-runs` opened: OTLP series have runs and can end, a wrong clock holds others for `idle` at most,
   *  and the bundle has a minimum share of the memory. */
  readonly runs?: boolean
  /** Defined after the gate `ceptra-rule-edits` opened: at its activation, alerts follow a change of a rule's channel, name, `by` or
   *  deadline. */
  readonly edits?: boolean
  /** Defined after the gate `ceptra-overlapping-matches` opened: in a sequence whose steps read earlier steps, a match ends only the
   *  unfinished matches that share an event with it. */
  readonly overlaps?: boolean
  /** Defined after the gate `ceptra-0-8` opened: memory, not a count, limits the unfinished matches of a sequence and the backlog of a
   *  sink. */
  readonly scaled?: boolean
}

/** The dialect of a version that is defined with all gates open. */
export const currentDialect: Dialect = {
  legacy: false,
  fleet: true,
  isolated: true,
  runs: true,
  edits: true,
  overlaps: true,
  scaled: true,
}
