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

/** @param subject what was refused, with its verb, such as `keys need`. */
export const gateClosed = (subject: string, gate: string): CaxtonError =>
  new CaxtonError('ERR_GATE_CLOSED', 409, `${subject} the feature gate ${gate}`, {
    help: 'upgrade every node, then run `caxton cluster upgrade finalize`',
  })

export const expired = (id: string): CaxtonError =>
  new CaxtonError(
    'ERR_EXPIRED',
    410,
    `the invocation ${id} has ended, and its result is no longer kept`,
    {
      help: 'see `caxton trace` for what it did; a new message needs a new id',
    },
  )

export const noLeader = (waitedMs: number): CaxtonError =>
  new CaxtonError(
    'ERR_NO_LEADER',
    503,
    `no majority of the nodes has answered for ${Math.round(waitedMs / 1_000)} s`,
    { help: 'see `caxton cluster detect-partition`' },
  )
