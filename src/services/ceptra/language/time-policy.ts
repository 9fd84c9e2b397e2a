import type { Field } from './fields.js'

/** How long a bundle waits for events. It is part of the bundle, so that `why` and backtests judge as the partition did. */
export interface TimePolicy {
  /** How far the watermark stays behind the newest event. */
  readonly latenessMs: number
  /** How far it stays behind the leader's clock, at least. */
  readonly guardMs: number
  /** How far behind the watermark a sample still counts; for no query is it more than its window. */
  readonly correctionMs: number
}

export const defaultTimePolicy: TimePolicy = {
  latenessMs: 2_000,
  guardMs: 200,
  correctionMs: Infinity,
}

/** Reads `bundle.time`. */
export function readTimePolicy(field: Field): TimePolicy {
  field.allow(['lateness', 'guard', 'correction'])
  const read = (name: 'lateness' | 'guard' | 'correction'): number => {
    const value = field.get(name)
    if (!value.present) return defaultTimePolicy[`${name}Ms`]
    return /^0(ms|[smh])?$/.test(value.text()) ? 0 : value.duration()
  }
  return { latenessMs: read('lateness'), guardMs: read('guard'), correctionMs: read('correction') }
}
