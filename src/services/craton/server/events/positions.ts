/** A position means something only in the history that it was read in. */
import { CratonError } from '../../core/errors.js'
import { isOrigin, lastStepOf, sharedSize } from '../../core/origin.js'
import type { Replica } from '../cluster/replica.js'

/** Where a consumer goes on. */
export interface ResumePoint {
  /** The last position that it has seen. */
  readonly position: number
  /** The origin that it saw it under; undefined for a bare position. */
  readonly origin: unknown
  /** The origin was inferred from a `Last-Event-ID` that has none. */
  readonly isBareId?: boolean
}

const bareIdAdvice =
  'if you read it after the recovery, send the id of the event unchanged as Last-Event-ID, or use the parameter after; otherwise '

/** Refuses a position after which a consumer would skip events.
 *  @param appendedCount events that the same request appends, which the position may be among.
 *  @throws history_changed, position_ahead, invalid_request; unavailable when the end of the log cannot be confirmed. */
export async function assertInHistory(
  replica: Replica,
  { position, origin, isBareId = false }: ResumePoint,
  appendedCount = 0,
): Promise<void> {
  if (origin !== undefined)
    assertShared(position, readOrigin(origin), replica.origin, isBareId ? bareIdAdvice : '')
  const isAhead = (): boolean => position >= replica.log.size + appendedCount
  // This node may only lag behind the one that the position came from.
  if (isAhead()) await replica.barrier()
  if (isAhead()) throw beyondEnd(position, replica)
}

function readOrigin(given: unknown): string {
  if (typeof given === 'string' && isOrigin(given)) return given
  const message = `origin is ${JSON.stringify(given)}; it must be the origin that a read returned, such as craton/shop/4f3ac2`
  throw new CratonError('invalid_request', message)
}

function assertShared(position: number, given: string, origin: string, advice: string): void {
  const size = sharedSize(given, origin)
  if (position < (size ?? 0)) return
  const remedy =
    size === null
      ? 'the stream $recovery of tenant 1 says where they part'
      : `they part after position ${size - 1}: undo what you did with later events, and resume there`
  throw new CratonError(
    'history_changed',
    `position ${position} of ${given} is not in this log, which is ${origin}; ${advice}${remedy}`,
    { origin, parted_after: size === null ? null : String(size - 1) },
  )
}

function beyondEnd(position: number, { log: { size }, origin }: Replica): CratonError {
  const step = lastStepOf(origin)
  const end = `position ${position} is beyond the end of the log, whose last position is ${size - 1}`
  if (step === null) return new CratonError('position_ahead', end, { size, origin })
  return new CratonError(
    'position_ahead',
    `${end}; the log was recovered, and parts from its former history after position ${step.size - 1}: undo what you did with later events, and resume there`,
    { size, origin, parted_after: String(step.size - 1) },
  )
}
