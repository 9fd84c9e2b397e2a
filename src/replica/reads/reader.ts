import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { assertHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import { checkedPosition } from '../../base/values.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import { readWithRetries } from './forwarded-read.js'
import type { ReplicaLoop } from '../loop/loop.js'
import { withIndex } from './read-gate.js'
import type { LocalRead, ReadOptions } from './read-gate.js'
import type { ReadRequest } from './reads.js'
import { stalledRead } from './stalled-read.js'
import type { HistoryOptions } from '../replica-api.js'
import type { ReplicaOptions } from '../replica-options.js'
import { asError } from '../stop-errors.js'

type Query<Machine, Value> = (machine: Machine, appliedIndex: LogIndex) => Value

type Options<Machine extends StateMachine> = Pick<
  ReplicaOptions<Machine>,
  'name' | 'machine' | 'settings' | 'ticks' | 'history' | 'readGate'
>

/** Marks a read whose caller can ask the leader instead. A symbol, so that no option of a program sets it. */
export const fallback = Symbol('fallback')

type QueueOptions = ReadOptions & { readonly [fallback]?: true }

/** Linearizable reads that are made together. For each position, `resolve` or `reject` is called once. */
export interface ReadBatch<Machine, Value> {
  readonly count: number
  query(machine: Machine, position: number): Value | Promise<Value>
  resolve(read: LocalRead<Value>, position: number): void
  reject(error: unknown, position: number): void
}

/** Queues what callers read from a replica for the replica's loop. */
export class Reader<Machine extends StateMachine> {
  readonly #options: Options<Machine>
  readonly #loop: ReplicaLoop

  constructor(options: Options<Machine>, loop: ReplicaLoop) {
    this.#options = options
    this.#loop = loop
  }

  /** See Replica.read and Replica.readUnlessStalled. */
  read<Value>(query: Query<Machine, Value>, options: QueueOptions): Promise<Awaited<Value>> {
    if (options.forward === true) {
      const { timeoutMs = this.#options.settings.requestTimeoutMs } = options
      const once = { ...options, timeoutMs, forward: false }
      return readWithRetries((each) => this.read(query, each), once)
    }
    const add = (request: ReadRequest): void => this.#loop.reads.add(request)
    const { readGate } = this.#options
    if (!readGate || options.readGate === 'quorum') return this.#read(query, options, add)
    return readGate(this.#read(withIndex(query), options, add), options)
  }

  /** See Replica.readAt. */
  readAt<Value>(
    index: LogIndex,
    query: Query<Machine, Value>,
    options: HistoryOptions,
  ): Promise<Awaited<Value>> {
    return this.#read(query, options, (request) => {
      assertHistory(this.#options, options.history)
      this.#loop.reads.addAt(checkedPosition(index, 'index'), request)
    })
  }

  /** See Replica.readBatch. */
  readBatch<Value>(batch: ReadBatch<Machine, Value>): void {
    const { machine, readGate } = this.#options
    const deadlineMs = this.#deadline({})
    const { stopError, hasLeader } = this.#loop
    // Only a read of its own says that a full disk prevents the election.
    const isPlain = !readGate && stopError === null && (hasLeader || this.#loop.diskError === null)
    for (let position = 0; position < batch.count; position++) {
      if (isPlain) this.#loop.reads.add(new BatchedRead(batch, position, machine, deadlineMs))
      else this.#readAlone(batch, position)
    }
    this.#loop.wake()
  }

  #readAlone<Value>(batch: ReadBatch<Machine, Value>, position: number): void {
    const query = withIndex((machine: Machine) => batch.query(machine, position))
    this.read(query, {}).then(
      (read) => batch.resolve(read, position),
      (error: unknown) => batch.reject(error, position),
    )
  }

  #read<Value>(
    query: Query<Machine, Value>,
    options: QueueOptions,
    add: (request: ReadRequest) => void,
  ): Promise<Awaited<Value>> {
    return new Promise((resolve, reject) => {
      const { stopError } = this.#loop
      if (stopError !== null) {
        reject(stopError)
        return
      }
      const hasFallback = options[fallback] === true
      // Without a leader the read would be refused and repeated, and never wait in the queue.
      const stallCause = hasFallback && !this.#loop.hasLeader ? this.#loop.stallCause : null
      if (stallCause !== null) {
        reject(stalledRead(stallCause))
        return
      }
      add({
        deadlineMs: this.#deadline(options),
        signal: options.signal,
        anywhere: options.anywhere ?? false,
        hasFallback,
        serve: (appliedIndex) => {
          try {
            resolve(query(this.#options.machine, appliedIndex) as Awaited<Value>)
          } catch (error) {
            reject(asError(error))
          }
        },
        reject: (error) => reject(this.#namingDisk(error)),
      })
      this.#loop.wake()
    })
  }

  /** A replica that can store nothing elects no leader, and does not catch up with one. */
  #namingDisk(error: ClustorError): ClustorError {
    const { diskError } = this.#loop
    const { code, message, fields, outcome } = error
    if (diskError === null || (code !== 'ERR_TIMEOUT' && code !== 'ERR_NOT_LEADER')) return error
    const text = `${message}; the disk of this replica is full (${diskError.message})`
    return new ClustorError(code, text, { cause: error, fields, outcome })
  }

  #deadline({ timeoutMs }: CallOptions): number {
    return this.#options.ticks.nowMs() + (timeoutMs ?? this.#options.settings.requestTimeoutMs)
  }
}

/** One read of a batch. It needs no promise unless its query returns one. */
class BatchedRead<Machine, Value> implements ReadRequest {
  readonly deadlineMs: number
  readonly signal = undefined
  readonly anywhere = false
  readonly #batch: ReadBatch<Machine, Value>
  readonly #position: number
  readonly #machine: Machine

  constructor(
    batch: ReadBatch<Machine, Value>,
    position: number,
    machine: Machine,
    deadlineMs: number,
  ) {
    this.deadlineMs = deadlineMs
    this.#batch = batch
    this.#position = position
    this.#machine = machine
  }

  serve(appliedIndex: LogIndex): void {
    const batch = this.#batch
    const position = this.#position
    try {
      const value = batch.query(this.#machine, position)
      if (value instanceof Promise) this.#resolveLater(value, appliedIndex)
      else batch.resolve({ value, appliedIndex }, position)
    } catch (error) {
      batch.reject(error, position)
    }
  }

  reject(error: ClustorError): void {
    this.#batch.reject(error, this.#position)
  }

  #resolveLater(pending: Promise<Value>, appliedIndex: LogIndex): void {
    pending.then(
      (value) => this.#batch.resolve({ value, appliedIndex }, this.#position),
      (error: unknown) => this.#batch.reject(error, this.#position),
    )
  }
}
