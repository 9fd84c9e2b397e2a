/** The file system under one of a node's directories. This class measures its free space, and is the only code that changes the
 *  directory's `.reserve` (docs/reference/disk-space.md, "The reserve"). */
import { randomBytes } from 'node:crypto'
import { statfsSync, statSync } from 'node:fs'
import type { StatsFs } from 'node:fs'
import { appendFile, open, stat, statfs, truncate } from 'node:fs/promises'
import path from 'node:path'

import { singleFlight } from '../../base/single-flight.js'
import { loadAddon } from '../../native/addon.js'
import { freeBytesOf } from '../../os/free-space.js'
import { syncDirectory } from '../../os/replace-file.js'
import { deviceOf } from './volumes.js'

/** What a start needs: for the node's small files, for recovery, and for the entry of a new term. */
export const startBytes = 512 * 1024
/** The reserve of a volume with databases. No write may make a database grow into it. */
export const reserveBytesMin = 3 * 1024 * 1024
export const reserveStepBytes = 256 * 1024

/** How long released space is left to a snapshot or a write that may not have ended. */
const releasedMs = 60_000
/** As `statfs` reports them on Linux. */
const fileSystemTypes = { btrfs: 0x9123683e, zfs: 0x2fc12fc1 }

export class Volume {
  readonly directory: string
  readonly #reserveFile: string
  #knownType: number | null | undefined
  /** The changes of the reserve run one at a time. */
  #changing: Promise<unknown> = Promise.resolve()
  /** The size of the reserve that the next snapshot may need. The file may be smaller for now. */
  #snapshotBytes = 0
  /** Before this, a snapshot may still be using what it has taken from the reserve. */
  #growsFromMs = 0
  /** The free space that `release` was last asked for. */
  #promised = { bytes: 0, untilMs: 0 }

  constructor(directory: string) {
    this.directory = directory
    this.#reserveFile = path.join(directory, '.reserve')
  }

  /** Blocks the event loop. A volume that cannot be measured refuses no write: its log reports why it fails. */
  get freeBytes(): number {
    const freeBytes = unlessFailing(() => loadAddon().pages.freeBytes(this.directory))
    return Math.min(freeBytes ?? Infinity, Number.MAX_SAFE_INTEGER)
  }

  /** One call at a time, since each call to a disk that hangs blocks a thread of the pool. */
  readonly measure = singleFlight((): Promise<StatsFs> => statfs(this.directory))

  /** Does not block the event loop, and leaves out the blocks that only root may use. @throws what the file system says. */
  async measureFreeBytes(): Promise<number> {
    return freeBytesOf(await this.measure())
  }

