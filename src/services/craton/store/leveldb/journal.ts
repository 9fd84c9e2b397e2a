/** The format of LevelDB's write-ahead log and manifest: blocks of 32 KiB, which hold fragments of records with a checksum each. */
import { checksumOf, Decoder } from './coding.js'

const blockBytes = 32 * 1024
const headerBytes = 7
const fragmentTypes = { whole: 1, first: 2, middle: 3, last: 4 }

/** The records of a file. Null stands for bytes that LevelDB skips: from a bad fragment to the end of its block. */
export function* readJournal(file: Buffer): Generator<Buffer | null> {
  let fragments: Buffer[] | null = null
  for (let start = 0; start < file.length; start += blockBytes) {
    for (const fragment of fragmentsOf(file.subarray(start, start + blockBytes))) {
      const type = fragment?.[0]
      if (fragment === null) {
        fragments = null
        yield null
      } else if (type === fragmentTypes.whole) yield fragment.subarray(1)
      else if (type === fragmentTypes.first) fragments = [fragment.subarray(1)]
      else fragments?.push(fragment.subarray(1))
      if (type !== fragmentTypes.last || fragments === null) continue
      yield Buffer.concat(fragments)
      fragments = null
    }
  }
}

/** Each fragment begins with its type. */
function* fragmentsOf(block: Buffer): Generator<Buffer | null> {
  for (let start = 0; start + headerBytes <= block.length;) {
    const end = start + headerBytes + block.readUInt16LE(start + 4)
    const fragment = block.subarray(start + headerBytes - 1, end)
    if (end > block.length || block.readUInt32LE(start) !== checksumOf(fragment)) {
      yield null
      return
    }
    yield fragment
    start = end
  }
}

/** The files that make up a database. */
export interface Manifest {
  readonly tables: ReadonlySet<number>
  /** Write-ahead logs with a lower number are obsolete. */
  readonly logNumber: number
  /** False if only the edits before a bad fragment are included. */
  readonly isIntact: boolean
}

const tags = { comparator: 1, logNumber: 2, compactPointer: 5, deletedFile: 6, newFile: 7 }

export function readManifest(file: Buffer): Manifest {
  const manifest = { tables: new Set<number>(), logNumber: 0, isIntact: true }
  for (const record of readJournal(file)) {
    if (record === null) return { ...manifest, isIntact: false }
    const edit = new Decoder(record)
    const skipText = (): Buffer => edit.take(edit.varint())
    while (!edit.isAtEnd) {
      // Every field begins with a number: its value, its length, or a level.
      const [tag, number] = [edit.varint(), edit.varint()]
      if (tag === tags.comparator) edit.take(number)
      else if (tag === tags.logNumber) manifest.logNumber = number
      else if (tag === tags.compactPointer) skipText()
      else if (tag === tags.deletedFile) manifest.tables.delete(edit.varint())
      else if (tag === tags.newFile) {
        manifest.tables.add(edit.varint())
        // Its size, its first key and its last key follow.
        edit.varint()
        skipText()
        skipText()
      }
    }
  }
  return manifest
}
