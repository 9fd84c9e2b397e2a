import type { Activation, MachineCode } from '../metadata/machine-code.js'
import type { MachineMetadata } from '../metadata/machine-metadata.js'
import type { MachineState } from './machine-state.js'
import type { ResultChecks } from './result-checks.js'

/** What the parts of a `TypedMachine` use of it. */
export interface MachineParts {
  readonly code: MachineCode
  readonly state: MachineState
  readonly metadata: MachineMetadata
  readonly activation: Activation
  readonly checks: ResultChecks
  /** Null for a state machine. See DatabasePart. */
  readonly database: { readonly isLegacy: boolean } | null
  /** While its file gets another format, the replica applies no entries. */
  readonly isConverting: boolean
  migrationFailure: string | null
  migrationIndex: number
  /** The time limit for SQL whose caller has not said how long it waits. */
  readonly defaultTimeoutMs: () => number
  /** Tells live queries that their results may have changed. */
  noteChange(): void
}
