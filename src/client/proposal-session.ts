import { Backoff } from '../base/backoff.js'
import { ClustorError, effects } from '../base/errors.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex } from '../base/ids.js'
import { drop, hold, lentBytesMin } from '../os/lent-bytes.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import {
  decodeHistory,
  historyTarget,
  writeOpenSession,
  writePropose,
} from '../transport/wire/client-codec.js'
import type { DecodeResult } from '../transport/wire/decode-result.js'
import type { Timer } from '../base/timers.js'
import {
  aborted,
  clientClosed,
  deadlinePassed,
  retryAfterMsOf,
  spread,
  withOutcome,
} from './context.js'
import type { ClientContext } from './context.js'
import type { DeadlineHolder, Deadlines } from './deadlines.js'
import type { NodeConnection } from './node-connection.js'
import { Proposal } from './proposal.js'
import type { Proposed, ProposalOwner } from './proposal.js'
import type { Route, RouteUser } from './route.js'
import { SendWindow } from './send-window.js'
import { WriteAdmission } from './write-admission.js'

const noSession = asIndex(0)

/** The proposals of one client to one partition: pipelined, first in first out, exactly once.
 *
 *  A proposal gets its number, its position in the queue, when it is sent first, and keeps it: after a lost connection or
 *  a change of leader everything unanswered is sent again, in order, and the session table drops what was applied before.
 *  docs/reference/client-protocol.md, "Sessions". */
export class ProposalSession implements ProposalOwner, RouteUser, DeadlineHolder {
  /** Writes into a proposal how long its caller still waits, each time it is sent. */
  writeTimeLeft: ((payload: Uint8Array, timeLeftMs: number) => void) | null = null
  readonly #partition: string
  readonly #route: Route
  readonly #context: ClientContext
  readonly #deadlines: Deadlines
  readonly #backoff: Backoff
  readonly #admission: WriteAdmission
  readonly #window: SendWindow
  #session: LogIndex = noSession
  /** The channel target of the session's proposals, which names the history that it was opened in. */
  #target: string
  #openingOver: NodeConnection | null = null
  /** Before #head: done. From #head to #next: under way. From #next on: to be sent, first those that were sent before. */
  #queue: (Proposal | undefined)[] = []
  #head = 0
  #next = 0
  /** The number of the proposal at #head. */
  #headSequence = 1
  /** The connection over which #head to #next are under way. */
  #connection: NodeConnection | null = null
  #pause: Timer | null = null
  #earliestDeadlineMs = Infinity
  #queuedBytes = 0
  #lastError: ClustorError | null = null
  #closed = false

