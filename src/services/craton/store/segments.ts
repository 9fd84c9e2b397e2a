import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  mkdirSync,
  openSync,
  readSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import path from 'node:path'
import { AppendFile, writeAt } from './append-file.js'
import { allSyncs } from './disk-errors.js'
import { syncPath } from './durable.js'
import { ForOneTurn } from './for-one-turn.js'

/** Where a log ends. */
export interface LogEnd {
  /** Records. */
  readonly size: number
  /** The number that the current segment will have. */
  readonly segment: number
  readonly segmentBytes: number
}

/** The two lines of a record. */
export interface RawRecord {
  readonly position: number
  readonly head: string
  readonly stored: string
}

/** Records that stand behind each other in one segment. */
export interface LogPage {
  /** Of the first one. */
  readonly position: number
  readonly count: number
  readonly segment: number
  readonly start: number
  /** Null: up to the end of the segment, which is sealed. */
  readonly end: number | null
}

/** Bytes of an entry of `positions`: segment and offset, 4 bytes each, little-endian. */
const placeBytes = 8
export const positionsName = 'positions'
export const positionsBytes = (size: number): number => size * placeBytes
const readBytesMax = 4 * 1024 * 1024

export const currentName = 'current.segment'
export const segmentName = (segment: number): string =>
  `${String(segment).padStart(8, '0')}.segment`
export const isSealedName = (name: string): boolean => /^\d{8}\.segment$/.test(name)

/** Where a record begins, as `positions` has it. */
export function placeOf(segment: number, offset: number): Buffer {
  const place = Buffer.allocUnsafe(placeBytes)
  place.writeUInt32LE(segment)
  place.writeUInt32LE(offset, 4)
  return place
}

/** The records of a log as text in files, and where each of them begins. Segments are sealed by entries of the replicated log,
 *  so every node has the same ones. */
