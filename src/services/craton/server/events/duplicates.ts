/** The replicated state recognises a repeated event by its source and id. Whether it is the same event is decided here, against the
 *  stored one, so no digest of its content is kept anywhere. */
import { canonicalJson } from '../../core/canonical.js'
import type { CursorMove } from '../../core/command.js'
import { CratonError } from '../../core/errors.js'
import type { CloudEvent } from '../../core/event.js'
import { parseHead } from '../../core/record.js'
import { readCursor } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import { openRecord } from './records.js'

/** An append whose ids are all known. */
export interface Repeated {
  readonly tenant: number
  readonly tenantKeys: TenantKeys
  /** As the client sent them, without the server's defaults. */
  readonly sent: readonly Partial<CloudEvent>[]
  /** Where each id was stored. */
  readonly positions: readonly number[]
  readonly cursor: CursorMove | undefined
}

/** Refuses an append that would be acknowledged as a duplicate although part of it was never stored. @throws id_conflict. */
export function assertSameAppend(log: EventLog, repeated: Repeated): void {
  const { tenant, tenantKeys, sent, positions, cursor } = repeated
  for (const [order, position] of positions.entries()) {
    const [record] = log.read(position, 1)
    if (record === undefined)
      throw new CratonError('log_damaged', `position ${position} is missing`)
    const stored = openRecord(log.state, record, tenant, tenantKeys)
    const event = sent[order] ?? {}
    const difference =
      stored === null
        ? 'subject'
        : firstDifference(event, stored.event, parseHead(record.head).time)
    if (difference === undefined) continue
    throw new CratonError(
      'id_conflict',
      `event ${order + 1} has the id ${JSON.stringify(event.id)} of the event at position ${position}, but differs in ${difference}; give it another id or source`,
      { position, event: order + 1 },
    )
  }
  if (cursor === undefined || readCursor(log.state, tenant, cursor.name) >= cursor.to) return
  throw new CratonError(
    'id_conflict',
    `the events were stored earlier without moving the cursor ${cursor.name} to ${cursor.to}; give them other ids, or move the cursor without them`,
    { position: positions[0] },
  )
}

/** The source is part of the id. A time that was not sent is the server's and differs with each attempt, so it matches any that the
 *  server could have set: one in its format, no later than the record. */
function firstDifference(
  sent: Partial<CloudEvent>,
  stored: CloudEvent,
  recordTime: string,
): string | undefined {
  const { specversion, source, time } = stored
  const mayBeDefault = time <= recordTime && new Date(time).toISOString() === time
  const one = new Map(
    Object.entries({ specversion, source, ...(mayBeDefault && { time }), ...sent }),
  )
  const other = new Map(Object.entries(stored))
  return ['subject', ...one.keys(), ...other.keys()].find(
    (name) => canonicalJson(one.get(name)) !== canonicalJson(other.get(name)),
  )
}