  constructor(partition: string, route: Route, context: ClientContext, deadlines: Deadlines) {
    this.#partition = partition
    this.#target = partition
    this.#route = route
    this.#context = context
    this.#deadlines = deadlines
    const { retryMsMin, retryMsMax } = context.options
    this.#backoff = new Backoff({ msMin: retryMsMin, msMax: retryMsMax }, context.random)
    this.#admission = new WriteAdmission(context, () => ({
      entries: this.#queue.length - this.#head,
      bytes: this.#queuedBytes,
    }))
    this.#window = new SendWindow(context.options.inflightProposalsMax)
    route.addUser(this)
  }

  get busy(): boolean {
    return this.#head < this.#queue.length
  }

  /** Proposes a payload, which must not change until the promise is settled. A lent one is held until it is answered. Client.propose says what comes of it.
   *  @param decode makes the value of the promise; without it that is a `Proposed`. */
  propose<Result = Proposed>(
    payload: Uint8Array,
    { timeoutMs, signal }: CallOptions,
    decode: DecodeResult<Result> | null = null,
  ): Promise<Result> {
    if (this.#closed) return Promise.reject(clientClosed())
    if (signal?.aborted === true) return Promise.reject(aborted(signal, 'not-applied'))
    if (!this.#fits(payload)) return this.#admission.refusal(this.#context.timers.now())
    // A session waits by itself: the pace is learned only to say when a full queue has room again.
    if (!this.busy) this.#admission.admits(this.#context.timers.now())
    const waitMs = timeoutMs ?? this.#context.options.requestTimeoutMs
    const deadlineMs = this.#deadlines.start(this, waitMs)
    const proposal = new Proposal(payload, deadlineMs, this, decode)
    proposal.calledMs = deadlineMs - waitMs
    if (signal !== undefined) this.#watch(proposal, signal)
    this.#queue.push(proposal)
    if (payload.length >= lentBytesMin) hold(payload)
    this.#queuedBytes += payload.length
    if (deadlineMs < this.#earliestDeadlineMs) this.#earliestDeadlineMs = deadlineMs
    this.#pump()
    return proposal.promise as Promise<Result>
  }

  routeReady(): void {
    this.#pump()
  }

  proposalAnswered(proposal: Proposal): void {
    this.#route.confirm()
    if (this.#lastError !== null) this.#recovered()
    this.#window.answered()
    this.#admission.answered(proposal.payload.length, proposal.calledMs)
    this.#queuedBytes -= proposal.payload.length
    while (this.#head < this.#next && this.#queue[this.#head]?.isAnswered === true) {
      const { payload } = this.#queue[this.#head] as Proposal
      if (payload.length >= lentBytesMin) drop(payload)
      this.#queue[this.#head++] = undefined
      this.#headSequence += 1
    }
    this.#compact()
    if (this.#next < this.#queue.length) this.#pump()
  }

  proposalFailed(proposal: Proposal, error: ClustorError): void {
    if (this.#closed) return
    if (typeof error.fields['appliedIndex'] === 'number') {
      // It was applied there; only its result cannot travel.
      proposal.isAnswered = true
      proposal.reject(error)
      this.proposalAnswered(proposal)
      return
    }
    // After the leader has refused, the followers are asked, and only point back to it.
    if (error.code !== 'ERR_NOT_LEADER' || this.#lastError?.code !== 'ERR_UNAVAILABLE')
      this.#lastError = error
    if (error.code === 'ERR_BUSY') this.#window.refused(this.#next - this.#head)
    const retryAfterMs = retryAfterMsOf(error)
    // The next number of the session will never be applied.
    if (error.code === 'ERR_HISTORY_CHANGED') this.#leaveHistory(proposal, error)
    else if (error.effect === 'refused') this.#abandonSession(proposal, error)
    else if (this.#isUnfillableGap(error))
      this.#abandonSession(proposal, sessionOver(this.#session, error))
    else if (isRefusedForSpace(error)) this.#awaitSpace(proposal)
    else if (retryAfterMs !== null) this.#comeBack(proposal, retryAfterMs)
    else this.#sendAgain(error, this.#connection)
  }

  expire(now: number): void {
    if (now < this.#earliestDeadlineMs) return
    this.#earliestDeadlineMs = Infinity
    for (let at = this.#head; at < this.#queue.length; at++) {
      const proposal = this.#queue[at] as Proposal
      if (proposal.isSettled) continue
      if (proposal.deadlineMs > now) {
        this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, proposal.deadlineMs)
      } else {
        const error = this.#route.explain(this.#lastError)
        proposal.reject(deadlinePassed(error, outcomeOf(proposal)))
      }
    }
    this.#dropUnsent()
  }

  close(): void {
    this.#closed = true
    this.#pause?.cancel()
    this.#rejectAll(clientClosed())
  }

  #rejectAll(error: ClustorError): void {
    const waiting = this.#queue.slice(this.#head) as Proposal[]
    this.#queue = []
    this.#queuedBytes = 0
    this.#head = this.#next = 0
    for (const proposal of waiting) proposal.reject(withOutcome(error, outcomeOf(proposal)))
  }

  #fits(payload: Uint8Array): boolean {
    const { inflightRequestsMax, inflightRequestBytesMax } = this.#context.options
    const count = this.#queue.length - this.#head
    const bytes = this.#queuedBytes + payload.length
    return count < inflightRequestsMax && bytes <= inflightRequestBytesMax
  }

  #watch(proposal: Proposal, signal: AbortSignal): void {
    const onAbort = (): void => {
      proposal.reject(aborted(signal, outcomeOf(proposal)))
      this.#dropUnsent()
    }
    signal.addEventListener('abort', onAbort)
    proposal.onSettled = () => signal.removeEventListener('abort', onAbort)
  }

  /** Sends what may be sent. */
  #pump(): void {
    if (this.#pause !== null || this.#closed || this.#next === this.#queue.length) return
    const connection = this.#route.connection
    if (connection === null) return
    if (this.#session === noSession) {
      this.#openSession(connection)
      return
    }
    if (connection !== this.#connection) this.#rewind()
    this.#connection = connection
    const end = this.#head + this.#window.size
    while (this.#next < this.#queue.length && this.#next < end && !connection.clogged) {
      this.#sendNext(connection)
    }
  }

  #sendNext(connection: NodeConnection): void {
    const proposal = this.#queue[this.#next] as Proposal
    if (proposal.isAnswered) {
      this.#next += 1
      return
    }
    if (proposal.sends === 0 && proposal.payload.length > connection.proposalBytesMax) {
      this.#queue.splice(this.#next, 1)
      this.#queuedBytes -= proposal.payload.length
      proposal.reject(tooLarge(proposal.payload.length, connection.proposalBytesMax))
      return
    }
    const stamp = {
      session: this.#session,
      sequence: this.#headSequence + this.#next - this.#head,
      acknowledgedSequence: this.#headSequence - 1,
    }
    const tag = connection.begin(this.#target, proposal)
    this.writeTimeLeft?.(proposal.payload, proposal.deadlineMs - this.#context.timers.now())
    const isWithdrawn = proposal.isSettled && proposal.refusedSends > 0
    writePropose(connection.writer, tag, stamp, isWithdrawn ? noCommand : proposal.payload)
    proposal.request = tag.request
    proposal.awaitsSpace = false
    proposal.sends += 1
    this.#next += 1
  }

  #openSession(connection: NodeConnection): void {
    if (this.#openingOver === connection) return
    this.#openingOver = connection
    const tag = connection.begin(this.#partition, {
      answered: (index, bytes, start, end) => {
        if (this.#openingOver !== connection) return
        this.#openingOver = null
        const history = decodeHistory(bytes.subarray(start, end))
        this.#context.clusterIdentity.learn(history?.clusterId ?? null)
        this.#target = history === null ? this.#partition : historyTarget(this.#partition, history)
        this.#session = index
        this.#route.confirm()
        this.#pump()
      },
      failed: (error) => {
        if (this.#openingOver !== connection) return
        this.#openingOver = null
        this.#lastError = error
        if (this.#closed) return
        if (error.effect === 'refused') this.#rejectAll(error)
        else this.#sendAgain(error, connection)
      },
    })
    writeOpenSession(connection.writer, tag)
  }

  /** What is under way will be sent again: to this node after a pause, or to another one. */
  #sendAgain(error: ClustorError, connection: NodeConnection | null): void {
    this.#rewind()
    if (connection !== null && effects[error.effect].next !== 'here') {
      this.#route.leave(connection, error)
      this.#pump()
      return
    }
    this.#pauseFor(this.#backoff.next())
  }

  /** A leader with too much to do refuses this proposal and those behind it. Those before it are still under way. */
  #comeBack(proposal: Proposal, retryAfterMs: number): void {
    this.#rewindTo(this.#queue.indexOf(proposal, this.#head))
    this.#pauseFor(spread(retryAfterMs, this.#context.random))
  }

  /** The leader refuses those behind it too. Their answers are awaited during the pause, because they make their outcomes certain. */
  #awaitSpace(proposal: Proposal): void {
    proposal.refusedSends += 1
    proposal.awaitsSpace = true
    if (this.#pause === null) this.#pauseFor(this.#backoff.next())
  }

  #pauseFor(pauseMs: number): void {
    this.#pause ??= this.#context.timers.after(pauseMs, () => {
      this.#pause = null
      const refusedAt = this.#queue.findIndex((proposal) => proposal?.awaitsSpace === true)
      if (refusedAt !== -1) {
        this.#rewindTo(Math.min(refusedAt, this.#next))
        this.#dropUnsent()
      }
      this.#pump()
    })
  }

  #rewind(): void {
    this.#rewindTo(this.#head)
    this.#connection = null
  }

  /** What is under way from a position on will be sent again: its answer does not matter any more. */
  #rewindTo(position: number): void {
    for (let at = position; at < this.#next; at++) {
      const proposal = this.#queue[at] as Proposal
      if (!proposal.isAnswered) this.#connection?.forget(proposal.request)
    }
    this.#next = position
  }

  /** The node lacks a proposal that it has answered before. Nodes of earlier releases report that as an ordinary gap. */
  #isUnfillableGap({ code, fields: { expectedSequence } }: ClustorError): boolean {
    const isGap = code === 'ERR_SESSION_GAP' && typeof expectedSequence === 'number'
    return isGap && expectedSequence < this.#headSequence
  }

  /** Every waiting proposal was made for the old history, so none is carried into the new one. Later ones open a new session. */
  #leaveHistory(culprit: Proposal, error: ClustorError): void {
    this.#rewind()
    culprit.reject(culpritError(culprit, error))
    this.#rejectAll(error)
    this.#headSequence = 1
    this.#session = noSession
  }

  /** The session is over. What was sent may have been applied; what was not goes into another session. */
  #abandonSession(culprit: Proposal, error: ClustorError): void {
    const session = this.#session
    this.#rewind()
    const waiting: Proposal[] = []
    for (let at = this.#head; at < this.#queue.length; at++) {
      const proposal = this.#queue[at] as Proposal
      if (!proposal.mayHaveArrived) waiting.push(proposal)
      else if (proposal === culprit) proposal.reject(culpritError(culprit, error))
      else proposal.reject(sessionOver(session, error))
    }
    this.#queue = waiting
    this.#queuedBytes = waiting.reduce((sum, { payload }) => sum + payload.length, 0)
    this.#head = this.#next = 0
    this.#headSequence = 1
    this.#session = noSession
    this.#pump()
  }

  #recovered(): void {
    this.#lastError = null
    this.#backoff.reset()
  }

  /** Removes proposals that nobody waits for and that no node has. Their numbers are free, unless a node may have a later one. */
  #dropUnsent(): void {
    const lastArrived = this.#queue.findLastIndex((proposal) => proposal?.mayHaveArrived === true)
    const from = this.#queue.findIndex(
      (proposal, at) => at >= this.#next && at > lastArrived && proposal?.isSettled === true,
    )
    if (from === -1) return
    const kept = this.#queue.slice(from).filter((each) => each?.isSettled === false)
    this.#queue.length = from
    this.#queue.push(...kept)
    this.#queuedBytes = 0
    for (let at = this.#head; at < this.#queue.length; at++) {
      const proposal = this.#queue[at] as Proposal
      if (!proposal.isAnswered) this.#queuedBytes += proposal.payload.length
    }
  }

  // Half of the array is behind the head, so each proposal is moved at most once on average.
  #compact(): void {
    if (this.#head < 1024 || this.#head * 2 < this.#queue.length) return
    this.#queue = this.#queue.slice(this.#head)
    this.#next -= this.#head
    this.#head = 0
  }
}