export class Segments {
  readonly #directory: string
  readonly #places: AppendFile
  #current: AppendFile
  #segment: number
  #size: number
  /** Sealed, the oldest first, but not on the disk yet: it may be full. */
  readonly #full: AppendFile[] = []
  /** Sealed since the last sync. */
  readonly #sealed: AppendFile[] = []
  #hasBegun = false
  /** The sealed segment that was read last. */
  readonly #opened = new ForOneTurn<{ readonly segment: number; readonly descriptor: number }>(
    ({ descriptor }) => closeSync(descriptor),
  )

  /** An empty log leaves the files as they are until `begin`: a snapshot may still need them. */
  constructor(directory: string, end: LogEnd) {
    mkdirSync(directory, { recursive: true })
    this.#directory = directory
    this.#segment = end.segment
    this.#size = end.size
    if (end.size > 0) takeBack(directory, end.segment)
    this.#current = new AppendFile(path.join(directory, currentName), end.segmentBytes)
    this.#places = new AppendFile(path.join(directory, positionsName), positionsBytes(end.size))
    this.#hasBegun = end.size > 0
    try {
      this.write()
    } catch (error) {
      this.close()
      throw error
    }
  }

  get hasBegun(): boolean {
    return this.#hasBegun
  }

  /** Discards the files that an empty log has found. */
  begin(): void {
    takeBack(this.#directory, this.#segment)
    this.#hasBegun = true
  }

  get end(): LogEnd {
    return { size: this.#size, segment: this.#segment, segmentBytes: this.#current.bytes }
  }

  append(head: string, stored: string): void {
    this.#places.append(placeOf(this.#segment, this.#current.bytes))
    this.#current.appendText(`${head}\n${stored}\n`, 'utf8')
    this.#size += 1
  }

  /** Ends the segment of this number; one that has ended already stays as it is. The disk hears of it by `write`. */
  seal(segment: number): void {
    if (segment !== this.#segment || this.#current.bytes === 0) return
    this.#full.push(this.#current)
    this.#segment += 1
    this.#current = new AppendFile(path.join(this.#directory, currentName), 0)
  }

  /** The position of the record that has a byte of a segment, by halving. */
  positionAt(segment: number, offset: number): number {
    let [low, high] = [0, this.#size]
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      const place = this.pageAt(middle, 1)
      if ((place.segment - segment || place.start - offset) > 0) high = middle
      else low = middle
    }
    return low
  }

  /** Where records stand: `wanted` of them, or as many as one segment and some megabytes have.
   *  @param wanted at least one, and no more than there are. */
  pageAt(position: number, wanted: number, bytesMax = readBytesMax): LogPage {
    const places = this.#places.readEntries(position * placeBytes, (wanted + 1) * placeBytes)
    const segment = places.readUInt32LE(0)
    const start = places.readUInt32LE(4)
    let count = 0
    let end: number | null = null
    while (count < wanted) {
      count += 1
      const next = count * placeBytes
      const isSame = next < places.length && places.readUInt32LE(next) === segment
      end = isSame ? places.readUInt32LE(next + 4) : null
      if (end === null || end - start > bytesMax) break
    }
    if (end === null && segment === this.#segment) end = this.#current.bytes
    return { position, count, segment, start, end }
  }

  /** Brings everything to its file. Where a full disk ends it, the next call goes on. */
  write(): void {
    if (!this.#hasBegun) return
    for (let [full] = this.#full; full !== undefined; [full] = this.#full) {
      full.write()
      const name = segmentName(this.#segment - this.#full.length)
      renameSync(path.join(this.#directory, currentName), path.join(this.#directory, name))
      this.#full.shift()
      this.#sealed.push(full)
    }
    this.#current.write()
    this.#places.write()
  }

  /** Makes everything durable that was written before the call. */
  async sync(): Promise<void> {
    const sealed = [...this.#sealed]
    await allSyncs([this.#current, this.#places, ...sealed].map((file) => file.sync()))
    if (sealed.length === 0) return
    for (const file of this.#sealed.splice(0, sealed.length)) file.close()
    const directory = await open(this.#directory)
    await directory.sync().finally(() => directory.close())
  }

  close(): void {
    this.#opened.clear()
    for (const file of [this.#current, this.#places, ...this.#full, ...this.#sealed]) file.close()
  }

  sealedBytes(segment: number): number {
    return (
      this.#growing(segment)?.bytes ??
      statSync(path.join(this.#directory, segmentName(segment))).size
    )
  }

  /** Unverified bytes; none if the file is lost or unreadable. @param end null: up to the end of the segment. */
  readBytes(segment: number, start: number, end: number | null): Buffer {
    const growing = this.#growing(segment)
    try {
      if (growing !== undefined) return growing.read(start, (end ?? growing.bytes) - start)
      return readRange(this.#open(segment), start, end)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ENOENT' || code === 'EIO') return Buffer.alloc(0)
      throw error
    }
  }

  /** Replaces damaged records and their entries in `positions`, durably. A lost file is made again. */
  overwrite(segment: number, start: number, records: readonly RawRecord[]): void {
    this.#opened.clear()
    const text = Buffer.from(records.map(({ head, stored }) => `${head}\n${stored}\n`).join(''))
    const growing = this.#growing(segment)
    if (growing !== undefined) growing.overwrite(start, text)
    else writeRange(path.join(this.#directory, segmentName(segment)), start, text)
    this.correctPlaces(segment, start, records)
  }

  /** Repairs the entries in `positions` of verified records, durably. @param start the offset of the first record. */
  correctPlaces(segment: number, start: number, records: readonly RawRecord[]): void {
    const parts: Buffer[] = []
    let offset = start
    for (const { head, stored } of records) {
      parts.push(placeOf(segment, offset))
      offset += Buffer.byteLength(head) + Buffer.byteLength(stored) + 2
    }
    const places = Buffer.concat(parts)
    const from = positionsBytes(records[0]?.position ?? 0)
    if (!this.#places.read(from, places.length).equals(places)) this.#places.overwrite(from, places)
  }

  /** Cuts a sealed segment to the size of its records. */
  trim(segment: number, bytes: number): void {
    if (this.#growing(segment) === undefined && this.sealedBytes(segment) > bytes)
      truncateSync(path.join(this.#directory, segmentName(segment)), bytes)
  }

  #open(segment: number): number {
    const known = this.#opened.value
    if (known?.segment === segment) return known.descriptor
    const descriptor = openSync(path.join(this.#directory, segmentName(segment)), 'r')
    return this.#opened.set({ segment, descriptor }).descriptor
  }

  /** A segment that has no file of its number yet. */
  #growing(segment: number): AppendFile | undefined {
    if (segment === this.#segment) return this.#current
    return this.#full[segment - this.#segment + this.#full.length]
  }
}

/** How many of the synced bytes the current segment still has. @param end what was synced. */
export function remainingBytes(directory: string, end: LogEnd): number {
  mkdirSync(directory, { recursive: true })
  if (end.size > 0) takeBack(directory, end.segment)
  const found = statSync(path.join(directory, currentName), { throwIfNoEntry: false })
  return Math.min(found?.size ?? 0, end.segmentBytes)
}

/** Fills the current segment with zeros up to its synced size, so that its lost records count as damaged ones. */
export function refillCurrent(directory: string, end: LogEnd): void {
  const file = path.join(directory, currentName)
  closeSync(openSync(file, 'a'))
  truncateSync(file, end.segmentBytes)
}

/** A segment that was sealed after the state was last synced is the current one again: replay seals it anew. */
export function takeBack(directory: string, segment: number): void {
  const sealed = path.join(directory, segmentName(segment))
  if (existsSync(sealed)) renameSync(sealed, path.join(directory, currentName))
  const later = readdirSync(directory).filter(
    (name) => isSealedName(name) && name > segmentName(segment),
  )
  for (const name of later) rmSync(path.join(directory, name))
}

/** The first records in bytes that begin with the one at `from`. They are not verified. */
export function toRecords(from: number, bytes: Buffer, countMax: number): RawRecord[] {
  const lines = bytes.toString().split('\n', 2 * countMax + 1)
  const records: RawRecord[] = []
  for (let line = 0; line + 2 < lines.length; line += 2) {
    records.push({
      position: from + line / 2,
      head: lines[line] ?? '',
      stored: lines[line + 1] ?? '',
    })
  }
  return records
}

function writeRange(file: string, start: number, data: Buffer): void {
  const descriptor = openSync(file, constants.O_WRONLY | constants.O_CREAT)
  try {
    writeAt(descriptor, data, start)
    fdatasyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
  syncPath(path.dirname(file))
}

function readRange(descriptor: number, start: number, end: number | null): Buffer {
  const chunks: Buffer[] = []
  let offset = start
  while (end === null || offset < end) {
    const chunk = Buffer.allocUnsafe(Math.min((end ?? Infinity) - offset, readBytesMax))
    const bytes = readSync(descriptor, chunk, 0, chunk.length, offset)
    if (bytes === 0) break
    chunks.push(bytes === chunk.length ? chunk : chunk.subarray(0, bytes))
    offset += bytes
  }
  return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
}
