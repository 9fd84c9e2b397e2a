import path from 'node:path'
import { storedHashOf, textHash } from '../core/record.js'
import type { State } from '../core/state.js'
import { leafHashText } from '../core/tree.js'
import type { Damage } from './damage.js'
import { allSyncs } from './disk-errors.js'
import { recoverLeaf } from './recover-leaf.js'
import type { LogEnd, RawRecord } from './segments.js'
import { Segments } from './segments.js'
import { hashBytes, TreeFiles, treeDirectory } from './tree-files.js'

/** How much of the log is read and decrypted in one turn of the event loop, which Raft shares. */
export const sliceBytes = 256 * 1024

export interface ReadLimits {
  readonly bytesMax?: number | undefined
  /** With `head` the second lines are not verified, and must not be used. */
  readonly part?: 'record' | 'head'
}

/** The segments of a log and their tree. No record leaves here unless it matches its leaf. */
export class LogFiles {
  readonly segments: Segments
  readonly tree: TreeFiles
  readonly #damage: Damage

  /** @throws log_damaged when records are missing. */
  constructor(directory: string, end: LogEnd, state: State, damage: Damage) {
    this.#damage = damage
    const segments = (this.segments = new Segments(directory, end))
    try {
      this.tree = new TreeFiles(path.join(directory, treeDirectory), end.size, (position, leaf) =>
        recoverLeaf({ segments, state }, position, leaf),
      )
    } catch (error) {
      segments.close()
      throw error
    }
  }

  /** Records from a position on: at most `count`, and at least one if the log has one. They end before a damaged one.
   *  @throws log_damaged if that is the first. */
  read(from: number, count: number, limits: ReadLimits = {}): RawRecord[] {
    if (count <= 0 || from >= this.tree.size) return []
    const records = this.readIntact(from, count, limits)
    if (records.length === 0) throw this.damaged(from)
    return records
  }

  /** Like `read`, but gives nothing for a damaged record. @param from a position of the log. */
  readIntact(from: number, count: number, { bytesMax, part }: ReadLimits = {}): RawRecord[] {
    const page = this.segments.pageAt(from, Math.min(count, this.tree.size - from), bytesMax)
    const bytes = this.segments.readBytes(page.segment, page.start, page.end)
    return this.verified(from, bytes, page.count, part)
  }

  /** The records in some bytes, up to the first that is not the one in the tree. @param from the position of the first. */
  verified(
    from: number,
    bytes: Buffer,
    countMax: number,
    part: ReadLimits['part'] = 'record',
  ): RawRecord[] {
    const leaves = this.tree.readUnverified(0, from, countMax)
    const records: RawRecord[] = []
    for (let start = 0; records.length < countMax;) {
      const headEnd = bytes.indexOf(newline, start)
      const end = headEnd < 0 ? -1 : bytes.indexOf(newline, headEnd + 1)
      if (end < 0) break
      const head = bytes.toString('utf8', start, headEnd)
      const leafStart = records.length * hashBytes
      if (leafHashText(head) !== leaves.toString('base64', leafStart, leafStart + hashBytes)) break
      const stored = bytes.subarray(headEnd + 1, end)
      if (part === 'record' && storedHashOf(head) !== textHash(stored)) break
      records.push({ position: from + records.length, head, stored: stored.toString() })
      start = end + 1
    }
    return records
  }

  /** Bytes of a segment from one offset to another, in pieces. @throws log_damaged at the first damaged record among them. */
  *readSegment(segment: number, from: number, to: number): Generator<Buffer> {
    let position = this.segments.positionAt(segment, from)
    for (let offset = from; offset < to;) {
      const records = this.read(position, recordsInPiece, { bytesMax: sliceBytes })
      const bytes = toBytes(records)
      const place = this.segments.pageAt(position, 1)
      const isHere = place.segment === segment && place.start <= offset
      if (!isHere || place.start + bytes.length <= offset) throw this.damaged(position)
      yield bytes.subarray(offset - place.start, to - place.start)
      offset = place.start + bytes.length
      position += records.length
    }
  }

  /** Reports a record. @returns the error for its reader. */
  damaged(position: number): Error {
    return this.#damage.add(position, this.segments.pageAt(position, 1).segment)
  }

  write(): void {
    this.segments.write()
    this.tree.write()
  }

  async sync(): Promise<void> {
    await allSyncs([this.segments.sync(), this.tree.sync()])
  }

  close(): void {
    this.segments.close()
    this.tree.close()
  }
}

const recordsInPiece = 1000
const newline = 0x0a

/** Records as a segment has them. */
export const toBytes = (records: readonly RawRecord[]): Buffer =>
  Buffer.from(records.map(({ head, stored }) => `${head}\n${stored}\n`).join(''))