const outcomeOf = ({ mayHaveArrived }: Proposal): 'unknown' | 'not-applied' =>
  mayHaveArrived ? 'unknown' : 'not-applied'

/** Only the disk budget names a shortage, and only for clustor's own machines. */
const isRefusedForSpace = ({ code, outcome, fields }: ClustorError): boolean =>
  code === 'ERR_DISK_FULL' && outcome === 'not-applied' && 'shortage' in fields

/** It takes the place of a refused proposal whose caller has given up, and which would hold back a deletion behind it. clustor's own
 *  machines reject it, which uses up its number. */
const noCommand = new Uint8Array(0)

// Only of a proposal that was sent once is the answer the whole truth.
const culpritError = ({ sends }: Proposal, error: ClustorError): ClustorError =>
  sends === 1 && error.code !== 'ERR_SESSION_EXPIRED' ? error : withOutcome(error, 'unknown')

const sessionOver = (session: LogIndex, cause: ClustorError): ClustorError =>
  new ClustorError('ERR_SESSION_EXPIRED', `session ${session} ended: ${cause.message}`, {
    outcome: 'unknown',
    cause,
    fields: { session },
  })

const tooLarge = (payloadBytes: number, limitBytes: number): ClustorError =>
  new ClustorError('ERR_TOO_LARGE', `a proposal has at most ${limitBytes} bytes`, {
    fields: { payloadBytes, limitBytes },
  })