  get reserveBytes(): number {
    return unlessFailing(() => statSync(this.#reserveFile, { throwIfNoEntry: false })?.size) ?? 0
  }

  /** Whether overwriting takes free space, so that a preallocated segment is no room. */
  get isCopyOnWrite(): boolean {
    return this.#type === fileSystemTypes.btrfs || this.#type === fileSystemTypes.zfs
  }

  isSameAs(other: Volume): boolean {
    return deviceOf(this.directory) === deviceOf(other.directory)
  }

  /** Brings `freeBytes` up to date: btrfs counts writes and removals only when it commits them. It never rejects. */
  async refresh(): Promise<void> {
    if (this.#type !== fileSystemTypes.btrfs) return
    await loadAddon()
      .pages.syncFileSystem(this.directory)
      .catch(() => undefined)
  }

  /** Frees one step of the reserve, for a call that has found the disk full. @returns false when no more than `keptBytes` is left. */
  shrink(keptBytes = 0): Promise<boolean> {
    return this.#change(() => this.#shrink(keptBytes))
  }

  /** Shrinks the reserve until `startBytes` are free, or nothing is left of it. */
  async releaseForStart(): Promise<void> {
    if (this.reserveBytes === 0) return
    let freeBytes = await this.measureFreeBytes()
    while (freeBytes < startBytes && (await this.shrink())) freeBytes += reserveStepBytes
  }

  /** Shrinks the reserve until so many bytes are free. It keeps what the next start needs, and never rejects. */
  release(wantedFreeBytes: number): Promise<void> {
    this.#promised = { bytes: wantedFreeBytes, untilMs: performance.now() + releasedMs }
    return this.#tryToChange(async () => {
      const missingBytes = wantedFreeBytes - this.freeBytes
      if (missingBytes <= 0) return
      const stepCount = Math.min(
        Math.ceil(missingBytes / reserveStepBytes),
        Math.floor((this.reserveBytes - startBytes) / reserveStepBytes),
      )
      for (let step = 0; step < stepCount; step++) await this.#shrink(0)
      if (stepCount > 0) await this.refresh()
    })
  }

  /** Grows the reserve to `reserveBytesMin`, but leaves `keptFreeBytes` free. Then does `refillForSnapshot`. It never rejects. */
  async refill(keptFreeBytes: () => number): Promise<void> {
    await this.#tryToChange(async () => {
      const stepCount = this.#stepsTo(reserveBytesMin)
      if (stepCount === 0) return
      const fittingCount = Math.floor((this.freeBytes - keptFreeBytes()) / reserveStepBytes)
      await this.#grow(Math.min(stepCount, fittingCount))
    })
    await this.refillForSnapshot(keptFreeBytes)
  }

  /** Takes back what was released of a snapshot's reserve, once all of it fits beside `keptFreeBytes`. A part would only be released
   *  again for the next write. It never rejects. */
  async refillForSnapshot(keptFreeBytes: () => number): Promise<void> {
    if (this.#snapshotBytes === 0) return
    await this.#tryToChange(async () => {
      const stepCount = this.#stepsTo(this.#snapshotBytes)
      if (stepCount === 0) return
      const promisedBytes = performance.now() < this.#promised.untilMs ? this.#promised.bytes : 0
      const roomBytes = this.freeBytes - Math.max(keptFreeBytes(), promisedBytes)
      if (stepCount * reserveStepBytes <= roomBytes) await this.#grow(stepCount)
    })
  }

  /** Grows the reserve to so many bytes in the background. Where they do not fit, what was written is the reserve. */
  reserveForSnapshot(bytes: number): void {
    if (bytes <= this.#snapshotBytes || performance.now() < this.#growsFromMs) return
    this.#snapshotBytes = bytes
    this.#change(() => this.#grow(this.#stepsTo(bytes))).catch(() => undefined)
  }

  /** As `shrink`. The reserve for snapshots then grows again only after `endSnapshot`, or after `releasedMs`. */
  spendOnSnapshot(keptBytes: number): Promise<boolean> {
    this.#snapshotBytes = 0
    this.#growsFromMs = performance.now() + releasedMs
    return this.shrink(keptBytes)
  }

  endSnapshot(): void {
    this.#growsFromMs = 0
  }

  /** Adds less than a step to the reserve, so that nothing else takes that space. @throws what the file system says. */
  withhold(bytes: number): Promise<void> {
    return this.#change(() => appendFile(this.#reserveFile, randomBytes(bytes), { mode: 0o600 }))
  }

  get #type(): number | null {
    if (this.#knownType === undefined)
      this.#knownType = unlessFailing(() => statfsSync(this.directory).type)
    return this.#knownType
  }

  #stepsTo(bytes: number): number {
    return Math.max(0, Math.ceil((bytes - this.reserveBytes) / reserveStepBytes))
  }

  async #shrink(keptBytes: number): Promise<boolean> {
    const bytes = (await stat(this.#reserveFile).catch(() => null))?.size ?? 0
    if (bytes <= keptBytes) return false
    await truncate(this.#reserveFile, Math.max(keptBytes, bytes - reserveStepBytes))
    return true
  }

  async #grow(stepCount: number): Promise<void> {
    if (stepCount <= 0) return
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
    await syncDirectory(this.directory)
    await this.refresh()
  }

  #change<Result>(work: () => Promise<Result>): Promise<Result> {
    const changed = this.#changing.then(work)
    this.#changing = changed.catch(() => undefined)
    return changed
  }

  /** Ignores errors, because the logs on a failing disk report it, and the budget counts only the reserve that is there. */
  #tryToChange(work: () => Promise<void>): Promise<void> {
    return this.#change(work).catch(() => undefined)
  }
}

function unlessFailing<Value>(measure: () => Value): Value | null {
  try {
    return measure()
  } catch {
    return null
  }
}
