import type { Execution } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import { isDatabase } from '../metadata/machine-code.js'
import type { MigrationTask } from '../metadata/machine-code.js'
import type { MachineMetadata } from '../metadata/machine-metadata.js'
import type { MachineParts } from '../state/machine-parts.js'
import { DatabaseExecution } from './execution.js'
import type { ExecutionHost } from './execution.js'
import { SqlApplier } from './sql-applier.js'
import { importInProgressError } from './tasks.js'

const recentMs = 1_000

/** The part of a typed machine that runs a definition of `defineDatabase` (docs/explanation/databases.md). */
export class Database implements ExecutionHost {
  readonly migrations: readonly MigrationTask[]
  readonly applier: SqlApplier
  /** Called with the duration of each batch of commands. */
  noteDuration: (durationMs: number) => void = () => undefined
  savepointsLeft = 0
  readonly #machine: MachineParts
  /** The metadata in which all migrations were found; a task may change that. */
  #migratedMetadata: MachineMetadata | null = null
  #faultMs = -Infinity

  constructor(machine: MachineParts, migrations: readonly MigrationTask[]) {
    this.#machine = machine
    this.migrations = migrations
    this.applier = new SqlApplier(machine, () => (this.#migratedMetadata = null))
  }

  /** Whether the partition runs as a database. False before its first activation, and while `previous` runs. */
  get isActive(): boolean {
    return isDatabase(this.#machine.activation)
  }

  /** The first of this node's migrations that the partition lacks, or has with another text. */
  get pendingMigration(): MigrationTask | undefined {
    const { metadata } = this.#machine
    if (this.#migratedMetadata === metadata || !this.isActive) return undefined
    const applied = metadata.migrations.records
    const pending = this.migrations.find(({ name, checksum }) => applied.get(name) !== checksum)
    if (pending !== undefined) return pending
    this.#migratedMetadata = metadata
    this.#machine.migrationFailure = null
    return undefined
  }

  /** Why this node's commands and queries cannot run. */
  get unavailableError(): ClustorError | null {
    const { metadata, checks } = this.#machine
    if (checks.isDisputed) return checks.refusal('ERR_UNAVAILABLE')
    if (metadata.database.isImporting) return importInProgressError()
    const pending = this.pendingMigration
    if (pending === undefined) return null
    const message =
      this.#machine.migrationFailure ?? `this node is waiting for its migration ${pending.name}`
    return new ClustorError('ERR_UNAVAILABLE', message)
  }

  /** Whether another replica might run the commands that this one cannot. */
  get shouldHandOver(): boolean {
    const hasFailed = this.pendingMigration !== undefined && this.#machine.migrationFailure !== null
    return hasFailed || performance.now() - this.#faultMs < recentMs
  }

  noteFault(): void {
    this.#faultMs = performance.now()
  }

  execute(): Execution {
    const { transaction } = this.#machine.state
    if (transaction?.isLost === true) transaction.tryFlush()
    return new DatabaseExecution(this.#machine, this)
  }
}
