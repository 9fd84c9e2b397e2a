import type { ErrorCode } from '../../src/base/errors.js'
import { until } from '../../src/testing/until.js'

/** What a healthy cluster answers while it starts, elects a leader or promotes a learner. */
const unsettledCodes: readonly ErrorCode[] = [
  'ERR_BUSY',
  'ERR_CONNECTION_LOST',
  'ERR_CONTROL_UNAVAILABLE',
  'ERR_MEMBERSHIP_BUSY',
  'ERR_NO_LEADER',
  'ERR_NOT_LEADER',
  'ERR_PARTITION_UNKNOWN',
  'ERR_PROPOSAL_LOST',
  'ERR_TIMEOUT',
  'ERR_TRANSFER_FAILED',
  'ERR_TRANSFER_REFUSED',
  'ERR_TRANSFER_TOO_SOON',
  'ERR_UNAVAILABLE',
]

/** `until` for an action that is safe to repeat. Any error but those above and `moreCodes` fails the test at once. */
export function untilAccepted<Value>(
  action: () => Promise<Value>,
  ...moreCodes: readonly ErrorCode[]
): Promise<Exclude<Value, false | null | undefined>> {
  const codes: readonly unknown[] = [...unsettledCodes, ...moreCodes]
  return until(action, { retryIf: (error) => codes.includes((error as { code?: unknown }).code) })
}
