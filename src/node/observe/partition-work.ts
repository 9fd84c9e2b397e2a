/** What is under way in the partitions of this node. */
import type { ReplicaId } from '../../base/ids.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Operation } from '../../telemetry/running-work.js'

/** A backup that lacks fewer entries is as good as complete: it is shipped in steps. */
const backupLagMin = 10_000
const mebibyte = 2 ** 20

/** Snapshots that come and are taken, and backups that lag. */
export function partitionWork(
  node: string,
  { partition, appliedIndex, role, snapshots }: PartitionStatus,
  nameOf: (replica: ReplicaId) => string | null,
): readonly Operation[] {
  if (snapshots === null) return []
  const { incoming, taking, backup } = snapshots
  const found: Operation[] = []
  if (incoming !== null) {
    const { bytes, totalBytes, from, lastError } = incoming
    const source = nameOf(from) ?? `replica ${from}`
    found.push({
      id: `transfer ${partition} ${node}`,
      title: `Snapshot of ${partition} to ${node}`,
      ...shareOf(bytes, totalBytes),
      waitsFor:
        lastError === null
          ? `${source}: ${mebibytes(bytes)} of ${mebibytes(totalBytes)} MiB`
          : `${source}, which fails: ${lastError}`,
    })
  }
  if (taking) {
    found.push({
      id: `snapshot ${partition} ${node}`,
      title: `Snapshot of ${partition} on ${node}`,
      ...{ done: null, progress: '', waitsFor: `the disk of ${node}` },
    })
  }
  if (backup !== null && role === 'leader') {
    const { index, lastError } = backup
    if (lastError !== null || (index !== null && appliedIndex - index > backupLagMin)) {
      found.push({
        id: `backup ${partition}`,
        title: `Backup of ${partition}`,
        ...shareOf(index ?? 0, appliedIndex),
        waitsFor: lastError === null ? 'the archive' : `the archive, which fails: ${lastError}`,
      })
    }
  }
  return found
}

const shareOf = (part: number, whole: number): Pick<Operation, 'done' | 'progress'> => {
  const done = whole === 0 ? 0 : Math.min(1, part / whole)
  return { done, progress: `${Math.floor(done * 100)} %` }
}

const mebibytes = (bytes: number): string => Math.ceil(bytes / mebibyte).toLocaleString('en-US')
