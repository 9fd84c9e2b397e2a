/** Which language a version is written in. */
export interface Dialect {
  /** Defined before the gate `ceptra-alert-lifecycle` opened: it has neither the options nor the corrections behind that gate. */
  readonly legacy: boolean
  /** Defined after the gate `ceptra-fleets` opened: time is kept per sender, and rules see whole instants. */
  readonly fleet?: boolean
}

/** The dialect of a version that is defined with all gates open. */
export const currentDialect: Dialect = { legacy: false, fleet: true }
