import { controlState } from '../telemetry/control-age.js'
import type { HttpError } from './http-error.js'

/** What scripts of the older form get when the control plane is unavailable: the body of a 503. */
export interface CpUnavailableResponse {
  /** The same value for every ERR_CONTROL_UNAVAILABLE, whatever its cause. */
  readonly reason: 'CacheExpired'
  /** The suggested delay before a retry; at least 250. */
  readonly retry_after_ms: number
  /** Further fields with constant values, kept for older scripts. */
  readonly [field: string]: unknown
}

/** The body of a 429, which scripts of the older form get under overload. */
export interface ThrottleEnvelope {
  /** The bottleneck, as in `Throttle.reason`; `WALDevice` if the error names none. */
  readonly reason: unknown
  /** The suggested delay before a retry; 1,000 if the error gives none. */
  readonly retry_after_ms: unknown
  /** The backlog, credits and status codes, under the names that older scripts expect. */
  readonly [field: string]: unknown
}

type Refusal = HttpError['body']['error']

/** The age of a node's copy of the control plane, as older scripts read it. */
export function cacheState(controlAgeMs: number): unknown {
  const { state, ageMs } = controlState(controlAgeMs)
  return state === 'Fresh' ? state : { [state]: { age_ms: ageMs } }
}

/** Refusals by which older scripts go: of a control plane that nobody can ask, and for overload. */
export function seedRefusal({ code, fields }: Refusal): object | null {
  if (code === 'ERR_CONTROL_UNAVAILABLE') return controlUnavailable(fields)
  return code === 'ERR_BUSY' ? throttled(fields) : null
}

const controlUnavailable = ({ retryAfterMs }: Refusal['fields']): CpUnavailableResponse => ({
  reason: 'CacheExpired',
  retry_after_ms: typeof retryAfterMs === 'number' ? Math.max(250, retryAfterMs) : 250,
  strict_state: 'Healthy',
  last_local_proof: null,
  pending_entries: '0',
  cache_warning_ms_remaining: null,
  explanation: null,
  ledger_index: null,
  required_index: null,
  decision_epoch: '0',
  strict_fallback_blocking_reason: null,
})

const throttled = (fields: Refusal['fields']): ThrottleEnvelope => ({
  reason: fields['reason'] ?? 'WALDevice',
  retry_after_ms: fields['retryAfterMs'] ?? 1_000,
  observed_backlog_entries: fields['waitingEntries'] ?? 0,
  observed_backlog_bytes: fields['waitingBytes'] ?? 0,
  entry_credits_available: fields['entryCredits'] ?? 0,
  byte_credits_available_bytes: fields['byteCredits'] ?? 0,
  credit_hint: fields['creditHint'] ?? 'Shed',
  ingest_status_code: 'TRANSIENT_BACKPRESSURE',
  durability_status_code: 'HEALTHY',
})
