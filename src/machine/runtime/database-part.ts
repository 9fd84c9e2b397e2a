import type { Execution } from '../../apply/execution.js'
import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import type { ApplicationStatus, DatabaseLogStatus } from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import type { RoleCheck } from '../../transport/wire/client-service.js'
import type { EventFeed } from '../metadata/event-log.js'
import type { MachineVersion } from '../metadata/machine-code.js'
import type { TimerSchedule } from '../metadata/timers.js'
import type { CallApplier } from '../state/call-applier.js'
import type { MachineParts } from '../state/machine-parts.js'

/** What a typed machine needs from the code that runs a definition of `defineDatabase`. */
export interface DatabasePart {
  /** Whether the partition runs as a database. False before its first activation, and while `previous` runs. */
  readonly isActive: boolean
  /** Why this node's commands and queries cannot run. */
  readonly unavailableError: ClustorError | null
  /** Whether the option `sqlCompatibility` gives it the behavior of 0.4.0. */
  readonly isLegacy: boolean
  /** Its current migration or vacuum, in words that complete "the node …"; null without one. */
  readonly progress: string | null
  readonly applier: CallApplier
  readonly logStatus: DatabaseLogStatus
  /** Null if no application with `standby` has used it, or the replica cannot tell now. */
  readonly application: ApplicationStatus | null
  /** Where the log carries pages, these take the place of the metadata's. */
  readonly stored: { readonly timers: TimerSchedule; readonly events: EventFeed } | null
  /** Applies some of the entries without a result, if they belong to a log that carries pages.
   *  @returns whether they do. @throws StorageFault; ApplyPaused */
  applyPages(entries: PackedEntries, results: PackedResults): boolean
  /** Begins a batch of calls on the leader. */
  execute(): Execution
  /** @throws ERR_FORBIDDEN or ERR_GATE_CLOSED unless the caller may propose SQL. */
  assertMayWriteSql(checkRole: RoleCheck): void
  close(): void
}

/** How each version from `defineDatabase` creates its part. Programs without a database do not load that code. */
export const databaseParts = new WeakMap<MachineVersion, (machine: MachineParts) => DatabasePart>()
