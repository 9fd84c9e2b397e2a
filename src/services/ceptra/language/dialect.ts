/** Which language a version is written in. */
export interface Dialect {
  /** Defined before the gate `ceptra-alert-lifecycle` opened: it has neither the options nor the corrections behind that gate. */
  readonly legacy: boolean
}
