/** A manifest that exceeds one frame travels in several pieces: docs/reference/peer-protocol.md, "Snapshot transfer". */
import type { ReplicaId } from '../../base/ids.js'
import type { SnapshotManifest } from '../../snapshot/manifest.js'
import { parseManifest } from '../../snapshot/stored-snapshot.js'
import { pieceBytesMax } from '../../transport/peer/pull-frames.js'
import type { PieceSource } from '../../transport/peer/pull-frames.js'

/** The first part is piece 0, and part N is this position plus N. The chunks lie in between. */
const laterParts = 2 ** 31

/** @returns null if the position is that of a chunk. */
export function manifestPiece(manifest: Buffer, position: number): Buffer | null {
  if (position > 0 && position < laterParts) return null
  const offset = (position % laterParts) * pieceBytesMax
  return manifest.subarray(offset, offset + pieceBytesMax)
}

/** The manifest ends with the first piece that is not full. @throws as `parseManifest` and the source. */
export async function fetchManifest(
  source: PieceSource,
  from: ReplicaId,
): Promise<SnapshotManifest> {
  const copyOf = async (position: number): Promise<Buffer> =>
    Buffer.from(await source.piece(position))
  const parts = [await copyOf(0)]
  while (parts.at(-1)?.length === pieceBytesMax) parts.push(await copyOf(laterParts + parts.length))
  return parseManifest(Buffer.concat(parts), `the manifest of replica ${from}`)
}
