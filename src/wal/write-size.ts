/** Refuses a write that is too large before it is queued. If the committer refused it, the appends behind it would fail too. */
import { ClustorError } from '../base/errors.js'
import type { LogSettings } from './log-settings.js'
import { segmentRoomBytes, storedEntryBytes, storedMetadataBytes } from './storable-payload.js'

/** An entry before it is framed. */
export interface UnframedEntry {
  readonly payload: Uint8Array
  readonly term: number
  readonly type: number
}

interface WritePlace {
  readonly firstIndex: number
  /** Whether new segments end with a trailer. */
  readonly isSealed: boolean
  /** The size of the log's encoded values, if the write has a metadata record. */
  readonly valuesBytes?: number | undefined
}

/** @returns ERR_TOO_LARGE, or null if the write fits. */
export function sizeRefusal(
  settings: LogSettings,
  entries: readonly UnframedEntry[],
  place: WritePlace,
): ClustorError | null {
  const { payloadBytesMax } = settings
  let index = place.firstIndex
  const { valuesBytes } = place
  let storedBytes = valuesBytes === undefined ? 0 : storedMetadataBytes(settings, valuesBytes)
  for (const { payload, term, type } of entries) {
    const payloadBytes = payload.length
    if (payloadBytes > payloadBytesMax) {
      return tooLarge('payload', payloadBytes, 'payloadBytesMax', payloadBytesMax)
    }
    storedBytes += storedEntryBytes(settings, { term, index: index++, type, payloadBytes })
  }
  const roomBytes = segmentRoomBytes(settings, place)
  return storedBytes > roomBytes ? tooLarge('append', storedBytes, 'segment', roomBytes) : null
}

const tooLarge = (what: string, bytes: number, limit: string, bytesMax: number): ClustorError =>
  new ClustorError('ERR_TOO_LARGE', `${what} of ${bytes} bytes; ${limit} allows ${bytesMax}`, {
    fields: { bytes, bytesMax },
  })
