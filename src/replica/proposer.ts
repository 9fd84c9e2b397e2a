import { admissionError } from '../apply/admission.js'
import type { Applier } from '../apply/applier.js'
import { encodeProposal, encodeRefused } from '../apply/command.js'
import type { SessionStamp } from '../apply/command.js'
import { frozen } from '../apply/fence.js'
import { extendProposal, stampProposal } from '../apply/state-machine.js'
import type { Stamping, StateMachine, StateRoom } from '../apply/state-machine.js'
import { viewOf } from '../base/bytes.js'
import { ClustorError } from '../base/errors.js'
import { assertHistory } from '../base/history.js'
import { invalidArgument, payloadBytes } from '../base/values.js'
import type { Payload } from '../base/values.js'
import { entryKinds } from '../raft/entry-range.js'
import type { EntryKind } from '../raft/entry-range.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { warnUnknown } from '../options/check.js'
import { harmfulInProposals } from '../transport/wire/call-options.js'
import { optionKeys } from './replica-api.js'
import type { ReplicaLoop } from './loop.js'
import { tooLarge } from './proposals.js'
import type { ProposalRequest, ProposalWaiter, ProposeResult } from './proposals.js'
import type { ForwardedResult, ForwardOptions, ProposeOptions } from './replica-api.js'
import type { ReplicaOptions } from './replica-options.js'
import { assertStamp } from './session.js'
import { SessionIds } from './session-ids.js'
import { proposalLimitBytes } from './settings.js'
import { copyWith } from './stop-errors.js'

type Options = Pick<
  ReplicaOptions<StateMachine>,
  | 'name'
  | 'machine'
  | 'stateRoom'
  | 'settings'
  | 'ticks'
  | 'history'
  | 'usesHistories'
  | 'random'
  | 'forward'
>

/** Checks what callers propose to a replica, and queues it for the replica's loop. */
export class Proposer {
  readonly sessionIds: SessionIds
  readonly #options: Options
  readonly #loop: ReplicaLoop
  readonly #applier: Applier

  constructor(options: Options, loop: ReplicaLoop, applier: Applier) {
    this.#options = options
    this.#loop = loop
    this.#applier = applier
    this.sessionIds = new SessionIds(options)
  }

  /** See Replica.propose. */
  propose(payload: Payload, options: ProposeOptions): Promise<ProposeResult> {
    return new Promise((resolve, reject) => {
      warnUnknown('propose', options, optionKeys.propose, harmfulInProposals)
      this.proposeBatch([payloadBytes(payload, 'payload')], options, { resolve, reject })
    })
  }

