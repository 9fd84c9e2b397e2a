/** How far a replica has applied a log that carries pages. It is stored in the position page (native/pages/position_page.h):
 *
 *    0 index u48 | 6 time u48 | 12 base u48 | 18 the id of the file, 16 bytes or none */
import { closeSync, openSync, readSync } from 'node:fs'

import type { LogPosition } from '../../machine/storage/storage.js'

const idOffset = 18
const positionMagic = 'clustorP'
/** sqlite.org/fileformat2.html, section 1.3. */
const header = { bytes: 100, pageBytesAt: 16, pageCountAt: 28, lockByteOffset: 2 ** 30 }

export function encodePosition(position: LogPosition, fileId: string | undefined): Buffer {
  const bytes = Buffer.allocUnsafe(idOffset + (fileId?.length ?? 0) / 2)
  bytes.writeUIntLE(position.index, 0, 6)
  bytes.writeUIntLE(position.nowMs, 6, 6)
  bytes.writeUIntLE(position.base, 12, 6)
  if (fileId !== undefined) bytes.write(fileId, idOffset, 'hex')
  return bytes
}

export const decodePosition = (bytes: Buffer): LogPosition | null =>
  bytes.length === 0
    ? null
    : {
        index: bytes.readUIntLE(0, 6),
        nowMs: bytes.readUIntLE(6, 6),
        base: bytes.readUIntLE(12, 6),
      }

export const fileIdIn = (bytes: Buffer): string | undefined =>
  bytes.length > idOffset ? bytes.toString('hex', idOffset) : undefined

/** Whether an unencrypted database is followed by a position page. No connection to it may be open, whose locks this would drop. */
export function hasPositionPage(path: string): boolean {
  const descriptor = openSync(path, 'r')
  const read = (offset: number, byteCount: number): Buffer => {
    const bytes = Buffer.alloc(byteCount)
    readSync(descriptor, bytes, 0, byteCount, offset)
    return bytes
  }
  try {
    const start = read(0, header.bytes)
    const storedBytes = start.readUInt16BE(header.pageBytesAt)
    const pageBytes = storedBytes === 1 ? 2 ** 16 : storedBytes
    const end = pageBytes * start.readUInt32BE(header.pageCountAt)
    const offset = end === header.lockByteOffset ? end + pageBytes : end
    return read(offset, positionMagic.length).toString('latin1') === positionMagic
  } finally {
    closeSync(descriptor)
  }
}
