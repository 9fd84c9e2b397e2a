import { timeCall } from '../../apply/call-table.js'
import { ClustorError } from '../../base/errors.js'
import type { RoleCheck } from '../../transport/wire/client-service.js'
import { encodeFailure } from '../../machine/codec/replies.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { encodeOutcomes } from '../statements/statements-entry.js'
import { needsOwnConnection, runSteps } from '../statements/run-steps.js'
import type { StepList, StepOutcomes } from '../statements/steps.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import type { ExecutionHost } from '../statements/execution-host.js'
import { readAlone, Snapshots } from './snapshots.js'

interface Host extends Pick<ExecutionHost, 'isActive' | 'unavailableError'> {
  readonly statementTimeoutMs: number
  readonly isLegacy: boolean
  readonly node: { reportsWrites(): boolean } | null
}

/** Decides whether a database takes SQL from a caller, and answers its reads. */
export class ClientStatements {
  readonly snapshots: Snapshots
  readonly #machine: MachineParts
  readonly #host: Host

  constructor(machine: MachineParts, host: Host) {
    this.#machine = machine
    this.#host = host
    this.snapshots = new Snapshots(machine, host)
  }

  /** @throws ERR_FORBIDDEN; ERR_GATE_CLOSED */
  assertAllowed(access: 'read' | 'write', checkRole: RoleCheck): void {
    this.assertGranted(access, checkRole)
    this.assertSupported()
  }

  /** @throws ERR_FORBIDDEN */
  assertGranted(access: 'read' | 'write', checkRole: RoleCheck): void {
    const { code, metadata } = this.#machine
    const grants = [code.newest.grants, this.#host.isActive ? metadata.database.grants : undefined]
    const mayRead = access === 'read' && grants.some((each) => each?.observerReads === true)
    const mayWrite = grants.some((each) => each?.clientWrites === true)
    checkRole(mayRead ? 'observer' : mayWrite ? 'client' : 'admin')
  }

  /** @throws ERR_GATE_CLOSED */
  assertSupported(): void {
    if (this.#host.isActive && this.#machine.metadata.rules.runsClientSql) return
    const message =
      'the partition takes SQL from libraries once it runs defineDatabase and the cluster uses exact-replays: upgrade every node, then run clustor upgrade finalize'
    throw new ClustorError('ERR_GATE_CLOSED', message)
  }

  /** Runs steps on the connection of queries, which sees the last commit. @throws ERR_UNAVAILABLE */
  query(list: StepList, timeoutMs?: number): Uint8Array {
    const outcomes = this.queryUnencoded(list, timeoutMs)
    return outcomes instanceof ClustorError
      ? encodeFailure(outcomes.code, outcomes.message)
      : this.encode(outcomes)
  }

  /** The reply has only the fields that the cluster's gates allow. */
  encode(outcomes: StepOutcomes): Uint8Array {
    const { writes, ...ungated } = outcomes
    return encodeOutcomes(writes && this.#host.node?.reportsWrites() === true ? outcomes : ungated)
  }

  /** @returns an error if the query was stopped. @throws as `query`. */
  queryUnencoded(
    list: StepList,
    timeoutMs = this.#machine.defaultTimeoutMs(),
  ): StepOutcomes | ClustorError {
    const { unavailableError } = this.#host
    if (unavailableError !== null) throw unavailableError
    try {
      const reply = timeCall(this.#machine, 'query', 'SQL query', () => this.#read(list, timeoutMs))
      return this.#host.isLegacy ? { ...reply, isLegacy: true } : reply
    } catch (cause) {
      if (cause instanceof CallStopped)
        return new ClustorError(cause.code, cause.sentenceFor('the query'))
      if (!(cause instanceof StorageFault)) throw cause
      const message = `this replica cannot run the query: ${cause.message}`
      throw new ClustorError('ERR_UNAVAILABLE', message, { cause })
    }
  }

  #read(list: StepList, timeoutMs: number): StepOutcomes {
    const machine = this.#machine
    const logsPages = machine.metadata.database.logsPages === true
    if (logsPages && needsOwnConnection(list)) return readAlone(machine, list, timeoutMs)
    const store = sqliteStoreOf(machine.state)
    const outcomes = store.read((database) => runSteps(database as SqlDatabase, list), timeoutMs)
    // A statement log could not record what a function writes.
    return logsPages && store.hasQueryTriedToWrite ? { ...outcomes, writes: true } : outcomes
  }
}
