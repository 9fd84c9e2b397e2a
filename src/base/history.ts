import { ClustorError } from './errors.js'
import { invalidArgument, isPosition } from './values.js'

/** Identifies one history of a partition. A log index has meaning only within its history. */
export interface PartitionHistory {
  /** Null in a cluster that has no id yet. An upgraded cluster gets one while it runs, which starts no new history. */
  readonly clusterId: string | null
  /** Distinguishes partitions that had the same name at different times; 0 for one that a program opens itself. */
  readonly created: number
  /** Raised by a rollback, restore or forced recovery; 0 while an empty replica has not heard from its partition. */
  readonly epoch: number
}

/** The epoch of a partition that was never rolled back, restored or recovered by force. */
export const originalEpoch = 1

/** Whether two histories are known to differ. A null cluster id and epoch 0 are not known yet, and match anything. */
export const areDifferentHistories = (a: PartitionHistory, b: PartitionHistory): boolean =>
  a.created !== b.created ||
  (a.epoch !== b.epoch && a.epoch > 0 && b.epoch > 0) ||
  (a.clusterId !== b.clusterId && a.clusterId !== null && b.clusterId !== null)

/** @param expected from the caller; undefined: any history.
 *  @throws ERR_HISTORY_CHANGED when the partition is known to be in another one; ERR_INVALID_ARGUMENT. */
export function assertHistory(
  partition: { readonly name: string; readonly history?: () => PartitionHistory | null },
  expected: PartitionHistory | undefined,
): void {
  if (expected === undefined) return
  const current = partition.history?.() ?? null
  if (current === null || !areDifferentHistories(checkedHistory(expected), current)) return
  throw historyMismatch(partition.name, expected, current)
}

/** ERR_HISTORY_CHANGED for a caller that expected another history. */
export function historyMismatch(
  partition: string,
  expected: PartitionHistory,
  current: PartitionHistory,
): ClustorError {
  if (current.created !== expected.created) {
    return historyChanged(partition, 'was deleted and created again')
  }
  if (current.epoch !== expected.epoch) {
    return historyChanged(partition, 'was rolled back, restored or recovered by force')
  }
  return historyChanged(partition, 'belongs to another cluster of the same name')
}

/** @param what happened to the partition, as the rest of a sentence. */
export function historyChanged(partition: string, what: string): ClustorError {
  const message = `partition ${partition} ${what}, so earlier indexes, versions and sessions are not valid in it; read its state again before you continue`
  return new ClustorError('ERR_HISTORY_CHANGED', message, { fields: { partition } })
}

/** A history from a caller or from the wire, without other keys. @throws ERR_INVALID_ARGUMENT */
export function checkedHistory(value: unknown): PartitionHistory {
  const { clusterId, created, epoch } = (value ?? {}) as Record<string, unknown>
  const hasId = clusterId === null || (typeof clusterId === 'string' && clusterId.length <= 255)
  if (hasId && isPosition(created) && isPosition(epoch)) return { clusterId, created, epoch }
  throw invalidArgument('history', value, 'the history of an entry: { clusterId, created, epoch }')
}
