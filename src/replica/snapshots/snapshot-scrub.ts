import { asClustorError } from '../stop-errors.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'

/** A snapshot of 4 GiB is read once in three days, and a thousand partitions together read 17 MiB a second. */
const stepMs = 60_000

/** Reads the newest snapshot again and again, a chunk a minute, so that one that rots is replaced before somebody needs it. */
export class SnapshotScrub {
  readonly #store: SnapshotStore
  #nextMs: number | null = null
  #name = ''
  #position = 0

  constructor(store: SnapshotStore) {
    this.#store = store
  }

  tick(nowMs: number): void {
    this.#nextMs ??= nowMs + stepMs
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + stepMs
    // A disk that does not answer is told by the log.
    this.#checkNext().catch(() => undefined)
  }

  async #checkNext(): Promise<void> {
    const { newest } = this.#store
    if (newest === null) return
    const isDone = this.#name !== newest.name || this.#position >= newest.manifest.chunks.length
    if (isDone) this.#position = 0
    this.#name = newest.name
    const position = this.#position++
    try {
      if (position === 0) await this.#store.find(newest.name)
      await newest.borrowChunk(position)
    } catch (error) {
      if (asClustorError(error).code === 'ERR_SNAPSHOT_CORRUPT') this.#store.noteDamage(newest)
    }
  }
}
