import { join } from 'node:path'

import { ClustorError } from '../base/errors.js'
import { asIndex, asTerm } from '../base/ids.js'
import type { LogIndex, Term } from '../base/ids.js'
import { drop, hold } from '../os/lent-bytes.js'
import type { Ownership } from '../os/lent-bytes.js'
import type { KeyRing } from '../wal/key-ring.js'
import { ChunkCipher } from './chunk-cipher.js'
import type { Files } from './files.js'
import { bytesOf, checkManifest, corrupt, markerOf, takenMsOf } from './manifest.js'
import type { SnapshotManifest } from './manifest.js'
import { chunkKey, snapshotKeys } from './snapshot-keys.js'

/** Whose snapshots a directory holds. */
export interface SnapshotOwner {
  readonly cluster: string
  readonly partition: string
}

/** Chunks that are read at the same time: beside a busy log each read waits for its turn. */
const readsMax = 8

export const manifestFile = 'manifest.json'
export const chunkFile = (position: number): string => `chunk-${String(position).padStart(6, '0')}`

/** Of a directory: names sort as indexes do. */
export const snapshotName = (index: number, term: number): string =>
  `${String(index).padStart(16, '0')}-${term}`

/** Markers that this project adds to a manifest. */
export const markers = {
  cluster: 'cluster',
  partition: 'partition',
  replicaChunks: 'replica-chunks',
  machineState: 'machine-state',
}

/** A whole snapshot on disk. Its first chunks are the replica's own state, the others the state machine's. */
export class StoredSnapshot {
  /** The path of the directory that holds the manifest and the chunk files. */
  readonly directory: string
  /** The parsed `manifest.json`, whose hash was checked when the snapshot was opened. */
  readonly manifest: SnapshotManifest
  readonly #files: Files
  readonly #cipher: ChunkCipher

  constructor(directory: string, manifest: SnapshotManifest, files: Files, cipher: ChunkCipher) {
    this.directory = directory
    this.manifest = manifest
    this.#files = files
    this.#cipher = cipher
  }

  /** The last entry that it covers. */
  get index(): LogIndex {
    return asIndex(this.manifest.base_index)
  }

  /** The term of the entry at `index`. */
  get term(): Term {
    return asTerm(this.manifest.base_term)
  }

  /** The directory name, `INDEX-TERM`, zero-padded so that names sort by index. */
  get name(): string {
    return snapshotName(this.index, this.hasMachineState ? this.term : 0)
  }

  /** False if the machine has the state in files of its own. Such a snapshot is of no use to anybody else. Its name has the term 0,
   *  so that a copy of the same entry can succeed it like any newer snapshot. */
  get hasMachineState(): boolean {
    return markerOf(this.manifest, markers.machineState) === undefined
  }

  /** The total size of the chunks, before encryption. */
  get bytes(): number {
    return bytesOf(this.manifest)
  }

  /** When the snapshot was taken, in ms since 1970. */
  get takenMs(): number {
    return takenMsOf(this.manifest)
  }

  /** What only the replica knows beside its log. @throws as `chunks`. */
  async replicaState(): Promise<Buffer> {
    const chunks: Uint8Array[] = []
    for await (const chunk of this.#chunks(0, this.#replicaChunkCount, 'keep')) chunks.push(chunk)
    return Buffer.concat(chunks)
  }

  /** What the state machine gave. @throws (while iterating) ERR_SNAPSHOT_CORRUPT; what the file system says. */
  machineState(): AsyncGenerator<Uint8Array, void, undefined> {
    return this.machineChunks('keep')
  }

  /** @internal As `machineState`. A borrowed chunk is valid until the next one is asked for. */
  machineChunks(ownership: Ownership): AsyncGenerator<Uint8Array, void, undefined> {
    return this.#chunks(this.#replicaChunkCount, this.manifest.chunks.length, ownership)
  }

  /** @internal As `machineChunks`, but deletes each chunk that it has read. */
  async *consumeMachineState(ownership: Ownership): AsyncGenerator<Uint8Array, void, undefined> {
    let position = this.#replicaChunkCount
    for await (const chunk of this.machineChunks(ownership)) {
      await this.#files.remove(join(this.directory, chunkFile(position++)))
      yield chunk
    }
  }

  /** Reads every byte. @param onRead hears of each chunk's bytes. @throws as `machineState`. */
  async verify(onRead?: (bytes: number) => void): Promise<void> {
    const unread = this.manifest.chunks.keys()
    const readOn = async (): Promise<void> => {
      for (const position of unread) {
        const plain = this.checkChunk(position, await this.#read(position, 'borrow'))
        onRead?.(plain.length)
      }
    }
    await Promise.all(Array.from({ length: readsMax }, readOn))
  }

  /** A chunk as it is stored, for a peer that pulls it: encrypted if the snapshot is. */
  storedChunk(position: number): Promise<Buffer> {
    return this.#read(position, 'keep')
  }

  /** The same for those who pass it on. @throws ERR_SNAPSHOT_CORRUPT when it has rotted. */
  async verifiedChunk(position: number): Promise<Buffer> {
    const stored = await this.storedChunk(position)
    this.checkChunk(position, stored)
    return stored
  }

  /** @internal As `verifiedChunk`, but the bytes may be lent. */
  async borrowChunk(position: number): Promise<Buffer> {
    const stored = await this.#read(position, 'borrow')
    this.checkChunk(position, stored)
    return stored
  }

  /** @throws ERR_SNAPSHOT_CORRUPT when these are not the bytes of this chunk. */
  checkChunk(position: number, stored: Uint8Array): Uint8Array {
    const expected = this.manifest.chunks[position]
    if (expected === undefined) throw this.#missing(position)
    return this.#cipher.open(position, stored, expected)
  }

  get #replicaChunkCount(): number {
    return Number(markerOf(this.manifest, markers.replicaChunks) ?? 0)
  }

  async #read(position: number, ownership: Ownership): Promise<Buffer> {
    const bytes = await this.#files.read(join(this.directory, chunkFile(position)), ownership)
    if (bytes === null) throw this.#missing(position)
    return bytes
  }

