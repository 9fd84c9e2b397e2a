/** The ids of server-sent events, which are all that an EventSource sends when it reconnects. An id is `POSITION` until the log
 *  is recovered, and `POSITION@ORIGIN` afterwards. So a bare position belongs to the history before that recovery. */
import { lastStepOf } from '../../core/origin.js'
import type { Reader } from './reader.js'

interface RecoveryData {
  readonly before: string
  /** Absent if an earlier release recovered the log: it went on sending bare positions. */
  readonly origin_in_feed_ids?: true
}

/** The origin of the history whose ids are bare positions. @param origin the current one. */
export async function originOfBareIds(reader: Reader, origin: string): Promise<string> {
  if (lastStepOf(origin) === null) return origin
  const { events } = await reader.events(1, { stream: '$recovery', after: -1, limit: Infinity })
  const recoveries = events.map(({ data }) => data as RecoveryData)
  return recoveries.find((recovery) => recovery.origin_in_feed_ids)?.before ?? origin
}

/** What follows the position in the ids of a history. */
export async function feedIdSuffix(reader: Reader, origin: string): Promise<string> {
  return (await originOfBareIds(reader, origin)) === origin ? '' : `@${origin}`
}

export function parseFeedId(id: string): { readonly position: string; readonly origin?: string } {
  const at = id.indexOf('@')
  return at < 0 ? { position: id } : { position: id.slice(0, at), origin: id.slice(at + 1) }
}