  /** See Replica.propose. */
  async forward(payload: Payload, options: ForwardOptions): Promise<ForwardedResult> {
    const { session = null } = options as Pick<ProposeOptions, 'session'>
    if (session !== null) {
      throw invalidArgument('session', session, 'no session: a forwarded proposal has its own')
    }
    const { stopError } = this.#loop
    if (stopError !== null) throw copyWith(stopError, 'not-applied')
    // The client checks the other options.
    const {
      forward: _forward,
      session: _session,
      ...others
    } = options as ForwardOptions & { session?: null }
    if (this.#options.forward !== undefined) return this.#options.forward(payload, others)
    throw new ClustorError('ERR_INVALID_ARGUMENT', 'this replica has no node to forward through')
  }

  /** See Replica.proposeBatch. */
  proposeBatch(
    payloads: readonly Uint8Array[],
    options: ProposeOptions,
    waiter: ProposalWaiter,
  ): void {
    const { session = null, history, tenant = null } = options
    assertHistory(this.#options, history)
    const first = session === null ? null : this.#stampForLog(session)
    const call = this.#callOf(options)
    // Only the leader asks its machine: a follower refuses every proposal.
    const isLeader = this.#loop.role === 'leader'
    const room = isLeader ? this.#room() : null
    const isCounted = isLeader && tenant !== null
    const { admission, proposals } = this.#loop
    let position = 0
    for (const payload of payloads) {
      const stamp = first === null ? null : stampAt(first, position)
      const bytes = this.#admit(payload, stamp, { tenant, room, nowMs: call.queuedMs })
      if (bytes instanceof ClustorError) waiter.reject(proposals.refused(bytes), position)
      else {
        const counted = isCounted
          ? admission.follow(tenant, payload.length, waiter, call.queuedMs)
          : waiter
        this.#queue(entryKinds.normal, bytes, call, counted, position)
      }
      position += 1
    }
    this.#loop.wake()
  }

  /** Queues an encoded entry. */
  add(kind: EntryKind, bytes: Uint8Array, options: CallOptions): Promise<ProposeResult> {
    return new Promise((resolve, reject) => {
      this.#queue(kind, bytes, this.#callOf(options), { resolve, reject }, 0)
      this.#loop.wake()
    })
  }

  #stampForLog(stamp: SessionStamp): SessionStamp {
    assertStamp(stamp)
    assertHistory(this.#options, stamp.history)
    const session = this.sessionIds.internal(stamp.session)
    return session === stamp.session ? stamp : { ...stamp, session }
  }

  /** Read once for a batch, and only for a machine that looks at it. */
  #room(): StateRoom {
    const { machine, stateRoom } = this.#options
    const isBounded = machine.admit !== undefined && stateRoom !== undefined
    return { bytesLeft: isBounded ? stateRoom.bytesLeft : Infinity }
  }

  #callOf({ timeoutMs, signal }: CallOptions): Call {
    const queuedMs = this.#options.ticks.nowMs()
    const deadlineMs = queuedMs + (timeoutMs ?? this.#options.settings.requestTimeoutMs)
    return { queuedMs, deadlineMs, signal }
  }

  /** @returns the payload of the log entry, or why there will be none. */
  #admit(
    payload: Uint8Array,
    stamp: SessionStamp | null,
    { tenant, room, nowMs }: AdmissionContext,
  ): Uint8Array | ClustorError {
    const limitBytes = proposalLimitBytes(this.#options.settings)
    if (payload.length > limitBytes) return tooLarge(payload.length, limitBytes)
    if (room === null) return this.#encode(payload, stamp)
    const busy =
      this.#loop.refusal === null ? this.#loop.admission.refusal(stamp, tenant, nowMs) : null
    if (busy !== null) return busy
    const refusal =
      frozen(this.#applier.fence) ?? admissionError(this.#options.machine, payload, room)
    if (refusal === null) return this.#encode(payload, stamp)
    return stamp === null ? refusal : encodeRefused(refusal, stamp)
  }

  /** Also on a follower, which may be elected before its queue is emptied. */
  #encode(given: Uint8Array, stamp: SessionStamp | null): Uint8Array {
    const machine = this.#options.machine as Stamping
    const extended = machine[extendProposal]?.(given) ?? given
    const fits = extended === given || extended.length <= proposalLimitBytes(this.#options.settings)
    const payload = fits ? extended : given
    const bytes = encodeProposal(payload, stamp)
    machine[stampProposal]?.(viewOf(bytes, bytes.length - payload.length, bytes.length))
    return bytes
  }

  #queue(
    kind: EntryKind,
    bytes: Uint8Array,
    { queuedMs, deadlineMs, signal }: Call,
    waiter: ProposalWaiter,
    position: number,
  ): void {
    const { refusal, proposals } = this.#loop
    if (refusal !== null)
      waiter.reject(proposals.refused(copyWith(refusal, 'not-applied')), position)
    else proposals.add({ kind, bytes, queuedMs, deadlineMs, signal, waiter, position })
  }
}

/** What the proposals of one call share in the queue. */
type Call = Pick<ProposalRequest, 'queuedMs' | 'deadlineMs' | 'signal'>

interface AdmissionContext {
  readonly tenant: string | null
  /** Null on a follower. */
  readonly room: StateRoom | null
  readonly nowMs: number
}

const stampAt = (first: SessionStamp, position: number): SessionStamp => ({
  session: first.session,
  sequence: first.sequence + position,
  acknowledgedSequence: first.acknowledgedSequence,
})
