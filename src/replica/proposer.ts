import { admissionError } from '../apply/admission.js'
import type { Applier } from '../apply/applier.js'
import { encodeProposal, encodeRefused } from '../apply/command.js'
import type { SessionStamp } from '../apply/command.js'
import { frozen } from '../apply/fence.js'
import type { StateMachine } from '../apply/state-machine.js'
import { assertHistory } from '../base/history.js'
import { payloadBytes } from '../base/values.js'
import type { Payload } from '../base/values.js'
import { entryKinds } from '../raft/entry-range.js'
import type { EntryKind } from '../raft/entry-range.js'
import type { CallOptions } from '../transport/call-options.js'
import type { ReplicaLoop } from './loop.js'
import { tooLarge } from './proposals.js'
import type { ProposeResult } from './proposals.js'
import type { ProposeOptions } from './replica-api.js'
import type { ReplicaOptions } from './replica-options.js'
import { assertStamp } from './session.js'
import { SessionIds } from './session-ids.js'
import { proposalLimitBytes } from './settings.js'
import { asError, copyWith } from './stop-errors.js'

type Options = Pick<
  ReplicaOptions<StateMachine>,
  'name' | 'machine' | 'stateRoom' | 'settings' | 'ticks' | 'history' | 'usesHistories' | 'random'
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
    try {
      const { session = null, history } = options
      assertHistory(this.#options, history)
      const stamp = session === null ? null : this.#stampForLog(session)
      return this.#admit(payloadBytes(payload, 'payload'), stamp, options)
    } catch (error) {
      return Promise.reject(asError(error))
    }
  }

  /** Queues an encoded entry. */
  add(
    kind: EntryKind,
    bytes: Uint8Array,
    { timeoutMs, signal }: CallOptions,
  ): Promise<ProposeResult> {
    return new Promise((resolve, reject) => {
      const { refusal } = this.#loop
      if (refusal !== null) {
        reject(this.#loop.proposals.refused(copyWith(refusal, 'not-applied')))
        return
      }
      const queuedMs = this.#options.ticks.nowMs()
      const deadlineMs = queuedMs + (timeoutMs ?? this.#options.settings.requestTimeoutMs)
      const waiter = { resolve, reject }
      this.#loop.proposals.add({ kind, bytes, queuedMs, deadlineMs, signal, waiter })
      this.#loop.wake()
    })
  }

  #stampForLog(stamp: SessionStamp): SessionStamp {
    assertStamp(stamp)
    assertHistory(this.#options, stamp.history)
    const session = this.sessionIds.internal(stamp.session)
    return session === stamp.session ? stamp : { ...stamp, session }
  }

  #admit(
    payload: Uint8Array,
    stamp: SessionStamp | null,
    options: ProposeOptions,
  ): Promise<ProposeResult> {
    const limitBytes = proposalLimitBytes(this.#options.settings)
    if (payload.length > limitBytes) {
      return Promise.reject(this.#loop.proposals.refused(tooLarge(payload.length, limitBytes)))
    }
    const { tenant = null } = options
    // Only the leader asks its machine: a follower refuses every proposal.
    const { machine, stateRoom } = this.#options
    const isLeader = this.#loop.role === 'leader'
    const busy =
      isLeader && this.#loop.refusal === null ? this.#loop.admission.refusal(stamp, tenant) : null
    if (busy !== null) return Promise.reject(this.#loop.proposals.refused(busy))
    const closed = isLeader ? frozen(this.#applier.fence) : null
    const refusal = closed ?? (isLeader ? admissionError(machine, payload, stateRoom) : null)
    if (refusal === null) {
      const result = this.add(entryKinds.normal, encodeProposal(payload, stamp), options)
      if (tenant === null || !isLeader) return result
      return this.#loop.admission.follow(tenant, payload.length, result)
    }
    if (stamp === null) return Promise.reject(this.#loop.proposals.refused(refusal))
    return this.add(entryKinds.normal, encodeRefused(refusal, stamp), options)
  }
}
