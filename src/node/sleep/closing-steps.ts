/** What a leader stores elsewhere before it closes its replica. */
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

/** These also run when they are not due yet, because a step before them can make them so. */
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

/** Runs them together. Each step reports its own failure. */
export async function storeResults(running: RunningPartition, ports: StepPorts): Promise<void> {
  await Promise.allSettled(storingSteps(running, ports).map(({ run }) => run()))
}
