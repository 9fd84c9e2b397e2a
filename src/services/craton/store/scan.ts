import { closeSync, openSync, readSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { currentName, isSealedName } from './segments.js'

/** The two lines of a record, with where they stand. */
export interface ScannedRecord {
  readonly segment: string
  /** Of the first line's first byte. */
  readonly offset: number
  readonly head: Buffer
  readonly stored: Buffer
}

const chunkBytes = 4 * 1024 * 1024
const newline = 10

/** The segments of a log in their order, the current one last. */
export function segmentNames(directory: string): string[] {
  const names = readdirSync(directory)
  const sealed = names.filter(isSealedName).sort()
  return names.includes(currentName) ? [...sealed, currentName] : sealed
}

export const hasRecords = (directory: string): boolean =>
  segmentNames(directory).some((name) => statSync(path.join(directory, name)).size > 0)

/** Reads all whole records of a segment. A last one that is torn is left out. */
export function* scanSegment(directory: string, segment: string): Generator<ScannedRecord> {
  let first: { readonly line: Buffer; readonly offset: number } | null = null
  for (const { line, offset } of scanLines(path.join(directory, segment))) {
    if (first === null) first = { line, offset }
    else {
      yield { segment, offset: first.offset, head: first.line, stored: line }
      first = null
    }
  }
}

function* scanLines(file: string): Generator<{ readonly line: Buffer; readonly offset: number }> {
  const descriptor = openSync(file, 'r')
  try {
    let rest: Buffer = Buffer.alloc(0)
    let offset = 0
    for (;;) {
      const chunk = Buffer.allocUnsafe(chunkBytes)
      const bytes = readSync(descriptor, chunk)
      if (bytes === 0) return
      rest = Buffer.concat([rest, chunk.subarray(0, bytes)])
      let start = 0
      for (let end = rest.indexOf(newline); end >= 0; end = rest.indexOf(newline, start)) {
        yield { line: rest.subarray(start, end), offset: offset + start }
        start = end + 1
      }
      rest = rest.subarray(start)
      offset += start
    }
  } finally {
    closeSync(descriptor)
  }
}
