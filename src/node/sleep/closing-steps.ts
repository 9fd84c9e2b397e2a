/** What a replica stores before it closes. */
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Reconciler } from '../control/reconciler.js'
import type { RunningPartition } from '../partitions/running-partition.js'
import type { Duty } from '../replicas/sleep-note.js'

/** Work that only an open partition can do. */
export interface ClosingStep {
  /** Completes "kept awake by …". */
  readonly phrase: string
  readonly isDue: boolean
  readonly run: () => Promise<unknown>
}

interface StepPorts {
  readonly reconciler: Pick<Reconciler, 'control'>
}

/** More log than this is not left for each wake to replay. */
export const replayedBytesMax = 1024 * 1024

/** Empty unless a wake would have to replay much. */
export function snapshotSteps(replica: Replica, status: PartitionStatus): ClosingStep[] {
  const { logBytes = 0, pausedFor = null } = status.snapshots ?? {}
  if (logBytes <= replayedBytesMax || pausedFor !== null) return []
  return [{ phrase: 'a snapshot that is due', isDue: true, run: () => replica.snapshot() }]
}

/** Those of a leader. They also run when they are not due yet, because a step before them can make them so. */
export function storingSteps(
  { replica: { snapshots }, proof }: RunningPartition,
  { reconciler }: StepPorts,
): readonly (ClosingStep & { readonly duty: Duty })[] {
  const proofs = reconciler.control?.proofs
  return [
    {
      duty: 'upload',
      phrase: 'entries that are not in the backup',
      isDue: !snapshots.isBackedUp,
      run: () => (snapshots.isBackedUp ? Promise.resolve() : snapshots.backUp()),
    },
    {
      duty: 'proof',
      phrase: 'a durability proof that is not stored yet',
      isDue: proofs?.isOwed(proof) === true,
      run: () => proofs?.proveNow(proof) ?? Promise.resolve(),
    },
  ]
}

/** Runs all steps together. Each step reports its own failure. */
export async function storeResults(running: RunningPartition, ports: StepPorts): Promise<void> {
  const { replica } = running
  const steps = [
    ...snapshotSteps(replica, replica.status()),
    ...(replica.activity.leads ? storingSteps(running, ports) : []),
  ]
  await Promise.allSettled(steps.map(({ run }) => run()))
}