  async *#chunks(
    from: number,
    end: number,
    ownership: Ownership,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    for (let position = from; position < end; position++) {
      const plain = this.checkChunk(position, await this.#read(position, ownership))
      hold(plain)
      yield plain
      // Not after a failure, when a write may still refer to it.
      drop(plain)
    }
  }

  #missing(position: number): Error {
    const message = `chunk ${position} of the snapshot in ${this.directory} is missing`
    return corrupt(message, { path: this.directory, chunk: position })
  }
}

/** Checks a manifest and makes its chunks readable. What it says is believed only from here on.
 *  @throws ERR_SNAPSHOT_CORRUPT, ERR_SNAPSHOT_REFUSED (unsigned, signed by others, of another cluster or partition),
 *  ERR_KEY_UNKNOWN_EPOCH. */
export async function openSnapshot(
  directory: string,
  manifest: SnapshotManifest,
  context: {
    readonly files: Files
    readonly keys: KeyRing | undefined
    readonly owner: SnapshotOwner | null
  },
): Promise<StoredSnapshot> {
  const { files, keys, owner } = context
  const { trusted } = await snapshotKeys(keys)
  checkManifest(manifest, trusted)
  if (owner !== null) assertOwner(manifest, owner)
  return new StoredSnapshot(directory, manifest, files, await cipherOf(manifest, keys))
}

/** @throws ERR_KEY_UNKNOWN_EPOCH */
export async function cipherOf(
  manifest: SnapshotManifest,
  keys: KeyRing | undefined,
): Promise<ChunkCipher> {
  const { dek_epoch: dekEpoch, iv_salt: salt } = manifest.encryption
  const saltBytes = Buffer.from(salt.slice(2), 'hex')
  const key = dekEpoch === 0 ? null : await chunkKey(keys, { dekEpoch, salt: saltBytes })
  return new ChunkCipher(key)
}

/** Parses a manifest, unchecked. @throws ERR_SNAPSHOT_CORRUPT */
export function parseManifest(bytes: Uint8Array, path: string): SnapshotManifest {
  try {
    const found = JSON.parse(Buffer.from(bytes).toString()) as SnapshotManifest | null
    if (found !== null && Array.isArray(found.chunks) && Array.isArray(found.logical_markers)) {
      return found
    }
  } catch {
    // Said below: what JSON.parse says of broken bytes helps nobody.
  }
  throw corrupt(`${path} holds no manifest of a snapshot`, { path })
}

function assertOwner(manifest: SnapshotManifest, { cluster, partition }: SnapshotOwner): void {
  const found = [markers.cluster, markers.partition].map((name) => markerOf(manifest, name) ?? '')
  if (found[0] === cluster && found[1] === partition) return
  const [otherCluster, otherPartition] = found
  const message = `snapshot ${manifest.manifest_id} is of partition ${otherPartition} in cluster ${otherCluster}, not of ${partition} in ${cluster}`
  throw new ClustorError('ERR_SNAPSHOT_REFUSED', message, {
    fields: { id: manifest.manifest_id, cluster: otherCluster, partition: otherPartition },
  })
}
