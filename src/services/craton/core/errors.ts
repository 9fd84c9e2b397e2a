/** What a code means: the HTTP status that it travels with, and its SQLSTATE where `psql` sees it. */
export const errorTable = {
  invalid_request: { status: 400, title: 'Invalid request' },
  unauthenticated: { status: 401, title: 'Authentication required' },
  forbidden: { status: 403, title: 'Permission denied' },
  not_found: { status: 404, title: 'Not found' },
  version_conflict: { status: 409, title: 'Stream version conflict' },
  cursor_conflict: { status: 409, title: 'Cursor conflict' },
  id_conflict: { status: 409, title: 'Event id conflict' },
  already_exists: { status: 409, title: 'Already exists' },
  position_ahead: { status: 409, title: 'Position is beyond the end of the log' },
  history_changed: { status: 409, title: 'Position is in an abandoned history' },
  erased: { status: 410, title: 'Erased' },
  limit_exceeded: { status: 413, title: 'Limit exceeded' },
  wrong_region: { status: 421, title: 'Tenant is in another region' },
  sql_unsupported: { status: 422, title: 'Unsupported SQL statement' },
  sql_failed: { status: 422, title: 'The statement failed' },
  rate_limited: { status: 429, title: 'Too many requests' },
  internal: { status: 500, title: 'Internal server error' },
  log_damaged: { status: 500, title: 'The log on this disk is damaged' },
  unavailable: { status: 503, title: 'Service unavailable' },
  disk_full: { status: 507, title: 'The disk is full' },
} as const

export type ErrorCode = keyof typeof errorTable

/** An error with a stable code. `fields` go into the answer beside it. */
export class CratonError extends Error {
  override readonly name = 'CratonError'
  readonly code: ErrorCode
  readonly fields: Readonly<Record<string, unknown>>

  constructor(
    code: ErrorCode,
    message: string,
    fields: Readonly<Record<string, unknown>> = {},
    options: ErrorOptions = {},
  ) {
    super(message, options)
    this.code = code
    this.fields = fields
  }

  get status(): number {
    return errorTable[this.code].status
  }
}
