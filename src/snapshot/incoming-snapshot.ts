/** `incoming/<content hash>`: the verified chunks of a transfer. They survive restarts, so a transfer goes on where it broke off. */
import { join } from 'node:path'

import { holdDuring } from '../os/lent-bytes.js'
import type { KeyRing } from '../wal/key-ring.js'
import type { Files } from './files.js'
import type { SnapshotManifest } from './manifest.js'
import { chunkFile, manifestFile, openSnapshot, parseManifest } from './stored-snapshot.js'
import type { SnapshotOwner, StoredSnapshot } from './stored-snapshot.js'

interface IncomingOptions {
  /** Of the partition. */
  readonly directory: string
  readonly files: Files
  readonly keys: KeyRing | undefined
  readonly owner: SnapshotOwner
}

/** A snapshot on its way here. */
export class IncomingSnapshot {
  readonly snapshot: StoredSnapshot
  readonly #files: Files
  readonly #missing: Set<number>
  #missingBytes = 0

  /** Begins a transfer, or goes on with one of the same content; others are forgotten.
   *  @throws as `openSnapshot`, before anything is written. */
  static async begin(
    manifest: SnapshotManifest,
    { directory, files, keys, owner }: IncomingOptions,
  ): Promise<IncomingSnapshot> {
    const parent = join(directory, 'incoming')
    const own = join(parent, manifest.content_hash.slice(2))
    const snapshot = await openSnapshot(own, manifest, { files, keys, owner })
    await removeTransfers(files, directory, manifest.content_hash)
    await files.makeDirectory(parent)
    await files.makeDirectory(own)
    await files.replace(join(own, manifestFile), `${JSON.stringify(manifest)}\n`)
    const present = new Set(await files.list(own))
    const missing = new Set(manifest.chunks.keys())
    for (const position of manifest.chunks.keys()) {
      // A crash may have torn what was being written, or have left it whole but not synced.
      if (present.has(chunkFile(position)) && (await isWhole(snapshot, position))) {
        await files.settle(join(own, chunkFile(position)))
        missing.delete(position)
      }
    }
    return new IncomingSnapshot(snapshot, files, missing)
  }

  private constructor(snapshot: StoredSnapshot, files: Files, missing: Set<number>) {
    this.snapshot = snapshot
    this.#files = files
    this.#missing = missing
    for (const position of missing)
      this.#missingBytes += snapshot.manifest.chunks[position]?.len ?? 0
  }

  /** Positions of the chunks that are not here, in order. */
  get missing(): readonly number[] {
    return [...this.#missing]
  }

  /** Bytes that are here, of all. */
  get progress(): { readonly bytes: number; readonly totalBytes: number } {
    return { bytes: this.snapshot.bytes - this.#missingBytes, totalBytes: this.snapshot.bytes }
  }

  /** Keeps a chunk as it came. @throws ERR_SNAPSHOT_CORRUPT when it is another one. */
  async put(position: number, stored: Uint8Array): Promise<void> {
    const { length } = this.snapshot.checkChunk(position, stored)
    const path = join(this.snapshot.directory, chunkFile(position))
    await holdDuring(stored, () => this.#files.write(path, stored))
    if (this.#missing.delete(position)) this.#missingBytes -= length
  }

  /** All of it is here: the names of its files are durable, too, from here on. */
  async complete(): Promise<StoredSnapshot> {
    await this.#files.settle(this.snapshot.directory)
    return this.snapshot
  }
}

const isWhole = async (snapshot: StoredSnapshot, position: number): Promise<boolean> => {
  try {
    await snapshot.borrowChunk(position)
    return true
  } catch {
    return false
  }
}

/** The manifest of a transfer that was under way when the process ended; null without one. */
export async function unfinishedTransfer(
  files: Files,
  directory: string,
): Promise<SnapshotManifest | null> {
  const parent = join(directory, 'incoming')
  for (const name of await files.list(parent)) {
    const path = join(parent, name, manifestFile)
    const bytes = await files.read(path)
    if (bytes !== null) return parseManifest(bytes, path)
  }
  return null
}

/** Forgets transfers, all but one. */
export async function removeTransfers(
  files: Files,
  directory: string,
  kept: string | null = null,
): Promise<void> {
  const parent = join(directory, 'incoming')
  for (const name of await files.list(parent)) {
    if (`0x${name}` !== kept) await files.remove(join(parent, name))
  }
}
