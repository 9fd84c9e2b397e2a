import type { ByteRanges } from '../../base/byte-ranges.js'
import { ClustorError } from '../../base/errors.js'
import { areDifferentHistories, historyMismatch } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import { databaseOf } from '../../database/runtime/database.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type {
  Consistency,
  Operation,
  PartitionService,
  Proposer,
  Replies,
  Reply,
  RequestStamp,
  RoleCheck,
  Subscriber,
  SubscriptionEntry,
} from '../../transport/wire/client-service.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { plainStatus } from '../../replica/status/node-status.js'
import { CursorCheck } from './cursor-check.js'
import { answer, RemoteReads, RemoteWaiter } from './remote-calls.js'
import { SessionGate } from './session-gate.js'
import { typedMachineOf } from './typed-replica.js'

const noBytes = new Uint8Array(0)
/** An import or a large reply takes several operations, which follow each other within this time. */
const operationGapMs = 2_000

/** They answer the operations `sql` and `statements`, and refuse those for a partition without a SQLite database. */
export interface SqlServices {
  readonly sql: { readonly isExporting: boolean; answer(request: ControlMap): Promise<unknown> }
  readonly statements: { answer(request: ControlMap, checkRole: RoleCheck): Promise<unknown> }
}

/** One partition as remote clients see it. */
export class ReplicaService implements PartitionService {
  readonly machine: string | null
  readonly #replica: Replica
  readonly #sessions: SessionGate
  readonly #cursors: CursorCheck
  readonly #typed: TypedMachine | undefined
  readonly #sqlServicesOf: (replica: Replica) => SqlServices
  readonly #statusOf: (replica: Replica) => PartitionStatus
  #knownSqlServices: SqlServices | undefined
  #isUsed = false
  #usedMs = -Infinity
  #awaitedMs = -Infinity
  #operationCount = 0
  #operatedMs = -Infinity

  /** @param sqlServicesOf is called for the first request that needs them. */
  constructor(
    replica: Replica,
    sqlServicesOf: (replica: Replica) => SqlServices,
    statusOf: (replica: Replica) => PartitionStatus,
  ) {
    this.#statusOf = statusOf
    this.#sqlServicesOf = sqlServicesOf
    this.#replica = replica
    this.#sessions = new SessionGate(replica)
    this.#cursors = new CursorCheck(replica)
    this.#typed = typedMachineOf(replica)
    this.machine = replica.status().machine
  }

