import { admissionError } from '../../apply/admission.js'
import type { Applier } from '../../apply/applier.js'
import { envelopeBytesOf, writeEnvelope } from '../../apply/command.js'
import type { SessionStamp } from '../../apply/command.js'
import { frozen } from '../../apply/fence.js'
import { borrows, packedAdmitOf } from '../../apply/packed-methods.js'
import type { PackedAdmit } from '../../apply/packed-methods.js'
import { encodeRefusal } from '../../apply/refusal.js'
import {
  isProposingRepair,
  isRequestingLock,
  refuseProposals,
  stampBytesMax,
  stampProposal,
} from '../../apply/state-machine.js'
import type { Refusing, Stamping, StateMachine, StateRoom } from '../../apply/state-machine.js'
import { ByteRanges } from '../../base/byte-ranges.js'
import { ClustorError } from '../../base/errors.js'
import { assertHistory } from '../../base/history.js'
import { invalidArgument, payloadBytes } from '../../base/values.js'
import type { Payload } from '../../base/values.js'
import { warnUnknown } from '../../options/check.js'
import { assertOwned, surrender } from '../../os/lent-bytes.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { EntryKind } from '../../raft/entry-range.js'
import { harmfulInProposals } from '../../transport/wire/call-options.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { ReplicaLoop } from '../loop/loop.js'
import { tooLarge } from './proposal-errors.js'
import type { ProposalCall, ProposalWaiter, ProposeResult } from './proposals.js'
import { optionKeys } from '../replica-api.js'
import type { ForwardedResult, ForwardOptions, ProposeOptions } from '../replica-api.js'
import type { ReplicaOptions } from '../replica-options.js'
import { assertStamp } from '../sessions/session.js'
import { SessionIds } from '../sessions/session-ids.js'
import { proposalLimitBytes } from '../settings.js'
import { copyWith } from '../stop-errors.js'

type Options = Pick<
  ReplicaOptions<StateMachine>,
  | 'name'
  | 'log'
  | 'machine'
  | 'stateRoom'
  | 'settings'
  | 'ticks'
  | 'history'
  | 'usesHistories'
  | 'random'
  | 'forward'
  | 'writeRefusal'
>

