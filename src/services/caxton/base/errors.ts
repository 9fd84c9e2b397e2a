import type { ErrorCode, RelayedCode } from './error-codes.js'

/** Why a request was refused, with the HTTP status that says so. `help` is what the caller can do. */
export class CaxtonError extends Error {
  readonly code: ErrorCode | RelayedCode
  readonly status: number
  readonly help: string | null
  readonly details: unknown

  constructor(
    code: ErrorCode | RelayedCode,
    status: number,
    message: string,
    { help = null, details }: { help?: string | null; details?: unknown } = {},
  ) {
    super(message)
    this.code = code
    this.status = status
    this.help = help
    this.details = details
  }
}

export const noLeader = (waitedMs: number): CaxtonError =>
  new CaxtonError(
    'ERR_NO_LEADER',
    503,
    `no majority of the nodes has answered for ${Math.round(waitedMs / 1_000)} s`,
    { help: 'see `caxton cluster detect-partition`' },
  )