  /** Whether an operation runs, or may be about to continue. */
  get isOperating(): boolean {
    if (this.#knownSqlServices?.sql.isExporting === true) return true
    return this.#operationCount > 0 || performance.now() < this.#operatedMs + operationGapMs
  }

  /** A program has made a call. An operator's calls do not count. */
  noteUse(): void {
    if (!this.#isUsed) this.#usedMs = performance.now()
    this.#isUsed = true
    this.noteLeaderWanted()
  }

  /** A caller or another member needs the partition to have a leader. */
  noteLeaderWanted(): void {
    this.#awaitedMs = this.#replica.subscriptions.hasLeader ? -Infinity : performance.now()
  }

  /** The monotonic time of the latest `noteLeaderWanted`, if it found no leader; otherwise -Infinity. */
  get awaitedMs(): number {
    return this.#awaitedMs
  }

  /** The monotonic time of the first call since the last `takeUse` that had one. Reading the clock for each call would slow writes. */
  get usedMs(): number {
    return this.#usedMs
  }

  /** Whether `noteUse` was called since the last time. */
  takeUse(): boolean {
    const isUsed = this.#isUsed
    this.#isUsed = false
    return isUsed
  }

  history(): PartitionHistory | null {
    return this.#replica.history()
  }

  historyRefusal(expected: PartitionHistory): ClustorError | null {
    const { name, subscriptions } = this.#replica
    const current = this.history()
    if (current === null || !areDifferentHistories(expected, current)) return null
    const isOlder = (current.created - expected.created || current.epoch - expected.epoch) < 0
    if (!isOlder || subscriptions.hasLeader) return historyMismatch(name, expected, current)
    // The client is right, and this node has not heard of the change yet.
    const message = `this node holds an earlier history of partition ${name}; use another node`
    return new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition: name } })
  }

  propose(
    payloads: ByteRanges,
    stamp: RequestStamp | null,
    replies: Replies,
    { owner, tenant, checkRole }: Proposer,
  ): void {
    this.noteUse()
    const refuse = (error: unknown): void => replies.failAll(error)
    const submit = (): void =>
      this.#replica.proposeBatch(payloads, { session: stamp, tenant }, new RemoteWaiter(replies))
    const propose = (): void => {
      try {
        if (this.#typed === undefined || checkRole === undefined) submit()
        else this.#typed.forCaller(checkRole, submit)
      } catch (error) {
        refuse(error)
      }
    }
    if (stamp === null || owner === null) propose()
    else this.#sessions.enter({ stamp, owner, propose, refuse })
  }

  openSession(reply: Reply, owner: string | null = null): void {
    this.noteUse()
    this.#replica.openSession({ owner }).then(
      ({ id }) => {
        reply.answer(id, noBytes)
      },
      (error: unknown) => {
        reply.fail(error)
      },
    )
  }

  query(requests: readonly Uint8Array[], consistency: Consistency, replies: Replies): void {
    this.noteUse()
    if (consistency === 'linearizable') this.#replica.readBatch(new RemoteReads(requests, replies))
    else
      for (const [position, request] of requests.entries())
        this.#queryLocal(request, position, replies)
  }

  async *subscribe(
    fromIndex: LogIndex,
    signal: AbortSignal,
    pace: () => Promise<void>,
    { knowsHistories, history, checkRole, wantsProgress = false }: Subscriber,
  ): AsyncGenerator<readonly SubscriptionEntry[], void> {
    this.noteUse()
    if (checkRole !== undefined) databaseOf(this.#typed)?.assertMaySubscribe(checkRole)
    if (!knowsHistories) await this.#cursors.assertWithinLog(fromIndex, signal)
    const start = { from: fromIndex, history: history ?? undefined, signal, wantsProgress }
    yield* this.#replica.subscriptions.remote(start, pace)
  }

  async operate(request: Operation, checkRole?: RoleCheck): Promise<unknown> {
    if (request.operation === 'statements') this.noteUse()
    this.#operationCount += 1
    try {
      return await this.#operate(request, checkRole)
    } finally {
      this.#operationCount -= 1
      this.#operatedMs = performance.now()
    }
  }

  #operate({ operation, ...request }: Operation, checkRole?: RoleCheck): Promise<unknown> {
    if (operation === 'statements' && checkRole !== undefined)
      return this.#sqlServices.statements.answer(request, checkRole)
    if (operation === 'sql') return this.#sqlServices.sql.answer(request)
    const run = Object.hasOwn(replicaOperations, operation)
      ? replicaOperations[operation]
      : undefined
    if (run !== undefined) return run(this.#replica)
    const known = Object.keys(replicaOperations).join(', ')
    const message = `there is no operation "${operation}"; there are ${known}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }

  status(replica: 'any' | 'leader' = 'any'): unknown {
    const status = this.#statusOf(this.#replica)
    if (replica === 'leader' && status.role !== 'leader') throw this.#replica.notLeader()
    return plainStatus(status)
  }

  get #sqlServices(): SqlServices {
    return (this.#knownSqlServices ??= this.#sqlServicesOf(this.#replica))
  }

  #queryLocal(request: Uint8Array, position: number, replies: Replies): void {
    try {
      const { value, appliedIndex } = this.#replica.readLocal((machine) => answer(machine, request))
      if (value instanceof Uint8Array) {
        replies.answer(position, appliedIndex, value)
        return
      }
      value.then(
        (bytes) => replies.answer(position, appliedIndex, bytes),
        (error: unknown) => replies.fail(position, error),
      )
    } catch (error) {
      replies.fail(position, error)
    }
  }
}

/** What operators ask of one replica; docs/reference/client-protocol.md says what each does. */
export const replicaOperations: Readonly<
  Record<string, (replica: Pick<Replica, 'snapshots'>) => Promise<unknown>>
> = {
  snapshot: ({ snapshots }) => snapshots.create(),
  snapshots: ({ snapshots }) => snapshots.list(),
  'verify-snapshots': ({ snapshots }) => snapshots.verify(),
  backup: ({ snapshots }) => snapshots.backUp(),
  compact: ({ snapshots }) => snapshots.compact(),
}
