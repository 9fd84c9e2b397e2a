import type { StateMachine } from '../../apply/state-machine.js'
import type { LogIndex } from '../../base/ids.js'
import { payloadBytes } from '../../base/values.js'
import type { Payload } from '../../base/values.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { ProposeResult } from '../../replica/proposals/proposals.js'
import type { LocalRead, ReadOptions } from '../../replica/reads/read-gate.js'
import type { ProposeOptions, SubscribeOptions } from '../../replica/replica.js'
import type { ForwardedResult, ForwardOptions, HistoryOptions } from '../../replica/replica-api.js'
import { Session } from '../../replica/sessions/session.js'
import type { Compaction, SnapshotStatus } from '../../replica/snapshots/snapshot-status.js'
import type { Change } from '../../replica/subscriptions/subscription.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { plainStatus } from '../../replica/status/node-status.js'
import type { ThreadCalls } from './thread-calls.js'

/** The names of a machine's methods. */
export type MethodOf<Machine> = {
  [Name in keyof Machine]-?: NonNullable<Machine[Name]> extends (...args: never[]) => unknown
    ? Name
    : never
}[keyof Machine] &
  string

type MethodAt<Machine, Name extends keyof Machine> = Extract<
  NonNullable<Machine[Name]>,
  (...args: never[]) => unknown
>
/** What a method gets. */
export type ArgumentsOf<Machine, Name extends keyof Machine> = Parameters<MethodAt<Machine, Name>>
/** What it answers. */
export type AnswerOf<Machine, Name extends keyof Machine> = Awaited<
  ReturnType<MethodAt<Machine, Name>>
>

/** A partition of a node in a thread of its own: as `Partition`, but what reads call is a method of the machine, by name, since no function
 *  crosses; and whatever is asked takes a moment, `status` and `readLocal` too. */
export class ThreadPartition<Machine extends StateMachine = StateMachine> {
  /** The name passed to `openPartition` or `whenOpen`. */
  readonly name: string
  readonly #calls: ThreadCalls

  constructor(name: string, calls: ThreadCalls) {
    this.name = name
    this.#calls = calls
  }

  /** As `Partition.propose`. */
  propose(payload: Payload, options: ForwardOptions): Promise<ForwardedResult>
  propose(payload: Payload, options?: ProposeOptions): Promise<ProposeResult>
  async propose(
    payload: Payload,
    options: ProposeOptions | ForwardOptions = {},
  ): Promise<ProposeResult | ForwardedResult> {
    // The call is posted later in this turn, and the caller may reuse its buffer before that.
    return this.#call('propose', [new Uint8Array(payloadBytes(payload, 'payload'))], options)
  }

  /** As `Partition.openSession`. */
  async openSession(options: CallOptions = {}): Promise<Session> {
    const { id, history } = await this.#call<Pick<Session, 'id' | 'history'>>(
      'openSession',
      [],
      options,
    )
    return new Session(id, history)
  }

  /** As `Partition.closeSession`. */
  closeSession(session: LogIndex, options: CallOptions = {}): Promise<void> {
    return this.#call('closeSession', [session], options)
  }

  /** Reads linearizably: calls a method of the machine there, between two batches.
   *  @example await orders.read('total', ['shop 7']) */
  read<Name extends MethodOf<Machine>>(
    method: Name,
    args: ArgumentsOf<Machine, Name>,
    options: ReadOptions = {},
  ): Promise<AnswerOf<Machine, Name>> {
    return this.#call('read', [method, args], options)
  }

  /** As `Partition.readAt`: as soon as the entry at `index` is applied on this node. */
  readAt<Name extends MethodOf<Machine>>(
    index: LogIndex,
    method: Name,
    args: ArgumentsOf<Machine, Name>,
    options: HistoryOptions = {},
  ): Promise<AnswerOf<Machine, Name>> {
    return this.#call('readAt', [index, method, args], options)
  }

  /** What is applied on this node, possibly stale. */
  readLocal<Name extends MethodOf<Machine>>(
    method: Name,
    args: ArgumentsOf<Machine, Name>,
  ): Promise<LocalRead<AnswerOf<Machine, Name>>> {
    return this.#call('readLocal', [method, args])
  }

  /** As `Partition.subscribe`. */
  async *subscribe({ signal, ...options }: SubscribeOptions = {}): AsyncGenerator<
    Change,
    void,
    undefined
  > {
    for (let start = options; ;) {
      const page = await this.#call<readonly Change[] | undefined>('changes', [start], { signal })
      if (page === undefined) return
      const last = page.at(-1)
      // Each call finds the partition by name, and it may have been created again in between.
      if (last !== undefined) start = { ...start, from: last.index + 1, history: last.history }
      yield* page
    }
  }

  /** As `Partition.changeMembership`. */
  changeMembership(
    change: MembershipChange,
    options: CallOptions = {},
  ): Promise<MembershipConfiguration> {
    return this.#call('changeMembership', [change], options)
  }

  /** As `Partition.transferLeadership`; `to` is the id of a replica. */
  transferLeadership(
    to: PartitionStatus['replica'],
    options: Pick<CallOptions, 'timeoutMs'> & { readonly graceMs?: number | undefined } = {},
  ): Promise<void> {
    return this.#call('transferLeadership', [to], options)
  }

  /** As `Partition.snapshot`. */
  snapshot(): Promise<SnapshotStatus> {
    return this.#call('snapshot')
  }

  /** As `Partition.compact`. */
  compact(): Promise<Compaction> {
    return this.#call('compact')
  }

  /** As `Partition.status`, a moment old. */
  status(): Promise<ReturnType<typeof plainStatus>> {
    return this.#call('status')
  }

  /** As `Partition.nextChange`; it also resolves for a change since the last `status`. */
  nextChange(): Promise<void> {
    return this.#call('nextChange')
  }

  #call<Value>(method: string, args: readonly unknown[] = [], options?: object): Promise<Value> {
    return this.#calls.call({ partition: this.name }, method, args, options)
  }
}
