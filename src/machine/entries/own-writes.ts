/** When this thread last learned of one of its own writes to a database. A read that may be stale must still show that write. */

/** By the name of a partition. Equal names in two clusters only make a read fresher. */
const writtenMs = new Map<string, number>()

/** Bounds the memory of a process that writes to ever new partitions. */
const partitionsMax = 10_000
/** Stands for the partitions that have been forgotten. */
let forgottenMs = -Infinity

export function noteOwnWrite(partition: string): void {
  const nowMs = performance.now()
  if (writtenMs.size === partitionsMax) {
    writtenMs.clear()
    forgottenMs = nowMs
  }
  writtenMs.set(partition, nowMs)
}

export const msSinceOwnWrite = (partition: string): number =>
  performance.now() - (writtenMs.get(partition) ?? forgottenMs)
