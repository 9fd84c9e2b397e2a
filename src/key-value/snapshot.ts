/** The rows of a key-value machine as a stream of bytes. Little-endian; chunks end anywhere:
 *    0  version u8 = 1 or 2
 *    then each row, by rising key:
 *      key bytes u16, value bytes u32, version u64, key in UTF-8, value
 *    then, in version 2, each record of store.ts:
 *      u16 = 0xfffe, record bytes u32, a MessagePack array
 *    then u16 = 0xffff, count of rows u64: the end
 */
import { setImmediate as nextTurn } from 'node:timers/promises'

import { ClustorError } from '../base/errors.js'
import { readUint64, writeUint64 } from '../base/integers.js'
import { isPosition } from '../base/values.js'
import { drop, hold, lendJoined, partOf } from '../os/lent-bytes.js'
import { packArray, unpackArray } from './codec.js'
import { rowHeadBytes } from './rows.js'
import type { Rows } from './rows.js'

const rowsVersion = 1
const recordsVersion = 2
const recordMark = 0xfffe
const recordHeadBytes = 6
const endMark = 0xffff
const endBytes = 10

/** Rows as chunks. The event loop turns between two of them.
 *  @param rows a copy, which is cleared at the end.
 *  @param records what else the store holds; null for the layout that every release reads. */
export async function* writeSnapshot(
  rows: Rows,
  signal: AbortSignal,
  records: Iterable<readonly unknown[]> | null = null,
): AsyncGenerator<Uint8Array, void> {
  const { count } = rows
  let head: Uint8Array | null = Uint8Array.of(records === null ? rowsVersion : recordsVersion)
  try {
    for (let next: string | null = ''; next !== null; head = null) {
      if (signal.aborted) throw unwanted(signal)
      const page = rows.encode(next)
      next = page.next
      yield head === null ? page.bytes : Buffer.concat([head, page.bytes])
      await nextTurn()
    }
  } finally {
    rows.clear()
  }
  for (const record of records ?? []) {
    if (signal.aborted) throw unwanted(signal)
    yield encodeRecord(record)
    await nextTurn()
  }
  yield encodeEnd(count)
}

/** Takes a record of a snapshot. @returns false for one that it cannot read. */
type AddRecord = (record: readonly unknown[]) => boolean

/** Adds the rows of a snapshot.
 *  @throws ERR_FORMAT_NEWER for another version; ERR_PROTOCOL for a stream that writeSnapshot does not make. */
export async function readSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  rows: Rows,
  addRecord: AddRecord,
): Promise<void> {
  const reader = new SnapshotReader(rows, addRecord)
  for await (const chunk of chunks) reader.add(chunk)
  reader.end()
}

function encodeRecord(record: readonly unknown[]): Uint8Array {
  const body = packArray(record)
  const head = Buffer.alloc(recordHeadBytes)
  head.writeUInt16LE(recordMark, 0)
  head.writeUInt32LE(body.length, 2)
  return Buffer.concat([head, body])
}

function encodeEnd(count: number): Uint8Array {
  const bytes = Buffer.alloc(endBytes)
  bytes.writeUInt16LE(endMark, 0)
  writeUint64(bytes, 2, count)
  return bytes
}

class SnapshotReader {
  readonly #rows: Rows
  readonly #addRecord: AddRecord
  /** What was read and not understood yet: less than a row. */
  #rest: Buffer = Buffer.alloc(0)
  #hasVersion = false
  #hasEnded = false

  constructor(rows: Rows, addRecord: AddRecord) {
    this.#addRecord = addRecord
    this.#rows = rows
  }

  add(chunk: Uint8Array): void {
    const bytes = lendJoined([this.#rest, chunk])
    let offset = this.#hasVersion || bytes.length === 0 ? 0 : this.#readVersion(bytes)
    for (let taken = 1; taken > 0; offset += taken) taken = this.#readItem(bytes.subarray(offset))
    drop(this.#rest)
    this.#rest = partOf(bytes, offset, bytes.length)
    hold(this.#rest)
  }

  end(): void {
    drop(this.#rest)
    if (!this.#hasEnded) throw malformed('it ends early')
    if (this.#rest.length > 0) throw malformed('bytes follow its end')
  }

  #readVersion(bytes: Buffer): number {
    if (bytes[0] !== rowsVersion && bytes[0] !== recordsVersion) {
      const message = `a key-value snapshot of version ${bytes[0] ?? 0}; update clustor`
      throw new ClustorError('ERR_FORMAT_NEWER', message)
    }
    this.#hasVersion = true
    return 1
  }

  /** @returns the bytes of the row or the end that the bytes begin with; 0 when they do not hold all of it. */
  #readItem(bytes: Buffer): number {
    if (bytes.length < 2) return 0
    if (this.#hasEnded) throw malformed('bytes follow its end')
    const keyBytes = bytes.readUInt16LE(0)
    if (keyBytes === endMark) return this.#readEnd(bytes)
    if (keyBytes === recordMark) return this.#readRecord(bytes)
    if (bytes.length < rowHeadBytes) return 0
    const valueAt = rowHeadBytes + keyBytes
    const end = valueAt + bytes.readUInt32LE(2)
    if (bytes.length < end) return 0
    const key = bytes.toString('utf8', rowHeadBytes, valueAt)
    const version = readUint64(bytes, 6)
    if (!isPosition(version)) throw malformed('it holds a row with an invalid version')
    this.#rows.set(key, bytes.subarray(valueAt, end), version)
    return end
  }

  #readRecord(bytes: Buffer): number {
    if (bytes.length < recordHeadBytes) return 0
    const end = recordHeadBytes + bytes.readUInt32LE(2)
    if (bytes.length < end) return 0
    const record = unpackArray(bytes.subarray(recordHeadBytes, end))
    if (!this.#addRecord(record)) throw malformed('it holds an invalid record')
    return end
  }

  #readEnd(bytes: Buffer): number {
    if (bytes.length < endBytes) return 0
    const count = readUint64(bytes, 2)
    if (count !== this.#rows.count) {
      throw malformed(`it holds ${this.#rows.count} rows instead of ${count}`)
    }
    this.#hasEnded = true
    return endBytes
  }
}

const unwanted = (signal: AbortSignal): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the snapshot was aborted', { cause: signal.reason })

const malformed = (what: string): ClustorError =>
  new ClustorError('ERR_PROTOCOL', `no key-value snapshot: ${what}; take it again`)
