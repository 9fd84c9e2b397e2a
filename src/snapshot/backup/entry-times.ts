/** The times of the entries in a log object. They are the comment of its gzip header (RFC 1952), which decompression skips:
 *  docs/reference/backups.md, "Layout and retention". Pure. */
import { createHash } from 'node:crypto'

export interface EntryTimes {
  /** Earlier entries have no time. */
  readonly firstIndex: number
  /** Each dates the entries after the previous mark, in ms since 1970. */
  readonly marks: readonly { readonly lastIndex: number; readonly timeMs: number }[]
  /** The uploader got the entries up to here from another leader, which may have acknowledged them long before their marks. */
  readonly receivedIndex?: number | undefined
}

export const noTimes: EntryTimes = { firstIndex: Infinity, marks: [] }

const header = { bytes: 10, flagsAt: 3, commentFlag: 0x10 }

const checksumOf = (text: string): string =>
  createHash('sha256').update(text).digest('hex').slice(0, 8)

const withChecksum = (text: string): string => `${text};${checksumOf(text)}`

/** @param gzipped without optional header fields, as zlib writes it. */
export function withEntryTimes(gzipped: Buffer, times: EntryTimes): Buffer {
  const { firstIndex, marks, receivedIndex = 0 } = times
  if ((marks.at(-1)?.lastIndex ?? 0) < firstIndex) return gzipped
  const differences = marks.flatMap(({ lastIndex, timeMs }, at) => [
    lastIndex - (marks[at - 1]?.lastIndex ?? 0),
    timeMs - (marks[at - 1]?.timeMs ?? 0),
  ])
  const fields = [[firstIndex, ...differences].join()]
  if (receivedIndex >= firstIndex) fields.push(String(receivedIndex))
  const comment = Buffer.from(`${fields.map(withChecksum).join(';')}\0`)
  const bytes = Buffer.concat([
    gzipped.subarray(0, header.bytes),
    comment,
    gzipped.subarray(header.bytes),
  ])
  bytes[header.flagsAt] = header.commentFlag
  return bytes
}

/** @throws if the comment does not match its checksum; that of gzip does not cover it. */
export function readEntryTimes(gzipped: Buffer): EntryTimes {
  if (gzipped[header.flagsAt] !== header.commentFlag) return noTimes
  const comment = gzipped.toString('latin1', header.bytes, gzipped.indexOf(0, header.bytes))
  const [text = '', checksum, received, receivedChecksum] = comment.split(';')
  if (
    checksum !== checksumOf(text) ||
    (received !== undefined && receivedChecksum !== checksumOf(received))
  )
    throw new Error('the times of its entries are corrupt')
  const [firstIndex = Infinity, ...differences] = text.split(',').map(Number)
  const marks: EntryTimes['marks'][number][] = []
  for (let at = 0, lastIndex = 0, timeMs = 0; at < differences.length; at += 2) {
    lastIndex += differences[at] ?? 0
    timeMs += differences[at + 1] ?? 0
    marks.push({ lastIndex, timeMs })
  }
  return { firstIndex, marks, ...(received !== undefined && { receivedIndex: Number(received) }) }
}
