import { growthOf, reopenable } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import { machineAccessOf, operateAtLeader } from '../../client/client.js'
import { databaseOf } from '../../database/runtime/database.js'
import { packData, sqlAccess } from '../../database/tasks/sql-operation.js'
import type { HistoryWithOrigin, SqlAccess } from '../../database/tasks/sql-operation.js'
import type { ScriptResult } from '../../database/tasks/script.js'
import { importInProgressError } from '../../database/tasks/tasks.js'
import type {
  AppliedMigration,
  MigrationSet,
  MigrationTask,
} from '../../database/migrations/migration.js'
import { planMigrations, planWithoutHistory, stepsOf } from '../../database/migrations/plan.js'
import type { MigrationPlan } from '../../database/migrations/plan.js'
import type { LockPorts } from '../../database/write-lock/grant.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Rules } from '../../machine/storage/rules.js'
import { warnOnce } from '../../options/check.js'
import { isStalledRead } from '../../replica/reads/stalled-read.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { Authority } from '../control/authority.js'
import type { Forwarder } from '../serve/forwarder.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { DiskBudget } from './disk-budget.js'
import type { StateFile } from './disk-budget.js'
import type { BudgetPorts } from './disk-budget.js'
import { LogChoices } from './log-choices.js'
import type { LogChoicePorts } from './log-choices.js'
import { MigrationTrials } from './migration-trials.js'
import { describeHold } from './queue-holders.js'
import { SpaceSurvey } from './space-survey.js'
import { Stalls } from './stalls.js'
import { Vacuums } from './vacuums.js'
import { sizeOfProposals } from './write-need.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What databases need from their node. */
export interface DatabasePorts extends LogChoicePorts, BudgetPorts {
  readonly authority: Pick<Authority, 'mayUse' | 'isLegacy'>
  readonly forwarder: Forwarder
  readonly members: ClusterMembers
  readonly onProblem: (error: ClustorError) => void
}

interface Watched {
  readonly replica: Replica
  readonly machine: TypedMachine
  readonly trials: MigrationTrials
  readonly vacuums: Vacuums
  readonly stalls: Stalls
  migrating: Promise<void> | null
  /** The rules under which a migration was last tried. Newer rules may accept one that has failed. */
  triedRules?: Rules
  /** Why the disks had no room for a migration, and when it is tried again. */
  shortage?: { readonly error: ClustorError; readonly retryAtMs: number }
}

const warningCode = 'CLUSTOR_MIGRATION'
const findOrphan = 'SELECT "table", parent FROM pragma_foreign_key_check LIMIT 1'
const checkMs = 200
/** Each attempt runs the whole migration, while other writes wait. */
const fullDiskRetryMs = 30_000
const reportedWorkMsMin = 1_000
const votersMemoryMs = 1_000

/** Has the migrations of this node applied to the databases that it holds, and lets their leaders finish slow commands. */
export class Databases {
  readonly #ports: DatabasePorts
  readonly #watched: WatchedReplicas<Watched>
  readonly #logs: LogChoices
  readonly #budget: DiskBudget

  constructor(ports: DatabasePorts) {
    this.#ports = ports
    this.#logs = new LogChoices(ports)
    this.#budget = new DiskBudget(ports)
    this.#watched = new WatchedReplicas(() =>
      ports.tasks.every('migrate its databases', checkMs, () => this.#checkAll()),
    )
  }

