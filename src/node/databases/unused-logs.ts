/** Takes back the space that logs have preallocated, and that could hold no data: their long ledgers, and the segments of partitions
 *  that hardly anybody has written to, such as `default` beside a mount. */
import type { Replica } from '../../replica/replica.js'

/** A log with less than this is unused. It keeps as much again, which holds a hundred elections. */
const usedBytesMax = 1024 * 1024

export class UnusedLogs {
  /** The size of each log after its last release. It changes with the next segment or ledger. */
  readonly #shortened = new WeakMap<Replica, number>()
  readonly #hollowed = new WeakMap<Replica, number>()

  /** What entries can take of a log's newest segment without any free space. */
  tailFreeBytes(replica: Replica): number {
    const hollowedBytes = this.#hollowed.get(replica)
    if (hollowedBytes !== undefined && hollowedBytes === diskBytesOf(replica)) return 0
    return replica.snapshots.tailFreeBytes
  }

  /** It never rejects. @returns whether any space may have been freed. */
  async shortenLedgers(replicas: readonly Replica[]): Promise<boolean> {
    const isLong = (replica: Replica): boolean => diskBytesOf(replica) > 2 * usedBytesMax
    const due = replicas.filter(
      (replica) => isLong(replica) && this.#shortened.get(replica) !== diskBytesOf(replica),
    )
    for (const replica of due) {
      if (await release(replica, replica.segmentBytes))
        this.#shortened.set(replica, diskBytesOf(replica))
    }
    return due.length > 0
  }

  /** Call it after `shortenLedgers`. It never rejects. @returns whether any space may have been freed. */
  async releaseSegments(replicas: readonly Replica[]): Promise<boolean> {
    const unused = replicas.filter((replica) => !this.#hollowed.has(replica) && isUnused(replica))
    for (const replica of unused) {
      // A full file system may refuse even this, so the next call tries again.
      if (await release(replica, usedBytesMax)) this.#hollowed.set(replica, diskBytesOf(replica))
    }
    return unused.length > 0
  }
}

const diskBytesOf = (replica: Replica): number => replica.snapshots.logDiskBytes

/** False if the file system is too full or has no holes, or if the log has stopped, which then says why. */
const release = (replica: Replica, keptBytes: number): Promise<boolean> =>
  replica.snapshots.releaseUnused(keptBytes).then(
    () => true,
    () => false,
  )

function isUnused(replica: Replica): boolean {
  const { tailFreeBytes } = replica.snapshots
  if (replica.isStopped || tailFreeBytes < 2 * usedBytesMax) return false
  return diskBytesOf(replica) - tailFreeBytes < usedBytesMax
}
