/** A table of LevelDB: blocks with a checksum each, two blocks that list the others, and a footer that locates those two. */
import { checksumOf, Decoder, uncompress } from './coding.js'

const footerBytes = 48
const magic = Buffer.from('57fb808b247547db', 'hex')
const snappyType = 1

/** Whether every block of a table has its checksum. */
export function isTableIntact(table: Buffer): boolean {
  if (table.length < footerBytes || !table.subarray(-magic.length).equals(magic)) return false
  try {
    const footer = new Decoder(table.subarray(-footerBytes))
    for (const list of [readBlock(table, footer), readBlock(table, footer)])
      for (const handle of valuesOf(list)) readBlock(table, new Decoder(handle))
    return true
  } catch (error) {
    if (error instanceof RangeError) return false
    throw error
  }
}

/** @returns the block, followed by its type. @throws RangeError if it is damaged. */
function readBlock(table: Buffer, handle: Decoder): Buffer {
  const start = handle.varint()
  const end = start + handle.varint() + 1
  const block = table.subarray(start, end)
  if (table.readUInt32LE(end) !== checksumOf(block)) throw new RangeError('wrong checksum')
  return block
}

function* valuesOf(block: Buffer): Generator<Buffer> {
  const stored = block.subarray(0, -1)
  const plain = block.at(-1) === snappyType ? uncompress(stored) : stored
  const restartCount = plain.readUInt32LE(plain.length - 4)
  const entries = new Decoder(plain.subarray(0, -4 * (restartCount + 1)))
  while (!entries.isAtEnd) {
    const [, keyBytes, valueBytes] = [entries.varint(), entries.varint(), entries.varint()]
    entries.take(keyBytes)
    yield entries.take(valueBytes)
  }
}
