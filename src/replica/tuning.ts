/** The settings of a replica that can change while it runs. */
import type { ReplicaLog } from '../wal/replica-log.js'
import type { ReplicaLoop } from './loop/loop.js'
import type { Snapshots } from './snapshots/snapshots.js'

export interface Tuning {
  readonly durability: 'strict' | 'group'
  readonly admissionMs: number
  readonly proposalQueueMax: number
  readonly snapshotBytesPerSecondMax: number
  /** Why automatic snapshots are paused; null while they are taken. */
  readonly snapshotsPausedFor: string | null
  readonly isLeaseSuspended: boolean
}

interface TunedParts {
  readonly log: ReplicaLog
  readonly loop: ReplicaLoop
  readonly snapshots: Snapshots | null
}

/** Applies only what differs, so that learned rates and a pause set by the program itself are kept. */
export function retune({ log, loop, snapshots }: TunedParts, from: Tuning, to: Tuning): void {
  const differs = (name: keyof Tuning): boolean => from[name] !== to[name]
  if (differs('durability')) log.setDurability(to.durability)
  if (differs('admissionMs')) loop.admission.retarget(to.admissionMs)
  if (differs('proposalQueueMax')) loop.proposals.limitCount(to.proposalQueueMax)
  if (differs('snapshotBytesPerSecondMax')) {
    snapshots?.transfers.rate.change(to.snapshotBytesPerSecondMax)
  }
  if (differs('snapshotsPausedFor')) snapshots?.pause(to.snapshotsPausedFor)
  if (differs('isLeaseSuspended')) loop.suspendLease(to.isLeaseSuspended)
}
