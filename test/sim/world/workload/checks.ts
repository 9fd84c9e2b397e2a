import { inspect, isDeepStrictEqual } from 'node:util'

import { ClustorError } from '../../../../src/base/errors.js'
import { codeOf, Violation } from '../../../campaign/violation.js'

export function check(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new Violation(problem)
}

export function checkEqual(subject: string, actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return
  throw new Violation(`${subject}: expected ${format(expected)}, got ${format(actual)}`)
}

/** The errors that a correct call may get during faults, besides the retryable ones. */
const outageCodes = [
  'ERR_ABORTED',
  'ERR_CLOSED',
  'ERR_HISTORY_CHANGED',
  'ERR_IO',
  'ERR_LOG_POISONED',
  'ERR_SESSION_EXPIRED',
  'ERR_TOO_LARGE',
]

/** @throws the error, unless a fault explains it. */
export function ignoreOutage(error: unknown): undefined {
  if (error instanceof ClustorError && (error.retryable || outageCodes.includes(error.code))) return
  throw error
}

/** The same for a call on a node's own handle, which has no other node to turn to when its replica stops. */
export function ignoreOutageOfNode(error: unknown): undefined {
  if (codeOf(error) !== 'ERR_READ_ONLY_FILESYSTEM') ignoreOutage(error)
}

const format = (value: unknown): string =>
  inspect(value, { depth: 4, breakLength: Infinity, compact: true, maxStringLength: 24 })
