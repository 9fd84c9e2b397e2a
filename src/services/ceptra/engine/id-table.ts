// A record is `source FF id FE index fingerprint`; the key of a request has `FD key` before the FE. A UTF-16 unit below 128 takes one byte and any
// other three, the index seven, the fingerprint four; none of those bytes is above 0x83, so the three marks stand for themselves.
const requestMark = 0xfd
const endMark = 0xfe
const idMark = 0xff
const indexBytes = 7
const valueBytes = indexBytes + 4

/** Where a key came first, and the fingerprint of its payload. */
export interface Sighting {
  readonly index: number
  readonly fingerprint: number
}

/** It differs from process to process, so that nobody can prepare ids that share a slot. No answer and no saved byte depends on it. */
const seed = Math.floor(Math.random() * 2 ** 31)

/** What an event or a request is known by, as bytes. One object is written anew for each event. */
export class IdKey {
  bytes = new Uint8Array(256)
  length = 0
  hash = 0

  ofEvent(source: string, id: string): this {
    return this.#write(source, idMark, id)
  }

  ofRequest(key: string): this {
    return this.#write('', requestMark, key)
  }

  #write(head: string, mark: number, tail: string): this {
    const bytesMax = 3 * (head.length + tail.length) + 2
    if (bytesMax > this.bytes.length) this.bytes = new Uint8Array(bytesMax)
    const { bytes } = this
    const middle = writeText(bytes, 0, head)
    bytes[middle] = mark
    const end = writeText(bytes, middle + 1, tail)
    bytes[end] = endMark
    this.length = end + 1
    this.hash = hashOf(bytes, 0, this.length)
    return this
  }
}

/** Keys with the index at which they came. They are compared in full, and lie in two arrays that the garbage collector need not
 *  look into: the records in the order of the log, and a hash table with open addressing that points at them. */
export class IdTable {
  #records: Uint8Array
  #usedBytes = 0
  /** Pairs of a hash and the offset of its record plus one; at most half of them are taken. */
  #slots = new Int32Array(2 * 64)
  count = 0

  /** @param records what `records` of another table gave; this one owns them. */
  constructor(records: Uint8Array = new Uint8Array()) {
    this.#records = records
    while (this.#usedBytes < records.length) {
      const end = records.indexOf(endMark, this.#usedBytes) + 1
      if (end === 0) throw new Error('the ids of the snapshot end within a record')
      this.#enter(hashOf(records, this.#usedBytes, end), end)
    }
  }

  /** A view that later keys leave as it is. */
  get records(): Uint8Array {
    return this.#records.subarray(0, this.#usedBytes)
  }

  /** Its memory, about; the same number on every replica. */
  get bytes(): number {
    return this.#usedBytes + 24 * this.count
  }

  find(key: IdKey): Sighting | undefined {
    const slots = this.#slots
    const mask = slots.length - 2
    for (let slot = key.hash & mask; slots[slot + 1] !== 0; slot = (slot + 2) & mask) {
      if (slots[slot] !== key.hash) continue
      const offset = (slots[slot + 1] as number) - 1
      if (this.#holds(key, offset)) return this.#sightingAt(offset + key.length)
    }
    return undefined
  }

  /** Finds an id whatever its source is, by looking at all records. */
  findId(id: string): number | undefined {
    const { bytes, length } = new IdKey().ofEvent('', id)
    const { buffer, byteOffset } = this.#records
    const offset = Buffer.from(buffer, byteOffset, this.#usedBytes).indexOf(
      bytes.subarray(0, length),
    )
    return offset < 0 ? undefined : this.#sightingAt(offset + length).index
  }

  /** Adds a key that is not there. */
  add({ bytes, length, hash }: IdKey, { index, fingerprint }: Sighting): void {
    const start = this.#usedBytes
    const end = start + length
    if (end + valueBytes > this.#records.length) this.#growRecords(end + valueBytes)
    const records = this.#records
    for (let at = 0; at < length; at++) records[start + at] = bytes[at] as number
    writeNumber(records, end, index)
    writeNumber(records, end + indexBytes, fingerprint)
    this.#enter(hash, end)
  }

  #holds({ bytes, length }: IdKey, offset: number): boolean {
    for (let at = 0; at < length; at++) if (this.#records[offset + at] !== bytes[at]) return false
    return true
  }

  #sightingAt(offset: number): Sighting {
    const read = (from: number, to: number): number =>
      this.#records
        .subarray(offset + from, offset + to)
        .reduceRight((value, digit) => value * 128 + digit, 0)
    return { index: read(0, indexBytes), fingerprint: read(indexBytes, valueBytes) }
  }

  /** Takes in the record that stands behind the used bytes. */
  #enter(hash: number, keyEnd: number): void {
    if (4 * ++this.count > this.#slots.length) this.#growSlots()
    place(this.#slots, hash, this.#usedBytes + 1)
    this.#usedBytes = keyEnd + valueBytes
  }

  #growRecords(neededBytes: number): void {
    const records = new Uint8Array(Math.ceil(1.5 * neededBytes) + 1_024)
    records.set(this.records)
    this.#records = records
  }

  #growSlots(): void {
    const before = this.#slots
    this.#slots = new Int32Array(2 * before.length)
    for (let slot = 0; slot < before.length; slot += 2) {
      const pointer = before[slot + 1] as number
      if (pointer !== 0) place(this.#slots, before[slot] as number, pointer)
    }
  }
}

function place(slots: Int32Array, hash: number, pointer: number): void {
  const mask = slots.length - 2
  let slot = hash & mask
  while (slots[slot + 1] !== 0) slot = (slot + 2) & mask
  slots[slot] = hash
  slots[slot + 1] = pointer
}

/** Seven bits to a byte, the lowest first, into bytes that are zero. */
function writeNumber(bytes: Uint8Array, start: number, value: number): void {
  for (let at = start, rest = value; rest > 0; rest = Math.floor(rest / 128))
    bytes[at++] = rest & 127
}

/** @returns where the text ends. */
function writeText(bytes: Uint8Array, start: number, text: string): number {
  let end = start
  for (let position = 0; position < text.length; position++) {
    const unit = text.charCodeAt(position)
    if (unit > 127) {
      bytes[end++] = 128 | (unit >> 14)
      bytes[end++] = (unit >> 7) & 127
    }
    bytes[end++] = unit & 127
  }
  return end
}

function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = seed
  for (let at = start; at < end; at++) {
    hash = Math.imul(hash ^ (bytes[at] as number), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  return hash
}