  /** Has the disk budget account for a partition. A program's own machine is left out, because nothing tells its deletions. */
  account(replica: Replica): void {
    const machine = replica.readLocal((each) => each).value
    const isTyped = machine instanceof TypedMachine
    if (!isTyped && !(machine instanceof KeyValueMachine && machine[reopenable])) return
    const file = isTyped ? machine.state.file : null
    if (file !== null) this.#budget.addFile(replica, file as StateFile)
    else this.#budget.addMemory(replica)
    // A database asks for space when it has run a write.
    if (isTyped && machine.database !== null) return
    const survey = new SpaceSurvey(replica, this.#budget, this.#ports)
    replica.admitBy({
      takesSmallWrite: (logBytes) => survey.takesSmallWrite(logBytes),
      growthOf: (payload) => machine[growthOf](payload),
      claim: (logBytes, growthBytes) => survey.claim(sizeOfProposals(logBytes, growthBytes)),
    })
  }

  add(replica: Replica, machine: TypedMachine): void {
    const { config, callReplica } = this.#ports
    const { sqlTimeoutMs, migrationTimeoutMs } = config.options
    const database = databaseOf(machine)
    const hasOtherVoters = watchVoters(replica)
    // SQL that blocks a sole voter costs no leadership, so any duration can succeed there.
    machine.defaultTimeoutMs = () =>
      sqlTimeoutMs > 0 && hasOtherVoters() ? sqlTimeoutMs : Infinity
    machine.canFailOver = () => replica.status().voters.length > 2
    if (database === null) return
    const trials = new MigrationTrials(replica, database, migrationTimeoutMs || Infinity)
    const vacuums = new Vacuums({ replica, machine, database }, callReplica)
    const stalls = new Stalls(replica, this.#ports)
    database.attach({
      lockPorts: this.#lockPorts(replica, machine, stalls),
      takesNotes: config.options.logStatements,
      guardsLog: config.options.subscribeNeedsGrant,
      firstLog: this.#logs.add(replica, machine, database),
      isApplying: () => !replica.isStopped && replica.applyError === null,
      noteDuration: (durationMs, hasTimer) => stalls.noteBatch(durationMs, hasTimer),
      isStopped: () => replica.isStopped,
      // A sole voter keeps its leadership meanwhile, and the caller's next attempt gets the result.
      keyedTimeoutMs: () => (hasOtherVoters() ? 0 : sqlTimeoutMs || Infinity),
      isLegacy: () => this.#isLegacy(replica.name),
      recordsOrigins: () => this.#recordsOrigins,
      reportsWrites: () => this.#ports.authority.mayUse('function-writes'),
      logsResults: () => this.#ports.authority.mayUse('function-results'),
      tryMigration: (task) => trials.forOtherNode(task),
      vacuum: (id) => vacuums.all(id),
    })
    if (replica.queueWaits !== null)
      replica.queueWaits.describeHold = (payload) => describeHold(machine, payload, this.#nameOf)
    this.#watched.add({ replica, machine, trials, vacuums, stalls, migrating: null })
  }

  peerHandlers(): PeerHandlers {
    return {
      ...this.#logs.peerHandlers(),
      ...this.#budget.peerHandlers(),
      'expect-stall': (request) => {
        const watched = this.#watched.get(readText(request, 'partition'))
        watched?.stalls.expect(readInteger(request, 'durationMs'))
        return Promise.resolve({})
      },
      vacuum: (request) => {
        const partition = readText(request, 'partition')
        const outcome = this.#watched.get(partition)?.vacuums.own(readText(request, 'id'))
        return Promise.resolve(outcome ?? { failure: `its replica of ${partition} is not running` })
      },
    }
  }

  problems(): MachineProblemFacts[] {
    return [
      ...this.#imports(),
      ...this.#longWork(),
      ...this.#logs.problems(),
      ...this.#budget.problems(),
    ]
  }

  readonly #nameOf = (replica: ReplicaId | null): string => {
    const { config, members } = this.#ports
    return replica === null ? config.nodeId : (members.get(replica)?.node ?? `replica ${replica}`)
  }

  #isLegacy(partition: string): boolean {
    const { config, authority } = this.#ports
    const { sqlCompatibility } = config.options
    return sqlCompatibility === 'auto'
      ? authority.isLegacy(partition)
      : sqlCompatibility === 'legacy'
  }

  #lockPorts(replica: Replica, machine: TypedMachine, stalls: Stalls): LockPorts {
    const { forwarder, peers, config, authority } = this.#ports
    let statements: LockPorts['statements'] | undefined
    return {
      self: replica.status().replica,
      space: new SpaceSurvey(replica, this.#budget, this.#ports),
      leadingTerm: () => replica.leadingTerm,
      term: () => replica.term,
      isStopped: () => replica.isStopped,
      isTransferring: () => replica.isTransferring,
      limits: config.options,
      usesLimitsGate: () => authority.mayUse('transaction-limits'),
      isLockAwaited: () => replica.hasProposalBehindHead,
      noteStall: (durationMs) => stalls.noteStatement(durationMs),
      stallAnnouncement: () => stalls.announcement,
      expectedStallMs: () => stalls.expectedMs,
      isReachable: (id) =>
        peers().some((peer) => peer.replica === id && peer.state === 'connected'),
      proposeLockRequest: (payload, options) =>
        machine.privileged('transaction', () => replica.propose(payload, options)),
      whenApplied: (index, timeoutMs) => replica.readAt(asIndex(index), () => null, { timeoutMs }),
      announceCommit: () => replica.announceCommit(),
      stopIfInvariant: (error) => replica.stopIfInvariant(error),
      statements: async (request, options) => {
        statements ??= machineAccessOf(forwarder.client, replica.name).statements
        return statements(request, options)
      },
    }
  }

  #longWork(): MachineProblemFacts[] {
    return this.#watched.running().flatMap(({ replica, machine }) => {
      const { progress = null, durationMs = 0 } = databaseOf(machine)?.longWork ?? {}
      if (progress === null || durationMs < reportedWorkMsMin) return []
      return { partition: replica.name, kind: 'busy', error: progress }
    })
  }

  /** Only the leader reports an import: a follower may be replaying one that has finished. */
  #imports(): MachineProblemFacts[] {
    return this.#watched
      .running()
      .filter(
        ({ replica, machine }) => replica.activity.leads && machine.metadata.database.isImporting,
      )
      .map(({ replica }) => ({
        partition: replica.name,
        kind: 'importing',
        error: 'its import has not finished',
      }))
  }

  /** Resolves when an active database has these migrations. @throws ERR_MIGRATION_FAILED; as a query. */
  async migrate(partition: string, set: MigrationSet): Promise<void> {
    const watched = this.#watched.get(partition)
    try {
      if (watched !== undefined) {
        await this.#migrateReplica(watched)
        return
      }
    } catch (error) {
      if (!isStalledRead(error)) throw error
    }
    await this.#migrateRemote(partition, set)
  }

  #checkAll(): void {
    for (const watched of this.#watched.takeChanged()) {
      const { machine, migrating, triedRules } = watched
      const isPending = databaseOf(machine)?.isMigrated === false
      if (isPending) this.#watched.mark(watched)
      const hasFailed = machine.migrationFailure !== null && triedRules === machine.metadata.rules
      const mayTry = migrating === null && !hasFailed
      // Without a leader, or while the partition is frozen, there is only waiting.
      if (isPending && mayTry) this.#migrateReplica(watched).catch(() => undefined)
    }
  }

  #migrateReplica(watched: Watched): Promise<void> {
    return (watched.migrating ??= this.#applyPending(watched).finally(
      () => (watched.migrating = null),
    ))
  }

  async #applyPending(watched: Watched): Promise<void> {
    const { replica, machine } = watched
    for (let mayHaveOrphans = false; ;) {
      const database = await replica.readUnlessStalled(() => databaseOf(machine))
      if (database === null) return
      reportWarnings(database.plan)
      if (database.isMigrated) return mayHaveOrphans ? this.#reportOrphans(replica.name) : undefined
      if (machine.checks.isDisputed) throw machine.checks.refusal('ERR_UNAVAILABLE')
      if (machine.metadata.database.isImporting) throw importInProgressError()
      const { shortage } = watched
      if (shortage !== undefined && performance.now() < shortage.retryAtMs) throw shortage.error
      watched.triedRules = machine.metadata.rules
      try {
        const [step] = this.#stepsOf(database.plan)
        if (step === undefined) continue
        await watched.trials.forOwnCode(step)
        await this.#send(replica.name, step, { isTried: true })
        mayHaveOrphans ||= step.ignoresKeys === true
      } catch (error) {
        if (watched.triedRules !== machine.metadata.rules) continue
        if (
          error instanceof ClustorError &&
          (error.code === 'ERR_DISK_FULL' || 'shortage' in error.fields)
        ) {
          watched.shortage = { error, retryAtMs: performance.now() + fullDiskRetryMs }
          this.#ports.onProblem(error)
        }
        if (
          error instanceof ClustorError &&
          ['ERR_MIGRATION_FAILED', 'ERR_TOO_LARGE'].includes(error.code)
        ) {
          machine.migrationFailure = `partition ${replica.name} cannot run this node's code, because ${error.message}`
          this.#ports.onProblem(error)
        }
        throw error
      }
    }
  }

  /** Migrates a partition of which this node has no replica, or one that cannot catch up. */
  async #migrateRemote(partition: string, set: MigrationSet): Promise<void> {
    for (let mayHaveOrphans = false; ;) {
      const found = await this.#historyOf(partition)
      if (found === null) break
      const plan = planMigrations(set, found.history, found.origin)
      reportWarnings(plan)
      const [step] = this.#stepsOf(plan)
      if (step === undefined) return mayHaveOrphans ? this.#reportOrphans(partition) : undefined
      await this.#send(partition, step)
      mayHaveOrphans ||= step.ignoresKeys === true
    }
    const plan = planWithoutHistory(set)
    reportWarnings(plan)
    for (const step of this.#stepsOf(plan)) await this.#send(partition, step)
  }

  get #recordsOrigins(): boolean {
    return this.#ports.authority.mayUse('data-origins')
  }

  /** While the gate is closed, every migration without foreign keys has them checked at its end. @throws as `stepsOf`. */
  #stepsOf(plan: MigrationPlan): readonly MigrationTask[] {
    const steps = stepsOf(plan)
    return this.#recordsOrigins ? steps : steps.map((step) => ({ ...step, ignoresKeys: false }))
  }

  /** A migration may leave rows for the next one to complete, so this looks after the last. A failure costs only the warning. */
  async #reportOrphans(partition: string): Promise<void> {
    const found = await this.#accessTo(partition)<ScriptResult>({
      step: 'read',
      sql: findOrphan,
    }).catch(() => null)
    const [child, parent] = found?.rows[0] ?? []
    if (child === undefined) return
    warnOnce(
      `after its migrations, ${partition} has a row of ${String(child)} that refers to a missing row of ${String(parent)}. They ran with foreign keys off, as their tool runs them; delete or update such rows in a new migration`,
      warningCode,
    )
  }

  /** Null if the leader's version does not report its history. */
  async #historyOf(partition: string): Promise<HistoryWithOrigin | null> {
    try {
      const found = await this.#accessTo(partition)<HistoryWithOrigin | AppliedMigration[]>({
        step: 'history',
        withOrigin: true,
      })
      return Array.isArray(found) ? { history: found, origin: { kind: 'used' } } : found
    } catch (error) {
      if (error instanceof ClustorError && error.code === 'ERR_INVALID_ARGUMENT') return null
      throw error
    }
  }

  #send(
    partition: string,
    migration: MigrationTask,
    trial: { isTried?: true } = {},
  ): Promise<unknown> {
    return this.#accessTo(partition)({
      step: 'migrate',
      name: migration.name,
      data: packData(migration),
      ...trial,
    })
  }

  #accessTo(partition: string): SqlAccess {
    return sqlAccess((operation) =>
      operateAtLeader(this.#ports.forwarder.client, partition, operation, {}),
    )
  }
}

/** A status is too expensive for each call. */
function watchVoters(replica: Replica): () => boolean {
  let known = { hasOthers: false, untilMs: -Infinity }
  return () => {
    const nowMs = performance.now()
    if (nowMs >= known.untilMs)
      known = { hasOthers: replica.status().voters.length > 1, untilMs: nowMs + votersMemoryMs }
    return known.hasOthers
  }
}

function reportWarnings({ warnings }: MigrationPlan): void {
  for (const warning of warnings) warnOnce(warning, warningCode)
}
