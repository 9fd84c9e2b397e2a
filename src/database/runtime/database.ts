import type { Execution } from '../../apply/execution.js'
import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import type { ApplicationStatus, DatabaseLogStatus } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { TransactionWish } from '../../machine/entries/sql-partition.js'
import { isDatabase } from '../../machine/metadata/machine-code.js'
import type { MachineCode, MachineVersion } from '../../machine/metadata/machine-code.js'
import { databaseParts } from '../../machine/runtime/database-part.js'
import type { DatabasePart } from '../../machine/runtime/database-part.js'
import type { RoleCheck } from '../../transport/wire/client-service.js'
import type { MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type {
  AppliedMigration,
  DatabaseOrigin,
  MigrationSet,
  MigrationTask,
} from '../migrations/migration.js'
import { planMigrations } from '../migrations/plan.js'
import type { MigrationPlan } from '../migrations/plan.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { ReplicaFile } from '../../sqlite/file/replica-file.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { ClientStatements } from './client-statements.js'
import { PageExecution } from '../page-log/execution.js'
import type { PageHost, Granter } from '../page-log/execution.js'
import { SwitchingExecution } from '../page-log/log-switch.js'
import type { SwitchHost } from '../page-log/log-switch.js'
import { LostBatches } from '../page-log/lost-batches.js'
import { Rehearsals } from '../page-log/rehearsal.js'
import { PageApplier } from '../page-log/page-applier.js'
import { TaskRunner } from '../page-log/task-runner.js'
import { DatabaseExecution } from '../statement-log/execution.js'
import type { StatementLogHost } from '../statement-log/execution.js'
import { transactionLost } from '../statements/transactions.js'
import type { InteractiveTransaction } from '../statement-log/interactive-transaction.js'
import { LeaderTransaction } from '../statement-log/leader-transaction.js'
import type { RemoteWriter } from '../statements/transactions.js'
import { HeldImport } from '../tasks/held-import.js'
import { LongWork } from '../tasks/long-work.js'
import { SqlApplier } from '../statement-log/sql-applier.js'
import { applicationOf } from '../standby/fence.js'
import { StoppedTimers } from '../statements/stopped-timers.js'
import { importInProgressError } from '../tasks/tasks.js'
import { LockGranter } from '../write-lock/granter.js'
import { ServedTransaction } from '../write-lock/served-transaction.js'
import { TransactionQueue } from '../write-lock/transaction-queue.js'
import type { QueueHost } from '../write-lock/transaction-queue.js'
import type { LockPorts } from '../write-lock/grant.js'

const recentMs = 1_000
const emptyPlan: MigrationPlan = { steps: [], refusal: null, warnings: [] }

const noGranter: Granter = {
  isGranted: false,
  grantedIdIn: () => null,
  next: () => {
    throw transactionLost('replica-stopped')
  },
  noteWrite: () => undefined,
  revoke: () => undefined,
}

const migrationReaders = new WeakMap<MachineVersion, () => MigrationSet>()

/** Makes every machine of this version a database. */
export function registerDatabase(
  version: MachineVersion,
  readMigrations: () => MigrationSet,
): void {
  migrationReaders.set(version, readMigrations)
  databaseParts.set(version, (machine) => new Database(machine, readMigrations()))
}

/** Reads the migrations of a definition; undefined for a state machine. */
export const migrationsOfCode = ({ newest }: MachineCode): MigrationSet | undefined =>
  migrationReaders.get(newest)?.()

/** Null unless the machine has a definition of `defineDatabase`. */
export const databaseOf = (
  machine: { readonly database: DatabasePart | null } | undefined,
): Database | null => (machine?.database instanceof Database ? machine.database : null)

const contentSql = `
  SELECT 1 FROM sqlite_schema WHERE tbl_name NOT GLOB '[_]clustor*' AND name NOT GLOB 'sqlite_*'
  UNION ALL SELECT 1 FROM pragma_user_version WHERE user_version <> 0`

/** What a database needs from the node that runs it. */
export interface NodePorts extends Pick<SwitchHost, 'firstLog'> {
  readonly lockPorts: LockPorts
  /** The option `logStatements`. */
  readonly takesNotes: boolean
  /** The option `subscribeNeedsGrant`. */
  readonly guardsLog: boolean
  /** Whether the replica keeps up with the entries that it gets. */
  isApplying(): boolean
  /** Called with the duration of each batch of commands, and whether a timer was among them. */
  noteDuration(durationMs: number, hasTimer: boolean): void
  /** Whether the replica has stopped, which ends its long work. */
  isStopped(): boolean
  /** The least time that a command with an idempotency key gets, whatever its caller's timeout. */
  keyedTimeoutMs(): number
  /** Whether the option `sqlCompatibility` gives this database the behavior of 0.4.0. */
  isLegacy(): boolean
  /** Whether the gate `data-origins` is open. */
  recordsOrigins(): boolean
  /** Whether the gate `function-writes` is open. */
  reportsWrites(): boolean
  /** Whether the gate `function-results` is open. */
  logsResults(): boolean
  /** Tries a migration for a node that has no replica. */
  tryMigration(task: MigrationTask): Promise<void>
  /** Vacuums every replica. */
  vacuum(id: string): Promise<void>
}

/** The part of a typed machine that runs a definition of `defineDatabase` (docs/explanation/databases.md). */
export class Database implements DatabasePart, StatementLogHost, PageHost, SwitchHost {
  readonly migrations: MigrationSet
  readonly applier: SqlApplier
  readonly statements: ClientStatements
  readonly transactions = new Map<string, InteractiveTransaction>()
  readonly stoppedTimers = new StoppedTimers()
  readonly lostBatches = new LostBatches()
  readonly rehearsals: Rehearsals
  readonly longWork: LongWork
  readonly tasks: TaskRunner
  readonly heldImport = new HeldImport()
  /** Null until a node has opened the replica, and in a machine that runs without a node. */
  node: NodePorts | null = null
  /** For interactive transactions where the log carries pages; null without a node. */
  writer: (QueueHost & { readonly queue: TransactionQueue }) | null = null
  savepointsLeft = 0
  readonly #machine: MachineParts
  readonly #pages: PageApplier
  /** The last plan, which is valid until a task runs, the first call writes, or the metadata is replaced. */
  #planned: {
    readonly metadata: MachineMetadata
    readonly isUsed: boolean
    readonly plan: MigrationPlan
  } | null = null
  #faultMs = -Infinity

  constructor(machine: MachineParts, migrations: MigrationSet) {
    this.#machine = machine
    this.migrations = migrations
    this.rehearsals = new Rehearsals(machine)
    this.statements = new ClientStatements(machine, this)
    this.longWork = new LongWork(machine, () => this.node?.isStopped() ?? false)
    this.applier = new SqlApplier(machine, this.longWork, () => (this.#planned = null))
    this.tasks = new TaskRunner(machine, this)
    this.#pages = new PageApplier(machine, (id, isDone) => this.granter.noteWrite(id, isDone))
  }

  get logsPages(): boolean {
    return this.#machine.metadata.database.logsPages === true
  }

  get file(): ReplicaFile {
    return sqliteStoreOf(this.#machine.state).file
  }

  /** Whether the application has stored nothing in it. @throws StorageFault */
  get isEmpty(): boolean {
    return sqliteStoreOf(this.#machine.state).readOwn(
      contentSql,
      (query) => query.get() === undefined,
    )
  }

  get logStatus(): DatabaseLogStatus {
    if (this.logsPages) return { carries: 'pages' }
    return { carries: 'statements', fileBytes: this.file.storedBytes }
  }

  get application(): ApplicationStatus | null {
    return this.writer?.isAvailable() === true ? applicationOf(this.#machine) : null
  }

  get stored(): DatabasePart['stored'] {
    return this.#pages.stored
  }

  get granter(): Granter {
    return this.writer?.granter ?? noGranter
  }

  get logsResults(): boolean {
    return this.node?.logsResults() ?? false
  }

  get space(): PageHost['space'] {
    return this.node?.lockPorts.space ?? null
  }

  get isLegacy(): boolean {
    return this.node?.isLegacy() ?? false
  }

  get takesNotes(): boolean {
    return this.node?.takesNotes ?? true
  }

  /** Whether the partition runs as a database. False before its first activation, and while `previous` runs. */
  get isActive(): boolean {
    return isDatabase(this.#machine.activation)
  }

  /** The partition's migrations, in the order in which they were applied. */
  get history(): AppliedMigration[] {
    return Array.from(this.#machine.metadata.migrations.records, ([name, checksum]) => ({
      name,
      checksum,
    }))
  }

  get origin(): DatabaseOrigin {
    const { isUsed, importId, imported } = this.#machine.metadata.database
    if (!isUsed) return { kind: 'new' }
    return importId === null ? { kind: 'used' } : { kind: 'imported', ...imported }
  }

  /** How the partition gets this node's migrations. */
  get plan(): MigrationPlan {
    const { metadata } = this.#machine
    const { isUsed } = metadata.database
    if (this.#planned?.metadata === metadata && this.#planned.isUsed === isUsed)
      return this.#planned.plan
    if (!this.isActive) return emptyPlan
    const plan = planMigrations(this.migrations, this.history, this.origin)
    this.#planned = { metadata, isUsed, plan }
    if (this.isMigrated) this.#machine.migrationFailure = null
    return plan
  }

  get isMigrated(): boolean {
    const { steps, refusal } = this.plan
    return steps.length === 0 && refusal === null
  }

  /** Whether closing it would end a transaction or long work. */
  get hasOpenWork(): boolean {
    const { transactions, statements, writer, longWork } = this
    const openCount =
      transactions.size + statements.snapshots.count + (writer?.queue.waitingCount ?? 0)
    return openCount > 0 || this.granter.isGranted || longWork.progress !== null
  }

  /** Whether it can serve, and waits for no migration or import. */
  get isSettled(): boolean {
    return this.isActive && !this.longWork.isTrying && this.unavailableError === null
  }

  /** Why this node's commands and queries cannot run. */
  get unavailableError(): ClustorError | null {
    const { metadata, checks } = this.#machine
    if (checks.isDisputed) return checks.refusal('ERR_UNAVAILABLE')
    if (metadata.database.isImporting) return importInProgressError()
    if (this.isMigrated) return null
    const { steps, refusal } = this.plan
    const message =
      this.#machine.migrationFailure ??
      refusal ??
      `this node is waiting for its migration ${String(steps[0]?.name)}`
    return new ClustorError('ERR_UNAVAILABLE', message)
  }

  /** Whether another replica might run the commands that this one cannot. */
  get shouldHandOver(): boolean {
    const hasFailed = !this.isMigrated && this.#machine.migrationFailure !== null
    const isTrying = this.longWork.isTrying && this.longWork.durationMs > recentMs
    return hasFailed || isTrying || performance.now() - this.#faultMs < recentMs
  }

  get keyedTimeoutMs(): number {
    return this.node?.keyedTimeoutMs() ?? 0
  }

  get statementTimeoutMs(): number {
    return this.node?.lockPorts.limits.transactionMsMax ?? Infinity
  }

  get progress(): string | null {
    return this.longWork.progress
  }

  assertMayWriteSql(checkRole: RoleCheck): void {
    this.statements.assertAllowed('write', checkRole)
  }

  /** @throws ERR_FORBIDDEN */
  assertMaySubscribe(checkRole: RoleCheck): void {
    if (this.node?.guardsLog === true) this.statements.assertGranted('read', checkRole)
  }

  noteDuration(durationMs: number, hasTimer: boolean): void {
    this.node?.noteDuration(durationMs, hasTimer)
  }

  noteFault(): void {
    this.#faultMs = performance.now()
  }

  firstLog(): ReturnType<SwitchHost['firstLog']> {
    return this.node?.firstLog() ?? 'statements'
  }

  attach(node: NodePorts): void {
    const machine = this.#machine
    const isAvailable = (): boolean =>
      this.logsPages &&
      !machine.state.isStale &&
      !machine.isConverting &&
      node.isApplying() &&
      this.unavailableError === null
    const { lockPorts: ports, takesNotes } = node
    const host = { machine, ports, takesNotes, granter: new LockGranter(ports), isAvailable }
    this.node = node
    this.writer = { ...host, queue: new TransactionQueue(host) }
  }

  /** Begins a remote caller's transaction, of the kind that the log needs. Call it on the leader. @throws ERR_UNAVAILABLE */
  beginRemote(id: string, options: TransactionWish): RemoteWriter {
    const { writer, transactions } = this
    if (writer === null) throw new ClustorError('ERR_UNAVAILABLE', 'the database is not open yet')
    if (this.logsPages)
      return new ServedTransaction(writer, id, options, (outcomes) =>
        this.statements.encode(outcomes),
      )
    const { machine, ports } = writer
    const propose = ports.proposeLockRequest.bind(ports)
    return new LeaderTransaction({ machine, node: ports, transactions, propose }, id, options)
  }

  applyPages(entries: PackedEntries, results: PackedResults): boolean {
    if (!this.isActive) return false
    const machine = this.#machine
    const { importId, isImporting } = machine.metadata.database
    const isApplied = this.#pages.apply(entries, results)
    const { database } = machine.metadata
    // A migration that failed without the imported tables gets another attempt.
    if (database.importId !== importId || database.isImporting !== isImporting)
      machine.migrationFailure = null
    return isApplied
  }

  execute(): Execution {
    const machine = this.#machine
    machine.state.tryRefresh()
    if (this.logsPages) return new PageExecution(machine, this)
    const statements = new DatabaseExecution(machine, this)
    return this.isActive ? new SwitchingExecution(machine, this, statements) : statements
  }

  close(): void {
    this.#pages.close()
    this.heldImport.clear()
  }
}
