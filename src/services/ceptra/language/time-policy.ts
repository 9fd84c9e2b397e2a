import { checkFleetOptions, checkGated, readLabel } from './compile.js'
import type { Dialect } from './dialect.js'
import type { Field } from './fields.js'
import type { NamedQuery, Rule } from './rules.js'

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
  /** The label that names the sender of an event; null for its `source`. */
  readonly sender: string | null
  /** How long a silent sender holds the watermark. */
  readonly idleMs: number
  /** How far a sender may stay behind the others, and for how long it may be further behind without catching up. */
  readonly lagMs: number
  /** The longest time for which the watermark waits for backlogs after an outage. */
  readonly graceMs: number
}

export const defaultTimePolicy: TimePolicy = {
  latenessMs: 2_000,
  expectsDisorder: false,
  wait: false,
  guardMs: 200,
  correctionMs: Infinity,
  sender: null,
  idleMs: 90_000,
  lagMs: 600_000,
  graceMs: 120_000,
}

/** Shippers send a batch every few seconds, so a shorter default would take them for silent. */
const defaultIdleMsMin = 10_000
const senderOptions = ['sender', 'idle', 'lag', 'grace']

interface TimeContext {
  readonly dialect: Dialect
  readonly labels: readonly string[]
  readonly queries: readonly NamedQuery[]
  readonly rules: readonly Rule[]
}

/** Reads `bundle.time`. */
export function readTimePolicy(field: Field, context: TimeContext): TimePolicy {
  field.allow(['lateness', 'guard', 'correction', 'wait', ...senderOptions])
  checkGated(field, ['wait'], context.dialect)
  checkFleetOptions(field, senderOptions, context.dialect)
  const wait = field.get('wait').textOr('false')
  if (wait !== 'true' && wait !== 'false') field.get('wait').fail('wait must be true or false')
  const read = (name: 'lateness' | 'guard' | 'correction' | 'grace'): number => {
    const value = field.get(name)
    return value.present ? value.durationOrZero() : defaultTimePolicy[`${name}Ms`]
  }
  const [sender, idle, lag] = [field.get('sender'), field.get('idle'), field.get('lag')]
  return {
    latenessMs: read('lateness'),
    expectsDisorder: field.get('lateness').present,
    wait: wait === 'true',
    guardMs: read('guard'),
    correctionMs: read('correction'),
    sender: sender.present ? readLabel(sender, context.labels) : null,
    idleMs: idle.present ? idle.duration() : defaultIdleMs(context),
    lagMs: lag.present ? lag.duration() : defaultTimePolicy.lagMs,
    graceMs: read('grace'),
  }
}

/** A silent sender should not delay an alert by more than the shortest duration in the bundle. */
function defaultIdleMs({ queries, rules }: TimeContext): number {
  const shortestMs = Math.min(
    defaultTimePolicy.idleMs,
    ...queries.map(({ query }) => query.range.windowMs),
    ...rules.map(
      ({ absentMs, forMs, unless, sequence }) =>
        absentMs ?? forMs ?? (unless ?? sequence)?.withinMs ?? Infinity,
    ),
  )
  return Math.max(defaultIdleMsMin, shortestMs)
}
