/** How much of a write fits into an empty segment, counted as it is stored (docs/reference/wal-format.md, "Size limits"). */
import { frameOverheadBytes } from './frames.js'
import { segmentOverheadBytes, trailerBytes } from './log-settings.js'
import type { LogSettings } from './log-settings.js'

type StoredForm = Pick<LogSettings, 'segmentBytes' | 'encoding' | 'merkleLeaves'>

/** What the stored size of an entry depends on. */
interface EntryShape {
  readonly term: number
  readonly index: number
  readonly type: number
  readonly payloadBytes: number
}

/** What a block with JSON or Merkle leaves needs beyond a plain one (BlockOverheadBytesMax). */
const extraBlockBytes = 256
const merkleLeafBytes = 32
/** kJsonEntryBytesMax of native/wal/format/json_body.h. */
const jsonEntryBytesMax = 96
/** A frame's header and checksum, and a JSON entry without its values. */
const jsonFrameBytes = 16 + '{"term":"","index":"","kind":,"payload":""}'.length

/** The stored bytes that the frames of one write may take. */
export function segmentRoomBytes(
  { segmentBytes, encoding, merkleLeaves }: StoredForm,
  { isSealed }: { readonly isSealed: boolean },
): number {
  return (
    segmentBytes -
    segmentOverheadBytes -
    (isSealed ? trailerBytes : 0) -
    (encoding === 'json' || merkleLeaves ? extraBlockBytes : 0)
  )
}

/** The exact size of an entry's frame in a segment (StoredEntryBytes). */
export function storedEntryBytes(
  { encoding, merkleLeaves }: StoredForm,
  { term, index, type, payloadBytes }: EntryShape,
): number {
  const leafBytes = merkleLeaves ? merkleLeafBytes : 0
  if (encoding !== 'json') return frameOverheadBytes + payloadBytes + leafBytes
  const base64Bytes = Math.ceil(payloadBytes / 3) * 4
  return jsonFrameBytes + `${term}${index}${type}`.length + base64Bytes + leafBytes
}

/** What the committer sets aside for a metadata record (StoredMetadataBytesMax). */
export function storedMetadataBytes(
  { encoding, merkleLeaves }: StoredForm,
  valuesBytes: number,
): number {
  const frameBytes = frameOverheadBytes + valuesBytes
  const jsonBytes = encoding === 'json' ? Math.floor(frameBytes / 3) + jsonEntryBytesMax : 0
  return frameBytes + jsonBytes + (merkleLeaves ? merkleLeafBytes : 0)
}

/** Binary frames of up to this many bytes fit into a segment, whatever their number, their position and the keys.
 *  JSON at most triples a frame, and a leaf is shorter than the shortest frame. */
export function safeFrameBytes(form: StoredForm): number {
  const factor = (form.encoding === 'json' ? 3 : 1) + (form.merkleLeaves ? 1 : 0)
  return Math.floor(segmentRoomBytes(form, { isSealed: true }) / factor)
}

/** The largest payload that fits into an empty segment. Without `entry`, it fits at any position and with any keys. */
export function storablePayloadBytes(
  form: StoredForm,
  entry = { term: Number.MAX_SAFE_INTEGER, index: Number.MAX_SAFE_INTEGER, isSealed: true },
): number {
  const emptyBytes = storedEntryBytes(form, { ...entry, type: 0, payloadBytes: 0 })
  const roomBytes = segmentRoomBytes(form, entry) - emptyBytes
  return form.encoding === 'json' ? Math.floor(roomBytes / 4) * 3 : roomBytes
}
