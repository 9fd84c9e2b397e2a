/** Takes back the preallocated space of partitions that hardly anybody has written to, such as `default` beside a mount. */
import type { Replica } from '../../replica/replica.js'

/** A log with less than this is unused. It keeps as much again, which holds a hundred elections. */
const usedBytesMax = 1024 * 1024

export class UnusedLogs {
  readonly #released = new WeakSet<Replica>()

  /** It never rejects. @returns whether any space was freed. */
  async release(replicas: readonly Replica[]): Promise<boolean> {
    const unused = replicas.filter((replica) => !this.#released.has(replica) && isUnused(replica))
    let hasFreed = false
    for (const replica of unused) {
      try {
        await replica.snapshots.releaseUnused(usedBytesMax)
        hasFreed = true
      } catch {
        // Its file system has no holes, or its log has stopped and says why.
      }
      this.#released.add(replica)
    }
    return hasFreed
  }
}

function isUnused(replica: Replica): boolean {
  const { tailFreeBytes } = replica.snapshots
  if (replica.isStopped || tailFreeBytes < 2 * usedBytesMax) return false
  return replica.status().log.diskBytes - tailFreeBytes < usedBytesMax
}
