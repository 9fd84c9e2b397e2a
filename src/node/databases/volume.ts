/** A file system on which a node keeps database files or logs, and the reserve on it (docs/explanation/databases.md, "Disk space"). */
import { randomBytes } from 'node:crypto'
import { statfsSync, statSync } from 'node:fs'
import { open } from 'node:fs/promises'

import { loadAddon } from '../../native/addon.js'
import { syncDirectory } from '../../os/replace-file.js'
import {
  reserveFileIn,
  reserveStepBytes,
  shrinkReserve,
  startBytes,
} from '../common/data-directory.js'
import { deviceOf } from '../common/volumes.js'

/** The reserve of a volume with databases. No write may make a database grow into it. */
export const reserveBytesMin = 3 * 1024 * 1024

/** As `statfs` reports them on Linux. */
const fileSystemTypes = { btrfs: 0x9123683e, zfs: 0x2fc12fc1 }

export class Volume {
  readonly #directory: string
  readonly #reserveFile: string
  readonly #type: number | null
  /** The changes of the reserve run one at a time. */
  #changing: Promise<unknown> = Promise.resolve()

  constructor(directory: string) {
    this.#directory = directory
    this.#reserveFile = reserveFileIn(directory)
    this.#type = unlessFailing(() => statfsSync(directory).type)
  }

  /** A volume that cannot be measured refuses no write. Its log reports why it fails. */
  get freeBytes(): number {
    const freeBytes = unlessFailing(() => loadAddon().pages.freeBytes(this.#directory))
    return Math.min(freeBytes ?? Infinity, Number.MAX_SAFE_INTEGER)
  }

  get reserveBytes(): number {
    return unlessFailing(() => statSync(this.#reserveFile, { throwIfNoEntry: false })?.size) ?? 0
  }

  /** Whether overwriting takes free space, so that a preallocated segment is no room. */
  get isCopyOnWrite(): boolean {
    return this.#type === fileSystemTypes.btrfs || this.#type === fileSystemTypes.zfs
  }

  isSameAs(other: Volume): boolean {
    return deviceOf(this.#directory) === deviceOf(other.#directory)
  }

  /** Brings `freeBytes` up to date: btrfs counts writes and removals only when it commits them. It never rejects. */
  async refresh(): Promise<void> {
    if (this.#type !== fileSystemTypes.btrfs) return
    await loadAddon()
      .pages.syncFileSystem(this.#directory)
      .catch(() => undefined)
  }

  /** Shrinks the reserve until so many bytes are free. It keeps what the next start needs, and never rejects. */
  release(wantedFreeBytes: number): Promise<void> {
    return this.#change(async () => {
      const missingBytes = wantedFreeBytes - this.freeBytes
      if (missingBytes <= 0) return
      const stepCount = Math.min(
        Math.ceil(missingBytes / reserveStepBytes),
        Math.floor((this.reserveBytes - startBytes) / reserveStepBytes),
      )
      for (let step = 0; step < stepCount; step++) await shrinkReserve(this.#reserveFile)
      if (stepCount > 0) await this.refresh()
    })
  }

  /** Grows the reserve to its size, as far as so many bytes stay free. It never rejects. */
  refill(keptFreeBytes: () => number): Promise<void> {
    return this.#change(async () => {
      const missingBytes = reserveBytesMin - this.reserveBytes
      if (missingBytes <= 0) return
      const stepCount = Math.min(
        Math.ceil(missingBytes / reserveStepBytes),
        Math.floor((this.freeBytes - keptFreeBytes()) / reserveStepBytes),
      )
      if (stepCount > 0) await this.#grow(stepCount)
    })
  }

  async #grow(stepCount: number): Promise<void> {
    // Zeros would take no space on a file system that compresses.
    const bytes = randomBytes(reserveStepBytes)
    await using file = await open(this.#reserveFile, 'a', 0o600)
    for (let step = 0; step < stepCount; step++) {
      await file.write(bytes)
      // btrfs frees only whole extents, and each sync ends one.
      if (this.isCopyOnWrite) await file.datasync()
    }
    // The start after a power failure may need it.
    await file.datasync()
    await syncDirectory(this.#directory)
    await this.refresh()
  }

  /** Ignores errors, because the logs on a failing disk report it, and the budget counts only the reserve that is there. */
  #change(work: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(work).catch(() => undefined)
    this.#changing = changed
    return changed
  }
}

function unlessFailing<Value>(measure: () => Value): Value | null {
  try {
    return measure()
  } catch {
    return null
  }
}
