/** What ceptra refuses, once: the HTTP status of the answer and whether the same request may succeed later. */
const refusals = {
  ERR_BUNDLE_INVALID: { status: 422, retryable: false },
  ERR_BUNDLE_VERSION: { status: 409, retryable: false },
  ERR_BUNDLE_UNKNOWN: { status: 404, retryable: false },
  ERR_BUSY: { status: 503, retryable: true },
  ERR_ENCODING_UNSUPPORTED: { status: 415, retryable: false },
  ERR_EVENT_UNKNOWN: { status: 404, retryable: false },
  ERR_EVENT_FORGOTTEN: { status: 410, retryable: false },
  ERR_GATE_CLOSED: { status: 409, retryable: false },
  ERR_LIMIT: { status: 413, retryable: false },
  ERR_NO_LEADER: { status: 503, retryable: true },
  ERR_PARTITION_UNKNOWN: { status: 404, retryable: false },
  ERR_PAYLOAD_INVALID: { status: 400, retryable: false },
  ERR_RECOVERY_REFUSED: { status: 409, retryable: false },
  ERR_ROUTING_EPOCH: { status: 409, retryable: false },
  ERR_SETTING: { status: 400, retryable: false },
  ERR_UNREACHABLE: { status: 503, retryable: true },
  ERR_WARMUP: { status: 409, retryable: true },
} as const

export type CeptraErrorCode = keyof typeof refusals

/** A refusal: what happened, to what, and what to do, with a stable code. */
export class CeptraError extends Error {
  readonly code: CeptraErrorCode

  constructor(code: CeptraErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'CeptraError'
    this.code = code
  }

  /** The HTTP status of the answer. */
  get status(): number {
    return refusals[this.code].status
  }

  /** Whether the same request may succeed a little later. */
  get retryable(): boolean {
    return refusals[this.code].retryable
  }
}

/** The text of whatever was thrown. */
export const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error)

/** Whether something was thrown with that code: by ceptra, by clustor, or by another node. */
export const hasCode = (error: unknown, code: string): boolean =>
  error instanceof Error && 'code' in error && error.code === code

/** Whether another node, or the same one in a moment, would take what failed. */
export const isRetryable = (error: unknown): boolean =>
  error instanceof Error && 'retryable' in error && error.retryable === true
