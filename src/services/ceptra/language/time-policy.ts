import { checkGated } from './compile.js'
import type { Dialect } from './dialect.js'
import type { Field } from './fields.js'

/** How long a bundle waits for events. It is part of the bundle, so that `why` and backtests judge as the partition did. */
export interface TimePolicy {
  /** How far the watermark stays behind the newest event. */
  readonly latenessMs: number
  /** Whether the bundle sets `lateness`, and so expects events out of order. */
  readonly expectsDisorder: boolean
  /** Whether every alert waits for the watermark, also one that no delayed event can undo. */
  readonly wait: boolean
  /** Of legacy versions: how far the watermark stays behind the leader's clock, at least. */
  readonly guardMs: number
  /** How far behind the watermark a sample still counts; for no query is it more than its window. */
  readonly correctionMs: number
}

export const defaultTimePolicy: TimePolicy = {
  latenessMs: 2_000,
  expectsDisorder: false,
  wait: false,
  guardMs: 200,
  correctionMs: Infinity,
}

/** Reads `bundle.time`. */
export function readTimePolicy(field: Field, dialect: Dialect): TimePolicy {
  field.allow(['lateness', 'guard', 'correction', 'wait'])
  checkGated(field, ['wait'], dialect)
  const wait = field.get('wait').textOr('false')
  if (wait !== 'true' && wait !== 'false') field.get('wait').fail('wait must be true or false')
  const read = (name: 'lateness' | 'guard' | 'correction'): number => {
    const value = field.get(name)
    return value.present ? value.durationOrZero() : defaultTimePolicy[`${name}Ms`]
  }
  return {
    latenessMs: read('lateness'),
    expectsDisorder: field.get('lateness').present,
    wait: wait === 'true',
    guardMs: read('guard'),
    correctionMs: read('correction'),
  }
}