/** Raft may append entries of its own before a waiting proposal, after an election or a change of members. */
const ownEntriesMax = 4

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
      const payloads = ByteRanges.of(payloadBytes(payload, 'payload'))
      this.proposeBatch(payloads, options, { resolve, reject })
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
  proposeBatch(payloads: ByteRanges, options: ProposeOptions, waiter: ProposalWaiter): void {
    const { session = null, history, tenant = null } = options
    assertHistory(this.#options, history)
    assertOwned(payloads.bytes)
    // Only the leader asks its machine: a follower refuses every proposal.
    const isLeader = this.#loop.role === 'leader'
    const offer: Offer = {
      payloads,
      stamp: session === null ? null : this.#stampForLog(session),
      call: this.#callOf(entryKinds.normal, options, waiter),
      tenant: isLeader ? tenant : null,
      room: isLeader ? this.#room() : null,
      obstacle: this.#obstacle(),
      admitsPacked: packedAdmitOf(this.#options.machine),
      limitBytes: proposalLimitBytes(this.#options.settings),
      storableBytes: this.#storableBytes(payloads.count) - envelopeBytesOf(session),
    }
    for (let position = 0; position < payloads.count; position++) {
      const error = this.#admit(offer, position)
      if (error !== null) waiter.reject(this.#loop.proposals.refused(error), position)
      if (offer.stamp !== null) offer.stamp.sequence += 1
    }
    payloads.isConsumed = true
    this.#loop.wake()
  }

  /** Queues an encoded entry. */
  add(kind: EntryKind, bytes: Uint8Array, options: CallOptions): Promise<ProposeResult> {
    return new Promise((resolve, reject) => {
      const { refusal, proposals } = this.#loop
      if (refusal !== null) reject(proposals.refused(copyWith(refusal, 'not-applied')))
      else proposals.add(this.#callOf(kind, options, { resolve, reject }), bytes)
      this.#loop.wake()
    })
  }

  #stampForLog(stamp: SessionStamp): NextStamp {
    assertStamp(stamp)
    assertHistory(this.#options, stamp.history)
    const session = this.sessionIds.internal(stamp.session)
    return { session, sequence: stamp.sequence, acknowledgedSequence: stamp.acknowledgedSequence }
  }

  /** The JSON encoding needs more room for a higher term or index. */
  #storableBytes(count: number): number {
    const { term, proposals } = this.#loop
    return this.#options.log.storablePayloadBytes(
      term + 1,
      proposals.waitingCount + count + ownEntriesMax,
    )
  }

  /** Why a whole batch is refused. A rollback also holds back a follower, which may be elected before its queue is emptied. */
  #obstacle(): ClustorError | null {
    const machine = this.#options.machine as Refusing
    const refusal = this.#options.writeRefusal?.() ?? null
    if (refusal !== null && machine[isProposingRepair]?.() !== true) return refusal
    return this.#loop.role === 'leader' ? (machine[refuseProposals]?.() ?? null) : null
  }

  /** Read once for a batch, and only for a machine that looks at it. */
  #room(): StateRoom {
    const { machine, stateRoom } = this.#options
    const isBounded = machine.admit !== undefined && stateRoom !== undefined
    return { bytesLeft: isBounded ? stateRoom.bytesLeft : Infinity }
  }

  #callOf(kind: EntryKind, options: CallOptions, waiter: ProposalWaiter): ProposalCall {
    const { timeoutMs, signal } = options
    const queuedMs = this.#options.ticks.nowMs()
    const deadlineMs = queuedMs + (timeoutMs ?? this.#options.settings.requestTimeoutMs)
    return { kind, queuedMs, deadlineMs, signal, waiter }
  }

  /** Passes one proposal on to the queue. @returns why it does not; null if it does. */
  #admit(offer: Offer, position: number): ClustorError | null {
    const { payloads, stamp, call, tenant, room, limitBytes, storableBytes } = offer
    const { admission, refusal: stopError } = this.#loop
    const byteCount = payloads.lengthAt(position)
    if (byteCount > limitBytes) return tooLarge(byteCount, limitBytes)
    if (stopError !== null) return copyWith(stopError, 'not-applied')
    if (offer.obstacle !== null) return offer.obstacle
    const isLockRequest = (this.#options.machine as Refusing)[isRequestingLock]?.() === true
    const busy =
      room === null || isLockRequest ? null : admission.refusal(stamp, tenant, call.queuedMs)
    if (busy !== null) return busy
    // Clients do not know this limit, so the refusal must use up the proposal's number in its session.
    const refusal =
      byteCount > storableBytes
        ? tooLarge(byteCount, storableBytes)
        : this.#machineRefusal(offer, position)
    if (refusal !== null && stamp === null) return refusal
    const entryBytes =
      refusal === null ? this.#write(offer, position) : this.#writeRefusal(stamp, refusal)
    const counted =
      tenant === null
        ? call
        : { ...call, waiter: admission.follow(tenant, byteCount, call.waiter, call.queuedMs) }
    this.#loop.proposals.addReserved(
      this.#loop.takesSingly ? { ...counted } : counted,
      position,
      entryBytes,
    )
    return null
  }

  #machineRefusal({ payloads, room, admitsPacked }: Offer, position: number): ClustorError | null {
    if (room === null) return null
    const { machine } = this.#options
    const error = frozen(this.#applier.fence)
    if (error !== null || machine.admit === undefined) return error
    const { bytes, starts, ends } = payloads
    if (admitsPacked?.(bytes, starts[position] ?? 0, ends[position] ?? 0, room) === true)
      return null
    if (!borrows(machine, 'admit')) surrender(bytes)
    return admissionError(machine, payloads.at(position), room)
  }

  /** Writes an entry's payload into the queue's memory. It is stamped also on a follower, which may be elected before its queue is
   *  emptied. @returns its length. */
  #write({ payloads, stamp, limitBytes, storableBytes }: Offer, position: number): number {
    const { proposals } = this.#loop
    const byteCount = payloads.lengthAt(position)
    const bytesMax = Math.min(limitBytes, storableBytes, byteCount + stampBytesMax)
    const offset = proposals.reserve(envelopeBytesOf(stamp) + bytesMax)
    const { bytes } = proposals.slab
    const start = offset + envelopeBytesOf(stamp)
    writeEnvelope(bytes, offset, stamp, false)
    payloads.copy(position, proposals.slab, start)
    const machine = this.#options.machine as Stamping
    const end = start + byteCount
    return (machine[stampProposal]?.(bytes, start, end, start + bytesMax) ?? end) - offset
  }

  #writeRefusal(stamp: SessionStamp | null, refusal: ClustorError): number {
    const { proposals } = this.#loop
    const payload = encodeRefusal(refusal)
    const entryBytes = envelopeBytesOf(stamp) + payload.length
    const offset = proposals.reserve(entryBytes)
    writeEnvelope(proposals.slab.bytes, offset, stamp, true)
    proposals.slab.bytes.set(payload, offset + envelopeBytesOf(stamp))
    return entryBytes
  }
}

/** The stamp of the proposal that is being admitted. */
type NextStamp = SessionStamp & { sequence: number }

/** The proposals of one call, with what is looked up once for all of them. */
interface Offer {
  readonly payloads: ByteRanges
  readonly stamp: NextStamp | null
  readonly call: ProposalCall
  /** These three are null on a follower. */
  readonly tenant: string | null
  readonly room: StateRoom | null
  readonly obstacle: ClustorError | null
  readonly admitsPacked: PackedAdmit | undefined
  readonly limitBytes: number
  /** The largest proposal that fits into a segment of the log. */
  readonly storableBytes: number
}
