import { viewOf } from '../base/bytes.js'
import type { ClustorError } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import type { DecodeResult } from '../transport/wire/decode-result.js'
import type { PendingRequest } from './node-connection.js'

/** What a proposal gives. */
export interface Proposed {
  /** The entry's index in the log. */
  readonly index: LogIndex
  /** What the state machine returned; may be a view of a receive buffer. */
  readonly result: Uint8Array
}

/** Who hears what became of a proposal that was sent. */
export interface ProposalOwner {
  proposalAnswered(proposal: Proposal): void
  proposalFailed(proposal: Proposal, error: ClustorError): void
}

/** The functions of the newest promise. One executor serves all, which saves a closure and its context for each. */
const captured = {
  resolve: (_value: unknown): void => undefined,
  reject: (_error: unknown): void => undefined,
}

function capture(resolve: (value: unknown) => void, reject: (error: unknown) => void): void {
  captured.resolve = resolve
  captured.reject = reject
}

/** One proposal of a session, from the call to the answer; and beyond, when its caller gave up: its number was sent. */
export class Proposal implements PendingRequest {
  readonly promise: Promise<unknown>
  readonly payload: Uint8Array
  readonly deadlineMs: number
  readonly #owner: ProposalOwner
  /** Null gives a `Proposed`. */
  readonly #decode: DecodeResult<unknown> | null
  readonly #resolve: (value: unknown) => void
  readonly #reject: (error: unknown) => void
  /** When it was proposed. */
  calledMs = 0
  /** How often it was sent. */
  sends = 0
  /** How many of those were refused for lack of disk space, and so are in no log. */
  refusedSends = 0
  /** The last of them was, and it is still to be sent again. */
  awaitsSpace = false
  /** Its id on the connection it was sent over last. */
  request = 0
  /** An answer came: it was applied. */
  isAnswered = false
  /** The caller has heard. */
  isSettled = false
  /** Undoes what `onSettled` was set for. */
  onSettled: (() => void) | null = null

  constructor(
    payload: Uint8Array,
    deadlineMs: number,
    owner: ProposalOwner,
    decode: DecodeResult<unknown> | null,
  ) {
    this.promise = new Promise(capture)
    this.payload = payload
    this.deadlineMs = deadlineMs
    this.#owner = owner
    this.#decode = decode
    this.#resolve = captured.resolve
    this.#reject = captured.reject
  }

  /** Whether a node may have it, so that it may be applied under its number. */
  get mayHaveArrived(): boolean {
    return this.sends > this.refusedSends
  }

  answered(index: LogIndex, bytes: Buffer, start: number, end: number): void {
    this.isAnswered = true
    if (!this.isSettled) {
      this.#settle()
      const decode = this.#decode
      try {
        this.#resolve(
          decode ? decode(bytes, start, end) : { index, result: viewOf(bytes, start, end) },
        )
      } catch (error) {
        this.#reject(error)
      }
    }
    this.#owner.proposalAnswered(this)
  }

  failed(error: ClustorError): void {
    this.#owner.proposalFailed(this, error)
  }

  /** Tells the caller, if it waits still. */
  reject(error: ClustorError): void {
    if (this.isSettled) return
    this.#settle()
    this.#reject(error)
  }

  #settle(): void {
    this.isSettled = true
    this.onSettled?.()
    this.onSettled = null
  }
}
