/** A table of LevelDB: blocks with a checksum each, two blocks that list the others, and a footer that locates those two. */
import type { BlockHandle } from './block.js'
import { Block, readHandle } from './block.js'
import { checksumOf, Decoder, uncompress } from './coding.js'

export const footerBytes = 48
/** The type and the checksum behind a block. */
export const trailerBytes = 5
const magic = Buffer.from('57fb808b247547db', 'hex')
const snappyType = 1

/** Whether every block of a table has its checksum. */
export function isTableIntact(table: Buffer): boolean {
  const storedAt = ({ offset, bytes }: BlockHandle): Buffer =>
    table.subarray(offset, offset + bytes + trailerBytes)
  try {
    for (const handle of Object.values(readFooter(table.subarray(-footerBytes)))) {
      const list = new Block(unpackBlock(storedAt(handle)))
      for (const entry of list.forward('')) requireChecksum(storedAt(list.handleOf(entry)))
    }
    return true
  } catch (error) {
    if (error instanceof RangeError) return false
    throw error
  }
}

/** `index` lists the data blocks, and `meta` the filter block. @throws RangeError if the footer is damaged. */
export function readFooter(footer: Buffer): Record<'meta' | 'index', BlockHandle> {
  if (!footer.subarray(footerBytes - magic.length).equals(magic)) throw new RangeError('no footer')
  const input = new Decoder(footer)
  return { meta: readHandle(input), index: readHandle(input) }
}

/** @param stored a block with its trailer. @throws RangeError if it is damaged. */
export function unpackBlock(stored: Buffer): Buffer {
  requireChecksum(stored)
  const contents = stored.subarray(0, -trailerBytes)
  return stored[contents.length] === snappyType ? uncompress(contents) : contents
}

function requireChecksum(stored: Buffer): void {
  if (stored.readUInt32LE(stored.length - 4) !== checksumOf(stored.subarray(0, -4)))
    throw new RangeError('wrong checksum')
}
