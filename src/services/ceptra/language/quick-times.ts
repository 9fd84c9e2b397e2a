/** The timestamps and durations that quick.ts computes itself. They are the same objects as in the evaluator. */
import { Duration } from '@marcbachmann/cel-js/evaluator'
import { library } from './cel-library.js'

const evaluateTimestamp = library.parse('timestamp(payload)')
let last: { readonly text: string; readonly time: Date } | null = null

/** A sequence tests one event against many matches, so the last result is kept. @returns null for anything but a valid text. */
export function timestampOf(text: unknown): Date | null {
  if (typeof text !== 'string') return null
  if (last?.text === text) return last.time
  try {
    last = { text, time: evaluateTimestamp({ payload: text }) as Date }
    return last.time
  } catch {
    return null
  }
}

/** Adds or subtracts times. @returns null for other operands, and for a difference that has no value. */
export function timeArithmetic(operator: string, a: unknown, b: unknown): Date | Duration | null {
  if (!(a instanceof Date)) return null
  if (b instanceof Duration && operator === '+') return b.extendTimestamp(a)
  if (operator !== '-') return null
  if (b instanceof Duration) return b.subtractTimestamp(a)
  // A long duration can move a timestamp beyond the range of a Date. Its time is then NaN, which no Duration can hold.
  const ms = b instanceof Date ? a.getTime() - b.getTime() : NaN
  return Number.isNaN(ms) ? null : Duration.fromMilliseconds(ms)
}

/** Whether two values are both timestamps or both durations. Their order is that of their milliseconds. */
export const areTimes = (a: unknown, b: unknown): boolean =>
  a instanceof Date ? b instanceof Date : a instanceof Duration && b instanceof Duration
