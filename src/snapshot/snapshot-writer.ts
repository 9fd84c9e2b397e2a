import { randomBytes } from 'node:crypto'
import { join } from 'node:path'

import { drop, holdDuring, lendHeld, partOf } from '../os/lent-bytes.js'
import { ChunkCipher, digestOf } from './chunk-cipher.js'
import type { Files } from './files.js'
import { sealManifest, toHex } from './manifest.js'
import type { ManifestBody, ManifestChunk, SnapshotManifest } from './manifest.js'
import { chunkKey, snapshotKeys } from './snapshot-keys.js'
import type { KeyRing } from '../wal/key-ring.js'
import { chunkFile, manifestFile, markers } from './stored-snapshot.js'
import type { SnapshotOwner } from './stored-snapshot.js'

/** Bytes of every chunk but the last one of each part. */
export const chunkBytes = 1024 * 1024
/** Most parts are smaller than this. A whole chunk for each would make V8 run full garbage collections. */
const smallPartBytes = 32 * 1024
/** Chunks that are written and synced at the same time: beside a busy log each sync takes a while. */
const writesMax = 8
const saltBytes = 16
const versions = { version_id: 1, emit_version: 1 }

type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** What a snapshot is made of. */
export interface SnapshotSource {
  readonly index: number
  readonly term: number
  /** What the replica knows beside its log, and what the state machine gives. */
  readonly replicaState: Bytes
  /** Null if the machine has made its own files durable instead. */
  readonly machineState: Bytes | null
}

/** Writes a snapshot into a directory of its own, its manifest last: a directory with a manifest is whole. */
export async function writeSnapshot(
  directory: string,
  source: SnapshotSource,
  context: {
    readonly files: Files
    readonly keys: KeyRing | undefined
    readonly owner: SnapshotOwner
    readonly nowMs: number
    readonly signal?: AbortSignal | undefined
  },
): Promise<SnapshotManifest> {
  const { files, owner } = context
  const { signing, activeDek } = await snapshotKeys(context.keys)
  const salt = randomBytes(saltBytes)
  const key = activeDek === 0 ? null : await chunkKey(context.keys, { dekEpoch: activeDek, salt })
  await files.makeDirectory(directory)
  const id = timeOrderedId(context.nowMs)
  const writer = new ChunkWriter(directory, files, new ChunkCipher(key), id)
  await writer.write(source.replicaState, context.signal)
  const replicaChunks = writer.chunks.length
  await writer.write(source.machineState ?? [], context.signal)
  const body: ManifestBody = {
    ...versions,
    manifest_id: id,
    producer_version: 'clustor',
    base_index: source.index,
    base_term: source.term,
    snapshot_kind: 'Full',
    delta_parent_manifest_id: null,
    delta_chain_length: 0,
    chunks: writer.chunks,
    logical_markers: [
      `${markers.cluster}=${owner.cluster}`,
      `${markers.partition}=${owner.partition}`,
      `${markers.replicaChunks}=${replicaChunks}`,
      ...(source.machineState === null ? [`${markers.machineState}=external`] : []),
    ],
    encryption: { dek_epoch: activeDek, iv_salt: toHex(salt) },
    ap_pane_digest: null,
    dedup_shards: [],
    commit_epoch_vector: [],
  }
  const manifest = sealManifest(body, signing)
  await files.settle(directory)
  await files.write(join(directory, manifestFile), Buffer.from(`${JSON.stringify(manifest)}\n`))
  await files.settle(directory)
  return manifest
}

/** Cuts a stream of bytes into files. */
class ChunkWriter {
  readonly chunks: ManifestChunk[] = []
  readonly #directory: string
  readonly #files: Files
  readonly #cipher: ChunkCipher
  readonly #id: string
  #offset = 0

  constructor(directory: string, files: Files, cipher: ChunkCipher, id: string) {
    this.#directory = directory
    this.#files = files
    this.#cipher = cipher
    this.#id = id
  }

  /** Adds a part, which begins a chunk of its own. */
  async write(part: Bytes, signal: AbortSignal | undefined): Promise<void> {
    const writes: Promise<void>[] = []
    try {
      for await (const chunk of inChunks(part)) {
        signal?.throwIfAborted()
        const write = this.#add(chunk)
        // It is awaited in its turn; a failure before that must not end the process as an unhandled one.
        write.catch(() => undefined)
        writes.push(write)
        if (writes.length >= writesMax) await writes.shift()
      }
    } finally {
      // Nothing may be written any more when the caller goes on, whatever has failed.
      const ended = await Promise.allSettled(writes)
      const failed = ended.find((write) => write.status === 'rejected')
      if (failed !== undefined) throw failed.reason
    }
  }

  #add(plain: Uint8Array): Promise<void> {
    const position = this.chunks.length
    const sealed = this.#cipher.seal(position, plain)
    this.chunks.push({
      chunk_id: `${this.#id}-${String(position).padStart(4, '0')}`,
      offset: this.#offset,
      len: plain.length,
      digest: digestOf(plain),
    })
    this.#offset += plain.length
    const path = join(this.#directory, chunkFile(position))
    return holdDuring(sealed, () => this.#files.write(path, sealed))
  }
}

/** The same bytes in lent pieces of chunkBytes. What a piece holds is copied: a source may use its memory again. */
export async function* inChunks(source: Bytes): AsyncGenerator<Uint8Array, void, undefined> {
  let chunk = lendHeld(smallPartBytes)
  let filled = 0
  for await (const bytes of source) {
    if (chunk.length < chunkBytes && filled + bytes.length > chunk.length) {
      const start = chunk.subarray(0, filled)
      chunk = lendHeld(chunkBytes)
      chunk.set(start)
      drop(start)
    }
    for (let taken = 0; taken < bytes.length;) {
      const count = Math.min(chunkBytes - filled, bytes.length - taken)
      chunk.set(bytes.subarray(taken, taken + count), filled)
      taken += count
      filled += count
      if (filled < chunkBytes) continue
      drop(chunk)
      yield chunk
      chunk = lendHeld(chunkBytes)
      filled = 0
    }
  }
  drop(chunk)
  if (filled > 0) yield partOf(chunk, 0, filled)
}

/** UUID version 7 (RFC 9562): ids sort by the time at which they were made. */
export function timeOrderedId(nowMs: number): string {
  const bytes = randomBytes(16)
  bytes.writeUIntBE(nowMs, 0, 6)
  bytes[6] = 0x70 | ((bytes[6] ?? 0) & 0x0f)
  bytes[8] = 0x80 | ((bytes[8] ?? 0) & 0x3f)
  const hex = bytes.toString('hex')
  return [
    hex.slice(0, 8),
    hex.slice(8, 12),
    hex.slice(12, 16),
    hex.slice(16, 20),
    hex.slice(20),
  ].join('-')
}
