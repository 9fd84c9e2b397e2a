import { ClustorError, errorCodes, messageOf } from '../base/errors.js'
import type { ErrorCode } from '../base/errors.js'
import { helpFor } from '../telemetry/reasons.js'

/** The form of every refusal over HTTP; the command line prints the same with `--json`. */
export interface HttpError {
  /** The HTTP status for the error, such as 429 for ERR_BUSY. */
  readonly status: number
  /** The JSON response body: the error's properties, plus advice in `help`. */
  readonly body: {
    readonly error: {
      readonly code: string
      readonly message: string
      readonly retryable: boolean
      readonly outcome: string
      readonly fields: Readonly<Record<string, unknown>>
      /** What to do; null when the message says it. */
      readonly help: string | null
    }
  }
}

/** Codes whose status does not follow from `retryable`. */
const statuses: Partial<Record<ErrorCode, number>> = {
  ERR_INVALID_ARGUMENT: 400,
  ERR_TOO_LARGE: 413,
  ERR_CERTIFICATE: 401,
  ERR_FORBIDDEN: 403,
  ERR_NOT_FOUND: 404,
  ERR_PARTITION_UNKNOWN: 404,
  ERR_NOT_LEADER: 409,
  ERR_MEMBERSHIP_BUSY: 409,
  ERR_BUSY: 429,
  ERR_INTERNAL: 500,
  ERR_INVARIANT: 500,
}

/** What HTTP says of an error: 400 for an argument, 401 for a certificate, 404, 409 for a state that does not admit it, 429 when busy,
 *  503 for what may succeed later. Errors that are none of ours are 500, except those of the HTTP layer, which name their status. */
export function httpErrorOf(error: unknown): HttpError {
  if (error instanceof ClustorError) {
    const { code, message, retryable, outcome, fields } = error
    const status = statuses[code] ?? (retryable ? 503 : 409)
    return {
      status,
      body: { error: { code, message, retryable, outcome, fields, help: helpFor(code) } },
    }
  }
  const status = statusOf(error)
  const code: ErrorCode = status < 500 ? 'ERR_INVALID_ARGUMENT' : 'ERR_INTERNAL'
  const message = messageOf(error)
  const { retryable } = errorCodes[code]
  const outcome = status < 500 ? 'not-applied' : 'unknown'
  return { status, body: { error: { code, message, retryable, outcome, fields: {}, help: null } } }
}

/** fastify's own errors carry a statusCode: a body that is no JSON, or too large. */
function statusOf(error: unknown): number {
  const status = error instanceof Error && 'statusCode' in error ? error.statusCode : undefined
  return typeof status === 'number' && status >= 400 && status < 600 ? status : 500
}
