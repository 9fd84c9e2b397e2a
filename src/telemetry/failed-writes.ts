/** Remembers the errors of one partition's writes, whatever their cause. Pure. */
import type { ClustorError, ErrorCode } from '../base/errors.js'

/** The caller has ended these, or the state machine has decided on them, or overload has its own reason. */
const ordinary: readonly ErrorCode[] = [
  'ERR_ABORTED',
  'ERR_BUSY',
  'ERR_FENCED',
  'ERR_REJECTED',
  'ERR_SESSION_GAP',
]
/** For how long a failure counts. */
const windowMs = 10_000
/** Writes must fail in so many different seconds, without a success in between. */
const secondsMin = 3

interface Failure {
  readonly error: string
  readonly atMs: number
}

export class FailedWrites {
  readonly #byCode = new Map<ErrorCode, Failure>()
  #last: (Failure & { readonly code: ErrorCode }) | null = null
  #count = 0
  #seconds = 0
  #secondEndsMs = -Infinity

  succeeded(): void {
    this.#count = this.#seconds = 0
  }

  failed({ code, effect, message }: ClustorError, atMs: number): void {
    if (effect === 'elsewhere' || effect === 'ended' || ordinary.includes(code)) return
    if (atMs - (this.#last?.atMs ?? atMs) > windowMs) this.succeeded()
    this.#last = { code, error: message, atMs }
    this.#byCode.set(code, this.#last)
    this.#count += 1
    if (atMs < this.#secondEndsMs) return
    this.#seconds += 1
    this.#secondEndsMs = atMs + 1_000
  }

  /** The message of a recent failure with this code. */
  recent(code: ErrorCode, nowMs: number): string | undefined {
    const failure = this.#byCode.get(code)
    return failure !== undefined && nowMs - failure.atMs <= windowMs ? failure.error : undefined
  }

  /** The last error since the last success; null without one. */
  get lastError(): string | null {
    return this.#count === 0 ? null : `${this.#last?.error} (${this.#last?.code})`
  }

  /** Null unless all writes keep failing. */
  streak(nowMs: number): { count: number; code: ErrorCode; error: string } | null {
    const last = this.#last
    if (last === null || this.#seconds < secondsMin || nowMs - last.atMs > windowMs) return null
    return { count: this.#count, code: last.code, error: last.error }
  }
}
