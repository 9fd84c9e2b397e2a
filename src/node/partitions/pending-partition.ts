import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex, asTerm } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import { copyBytes, payloadBytes } from '../../base/values.js'
import type { Payload } from '../../base/values.js'
import { notLeader } from '../../replica/not-leader.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { ProposeResult } from '../../replica/proposals/proposals.js'
import type { ForwardedResult, ForwardOptions, ProposeOptions } from '../../replica/replica-api.js'
import type { LocalRead, ReadOptions } from '../../replica/reads/read-gate.js'
import type { Partition, SubscribeOptions } from '../../replica/replica.js'
import type { Change } from '../../replica/subscriptions/subscription.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import { pendingStatus } from './pending-status.js'

type Arguments<Name extends keyof Partition> = Partition[Name] extends (
  ...given: infer Given
) => unknown
  ? Given
  : never
type Query<Machine, Value> = (machine: Machine, appliedIndex: LogIndex) => Value

/** What a pending handle is made of. */
export interface PendingParts<Machine extends StateMachine> {
  readonly name: string
  readonly machine: Machine
  readonly requestTimeoutMs: number
  /** Resolves with the running replica; rejects with a ClustorError if it never runs. */
  readonly opened: Promise<Partition<Machine>>
}

/** The handle of a partition whose node has not founded or joined its cluster yet. Until then it has no log and no replica id,
 *  and answers like a follower that knows no leader. Afterwards it forwards every call to the running replica. */
export class PendingPartition<
  Machine extends StateMachine = StateMachine,
> implements Partition<Machine> {
  readonly name: string
  readonly #parts: PendingParts<Machine>
  readonly #createdMs = performance.now()
  readonly #waiters = new Set<() => void>()
  #running: Partition<Machine> | null = null
  #stopError: ClustorError | null = null

  constructor(parts: PendingParts<Machine>) {
    this.name = parts.name
    this.#parts = parts
    const wake = (): void => {
      for (const waiter of this.#waiters) waiter()
      this.#waiters.clear()
    }
    parts.opened.then(
      (running) => {
        this.#running = running
        wake()
      },
      (error: unknown) => {
        this.#stopError = error as ClustorError
        wake()
      },
    )
  }

  propose(payload: Payload, options: ForwardOptions): Promise<ForwardedResult>
  propose(payload: Payload, options?: ProposeOptions): Promise<ProposeResult>
  async propose(
    payload: Payload,
    options: ProposeOptions | ForwardOptions = {},
  ): Promise<ProposeResult | ForwardedResult> {
    if (options.forward !== true) return this.#running?.propose(payload, options) ?? this.#refuse()
    const bytes = copyBytes(payloadBytes(payload, 'payload'))
    return this.#onceRunning(options, (running, rest) => running.propose(bytes, rest))
  }

  openSession(...given: Arguments<'openSession'>): ReturnType<Partition['openSession']> {
    return this.#running?.openSession(...given) ?? this.#refuse()
  }

  closeSession(...given: Arguments<'closeSession'>): Promise<void> {
    return this.#running?.closeSession(...given) ?? this.#refuse()
  }

  changeMembership(
    ...given: Arguments<'changeMembership'>
  ): ReturnType<Partition['changeMembership']> {
    return this.#running?.changeMembership(...given) ?? this.#refuse()
  }

  changeFence(...given: Arguments<'changeFence'>): ReturnType<Partition['changeFence']> {
    return this.#running?.changeFence(...given) ?? this.#refuse()
  }

  transferLeadership(...given: Arguments<'transferLeadership'>): Promise<void> {
    return this.#running?.transferLeadership(...given) ?? this.#refuse()
  }

  read<Value>(query: Query<Machine, Value>, options?: ReadOptions): Promise<Awaited<Value>> {
    if (options?.forward !== true) return this.#running?.read(query, options) ?? this.#refuse()
    return this.#onceRunning(options, (running, rest) => running.read(query, rest))
  }

  readAt<Value>(
    index: LogIndex,
    query: Query<Machine, Value>,
    options: CallOptions = {},
  ): Promise<Awaited<Value>> {
    return this.#onceRunning(options, (running, rest) => running.readAt(index, query, rest))
  }

  /** Makes a call as soon as the replica runs, with the time that is left. */
  async #onceRunning<Options extends CallOptions, Value>(
    options: Options,
    call: (running: Partition<Machine>, options: Options) => Promise<Value>,
  ): Promise<Value> {
    if (this.#running !== null) return call(this.#running, options)
    const { timeoutMs = this.#parts.requestTimeoutMs, signal } = options
    const deadlineMs = performance.now() + timeoutMs
    const running = await this.#whenRunning({ timeoutMs, signal })
    const remainingMs = Math.max(1, Math.ceil(deadlineMs - performance.now()))
    return call(running, { ...options, timeoutMs: remainingMs })
  }

  readLocal<Value>(query: (machine: Machine) => Value): LocalRead<Value> {
    if (this.#running !== null) return this.#running.readLocal(query)
    return { value: query(this.#parts.machine), appliedIndex: asIndex(0) }
  }

  async *subscribe(options: SubscribeOptions = {}): AsyncGenerator<Change, void, undefined> {
    const running = await this.#whenRunning({ signal: options.signal })
    yield* running.subscribe(options)
  }

  async snapshot(): ReturnType<Partition['snapshot']> {
    return this.snapshots.create()
  }

  async compact(): ReturnType<Partition['compact']> {
    return this.snapshots.compact()
  }

  get snapshots(): Partition['snapshots'] {
    if (this.#running !== null) return this.#running.snapshots
    throw this.#stopError ?? this.#notRunning('ERR_SNAPSHOT_UNAVAILABLE')
  }

  status(): PartitionStatus {
    if (this.#running !== null) return this.#running.status()
    const leaderlessMs = Math.round(performance.now() - this.#createdMs)
    return pendingStatus(this.name, this.#parts.machine, leaderlessMs, this.#stopError)
  }

  nextChange(): Promise<void> {
    if (this.#running !== null) return this.#running.nextChange()
    if (this.#stopError !== null) return Promise.reject(this.#stopError)
    return new Promise((resolve) => this.#waiters.add(resolve))
  }

  fail(error: unknown): void {
    this.#parts.opened.then(
      (running) => running.fail(error),
      () => undefined,
    )
  }

  #refuse(): Promise<never> {
    return Promise.reject(this.#stopError ?? notLeader(null, asTerm(0)))
  }

  /** Waits without a time limit unless one is given. */
  async #whenRunning({ timeoutMs, signal }: CallOptions): Promise<Partition<Machine>> {
    if (this.#running === null && this.#stopError === null && signal?.aborted !== true) {
      await new Promise<void>((resolve) => {
        const end = (): void => {
          clearTimeout(timer)
          signal?.removeEventListener('abort', end)
          this.#waiters.delete(end)
          resolve()
        }
        const timer = timeoutMs === undefined ? undefined : setTimeout(end, timeoutMs)
        signal?.addEventListener('abort', end)
        this.#waiters.add(end)
      })
    }
    if (this.#running !== null) return this.#running
    throw this.#stopError ?? this.#notRunning(signal?.aborted ? 'ERR_ABORTED' : 'ERR_TIMEOUT')
  }

  #notRunning(code: ClustorError['code']): ClustorError {
    const message = `partition ${this.name} is waiting for its node to found or join the cluster`
    return new ClustorError(code, message, { fields: { partition: this.name } })
  }
}
