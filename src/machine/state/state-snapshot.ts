/** The snapshot of a typed machine: a format byte, then lists of tokens, each after its byte count as u32, little-endian. Together
 *  the tokens are one `Contents`. After the byte `diskFormat` comes a database file instead. */
import { setImmediate as nextTurn } from 'node:timers/promises'

import { Packr, RESET_BUFFER_MODE } from 'msgpackr'

import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError } from '../../base/errors.js'
import type { ObjectNumbers } from '../codec/object-numbers.js'
import { unpackTokens } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { ValueReader } from '../codec/value-reader.js'
import { UnsupportedValue, ValueWriter } from '../codec/value-writer.js'
import type { MetadataContents } from '../metadata/machine-metadata.js'

/** Everything that a typed machine replicates. */
export type Contents = MetadataContents & { readonly state: unknown }

const format = 1
export const diskFormat = 2
/** A list takes a few milliseconds to encode or decode. */
const listBytes = 256 * 1024
const countBytes = 4
const slabBytesMax = 512 * 1024 * 1024
const packr = new Packr({ useRecords: false })

/** Encodes all contents into memory, yielding to the event loop between lists. They must not change meanwhile.
 *  @throws (by rejection) ERR_INVALID_RETURN_VALUE when the state cannot be encoded; the reason of the signal. */
export async function encodeContents(
  contents: Contents,
  numbers: ObjectNumbers,
  signal: AbortSignal | undefined,
): Promise<Uint8Array[]> {
  const writer = new ValueWriter(contents, { name: 'machine', numbers, depthMax: Infinity })
  const chunks: Uint8Array[] = [Uint8Array.of(format)]
  let slab = Buffer.alloc(0)
  let totalBytes = 0
  for (;;) {
    const tokens: Token[] = []
    const isComplete = writeList(writer, tokens)
    // V8 collects the whole heap each time that buffers have grown by 64 MiB. So the encoder reuses its buffer, and the lists go
    // into a few slabs of doubling size, which take memory only as they are filled.
    const list = packr.pack(tokens, RESET_BUFFER_MODE)
    const chunkBytes = countBytes + list.length
    totalBytes += chunkBytes
    if (slab.length < chunkBytes) {
      slab = Buffer.allocUnsafe(Math.max(chunkBytes, Math.min(totalBytes, slabBytesMax)))
    }
    const chunk = slab.subarray(0, chunkBytes)
    slab = slab.subarray(chunkBytes)
    chunk.writeUInt32LE(list.length)
    chunk.set(list, countBytes)
    chunks.push(chunk)
    if (isComplete) return chunks
    await nextTurn()
    signal?.throwIfAborted()
  }
}

/** @throws (by rejection) ERR_FORMAT_NEWER; a TypeError for bytes that are no snapshot of a typed machine. */
export async function decodeContents(
  found: number,
  chunks: AsyncIterable<Uint8Array>,
): Promise<Contents> {
  assertFormat(found)
  const reader = new ValueReader(Infinity)
  const queue = new ByteQueue()
  let wanted: 'count' | number = 'count'
  for await (const chunk of chunks) {
    queue.add(chunk)
    for (;;) {
      const bytes = queue.take(wanted === 'count' ? countBytes : wanted)
      if (bytes === null) break
      if (typeof wanted === 'number') {
        reader.read(unpackTokens(bytes))
        await nextTurn()
      }
      wanted = wanted === 'count' ? bytes.readUInt32LE() : 'count'
    }
  }
  return reader.finish() as Contents
}

/** Separates the first byte of a snapshot, which is null if there is none. */
export async function splitFormat(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ format: number | null; rest: AsyncIterable<Uint8Array> }> {
  const iterator = chunks[Symbol.asyncIterator]()
  let next = await iterator.next()
  while (next.done !== true && next.value.length === 0) next = await iterator.next()
  const first = next.done === true ? new Uint8Array(0) : next.value
  async function* rest(): AsyncGenerator<Uint8Array, void> {
    yield first.subarray(1)
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { format: first[0] ?? null, rest: rest() }
}

/** Puts the format byte before a database file. */
export const withDiskFormat = (file: PinnedState): PinnedState => ({
  ...file,
  read: async (offset, byteCount) =>
    offset > 0
      ? file.read(offset - 1, byteCount)
      : Buffer.concat([Uint8Array.of(diskFormat), await file.read(0, byteCount - 1)]),
})

function writeList(writer: ValueWriter, tokens: Token[]): boolean {
  try {
    return writer.write(tokens, listBytes)
  } catch (cause) {
    if (!(cause instanceof UnsupportedValue)) throw cause
    const message = `no snapshot can be taken: ${cause.message.replace(/^machine\./, '')}`
    throw new ClustorError('ERR_INVALID_RETURN_VALUE', message, { fields: { method: 'snapshot' } })
  }
}

function assertFormat(found: number): void {
  if (found === format) return
  const message = `the snapshot has format ${found}: it is from a newer clustor, or not from a typed state machine`
  throw new ClustorError('ERR_FORMAT_NEWER', message)
}

/** Gives bytes out in other portions than they came in. */
class ByteQueue {
  #chunks: Buffer[] = []
  #length = 0

  add(chunk: Uint8Array): void {
    this.#chunks.push(Buffer.from(chunk))
    this.#length += chunk.length
  }

  /** Null while fewer bytes are there. */
  take(count: number): Buffer | null {
    if (this.#length < count) return null
    const [first] = this.#chunks
    const all = this.#chunks.length === 1 && first ? first : Buffer.concat(this.#chunks)
    this.#chunks = [all.subarray(count)]
    this.#length -= count
    return all.subarray(0, count)
  }
}
