/** Reads on a connection of their own, where the log carries pages. A read-only transaction keeps one, and holds up nobody. */
import { timeCall } from '../../apply/call-table.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { own } from '../../sqlite/driver/sql-errors.js'
import type { ReadTransaction } from '../../sqlite/file/database-file.js'
import { ReadingConnection } from '../../sqlite/guard/reading-connection.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import type { ExecutionHost } from '../statements/execution-host.js'
import { transactionName } from '../statements/transactions.js'
import { runSteps } from '../statements/run-steps.js'
import { encodeOutcomes } from '../statements/statements-entry.js'
import { snapshotIdleMs, snapshotMsMax } from '../statements/steps.js'
import type { StepList, StepOutcomes } from '../statements/steps.js'

interface SnapshotHost extends Pick<ExecutionHost, 'unavailableError'> {
  /** The time limit of each request in a transaction. */
  readonly statementTimeoutMs: number
}

/** Each has a connection, with a cache of 2 MB. */
const snapshotsMax = 64
const keptReplyBytesMax = 1024 * 1024

/** Runs a query whose pragmas or savepoints must not touch the connection that queries share. @throws StorageFault */
export function readAlone(machine: MachineParts, list: StepList, timeoutMs: number): StepOutcomes {
  const { read, connection } = connect(machine)
  using _ = read
  own(() => read.reader.exec('ROLLBACK'))
  const outcomes = runOn(connection, machine, list, timeoutMs)
  return connection.takeWriteAttempt() ? { ...outcomes, writes: true } : outcomes
}

/** The open read-only transactions of one replica. */
export class Snapshots {
  readonly #machine: MachineParts
  readonly #host: SnapshotHost
  #count = 0

  constructor(machine: MachineParts, host: SnapshotHost) {
    this.#machine = machine
    this.#host = host
  }

  get count(): number {
    return this.#count
  }

  /** Begins one at the last commit. @returns null if the transaction must acquire the write lock instead. @throws ERR_UNAVAILABLE */
  open(): Snapshot | null {
    const machine = this.#machine
    const { unavailableError } = this.#host
    if (unavailableError !== null) throw unavailableError
    if (machine.metadata.database.logsPages !== true || this.#count === snapshotsMax) return null
    let snapshot: Snapshot
    try {
      snapshot = new Snapshot(machine, this.#host.statementTimeoutMs)
    } catch (cause) {
      const message = `this replica cannot begin a read-only transaction: ${messageOf(cause)}`
      throw new ClustorError('ERR_UNAVAILABLE', message, { cause })
    }
    this.#count += 1
    snapshot.onEnd(() => (this.#count -= 1))
    return snapshot
  }
}

/** A read-only transaction. It needs no leader once it has begun. */
export class Snapshot {
  readonly #machine: MachineParts
  readonly #read: ReadTransaction
  readonly #connection: ReadingConnection
  readonly #idleTimer: NodeJS.Timeout
  readonly #timeoutMs: number
  /** Why it has ended, once it has; null if its caller has ended it. */
  #cause: string | null = 'its replica had to release the pages that it was reading'

  /** @throws StorageFault */
  constructor(machine: MachineParts, timeoutMs: number) {
    const { read, connection } = connect(machine)
    const endAfter = (limitMs: number, cause: string): NodeJS.Timeout =>
      setTimeout(() => this.#end(cause), limitMs).unref()
    const timers = [
      endAfter(snapshotIdleMs, `it was idle for ${snapshotIdleMs / 1000} s`),
      endAfter(snapshotMsMax, `it lasted ${snapshotMsMax / 60_000} minutes`),
    ]
    this.#timeoutMs = timeoutMs
    this.#machine = machine
    this.#read = read
    this.#connection = connection
    this.#idleTimer = timers[0] as NodeJS.Timeout
    this.onEnd(() => timers.forEach(clearTimeout))
  }

  /** Why it has ended against its caller's will; null if it has not. */
  get loss(): ClustorError | null {
    return this.#read.signal.aborted && this.#cause !== null ? snapshotLost(this.#cause) : null
  }

  onEnd(listener: () => unknown): void {
    this.#read.signal.addEventListener('abort', listener)
  }

  /** @throws a ClustorError, after which it has ended. */
  run(list: StepList): StepOutcomes {
    if (this.#read.signal.aborted) throw snapshotLost(this.#cause ?? 'its caller gave it up')
    const machine = this.#machine
    this.#idleTimer.refresh()
    try {
      return timeCall(machine, 'query', transactionName, () =>
        runOn(this.#connection, machine, list, this.#timeoutMs),
      )
    } catch (cause) {
      this.abort()
      if (cause instanceof CallStopped)
        throw new ClustorError(cause.code, cause.sentenceFor('the transaction'))
      const message = `the read-only transaction has ended, because ${messageOf(cause)}; run it again`
      throw new ClustorError('ERR_ABORTED', message, { cause })
    }
  }

  /** All that it has read was committed, so this cannot fail. */
  commit(): Promise<null> {
    this.abort()
    return Promise.resolve(null)
  }

  async rollback(): Promise<void> {
    await this.commit()
  }

  abort(): void {
    this.#end(null)
  }

  #end(cause: string | null): void {
    if (!this.#read.signal.aborted) this.#cause = cause
    this.#read[Symbol.dispose]()
  }
}

/** The snapshot of a remote client. Each method may be called again after a lost reply. */
export class ServedSnapshot {
  /** The reply to `begin`. No outcome will be looked for, so it names no entry. */
  readonly begun = Promise.resolve(encodeResult(0))
  readonly #snapshot: Snapshot
  #sequence = 0
  /** Null if it is large. Its statements are then run again. */
  #lastReply: Uint8Array | null = null

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot
  }

  run(sequence: number, list: StepList): Uint8Array {
    if (sequence === this.#sequence && this.#lastReply !== null) return this.#lastReply
    try {
      // A delayed copy of `begin` may have opened this one, after the client's own snapshot had ended.
      if (sequence !== this.#sequence && sequence !== this.#sequence + 1)
        throw snapshotLost('one of its requests did not reach the leader')
      const reply = encodeOutcomes(this.#snapshot.run(list))
      this.#sequence = sequence
      this.#lastReply = reply.length <= keptReplyBytesMax ? reply : null
      return reply
    } catch (error) {
      if (error instanceof ClustorError) return encodeFailure(error.code, error.message)
      throw error
    }
  }

  commit(): Promise<Uint8Array> {
    return this.#snapshot.commit().then(encodeResult)
  }

  rollback(): void {
    this.#snapshot.abort()
  }
}

function connect(machine: MachineParts): { read: ReadTransaction; connection: ReadingConnection } {
  const { file } = sqliteStoreOf(machine.state)
  const read = own(() => file.beginRead(new AbortController().signal))
  try {
    return { read, connection: own(() => new ReadingConnection(read.reader)) }
  } catch (error) {
    read[Symbol.dispose]()
    throw error
  }
}

function runOn(
  connection: ReadingConnection,
  machine: MachineParts,
  list: StepList,
  timeoutMs: number,
): StepOutcomes {
  try {
    return connection.call((database) => runSteps(database, list, 'sqlite', connection), timeoutMs)
  } catch (error) {
    if (error instanceof StorageFault) sqliteStoreOf(machine.state).file.noted(error)
    throw error
  }
}

const snapshotLost = (cause: string): ClustorError =>
  new ClustorError(
    'ERR_ABORTED',
    `the read-only transaction has ended, because ${cause}; run it again`,
  )
