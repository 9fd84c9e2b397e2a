import type { Applier } from '../../apply/applier.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { BackupShipper } from './backup-shipper.js'
import type { BackupParts } from './backup-shipper.js'
import { unavailable } from './installation.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { ReplicaOptions } from '../replica-options.js'
import { Snapshots } from './snapshots.js'
import type { SnapshotPorts } from './snapshots.js'

/** What takes and installs the snapshots of a replica; null when it has no place for them. */
export function createSnapshots<Machine extends StateMachine>(
  options: ReplicaOptions<Machine>,
  { applier, loop }: { readonly applier: Applier; readonly loop: ReplicaLoop },
  ports: Pick<SnapshotPorts, 'betweenBatches' | 'changed'>,
): Snapshots | null {
  const { snapshots: store, machine, log, settings } = options
  if (store === undefined) return null
  const shipper = createShipper(options, { applier, loop, copies: () => snapshots.copies })
  const snapshots: Snapshots = new Snapshots(
    { store, machine, applier, log, settings, shipper, createdMs: options.createdMs },
    {
      ...ports,
      describeApplied: () => loop.describeApplied(),
      whenDurable: (index) => loop.source.whenDurable(index),
      noteSnapshot: (snapshot) => loop.noteSnapshot(snapshot),
      compactBefore: (index) => loop.compactBefore(index),
      beforeCut: async () => options.beforeCut?.(),
      maySync: () => options.usesMachineStorage?.() ?? true,
      disk: options.disk,
      machineFailed: (error) => options.onSnapshotFailed?.(snapshotFailed(options.name, error)),
      isLogFull: () => loop.diskError !== null,
      isAppending: () => loop.isAppending,
      isStreamingBelow: (index) => {
        const { role, id, progress } = loop.coreStatus()
        const followers = progress.filter((peer) => peer.id !== id && peer.state === 'replicate')
        return role === 'leader' && followers.some(({ matchIndex }) => matchIndex < index)
      },
      appliedIndex: () => applier.appliedIndex,
      pull: async (replica, contentHash) => {
        const source = await options.pullSnapshot?.(replica, contentHash)
        if (source === undefined) throw unavailable('to be had')
        return source
      },
      received: (message) => loop.input({ kind: 'self', message }),
      replication: () => loop.coreStatus(),
      failed: (replica) => loop.input({ kind: 'snapshot-failed', replica }),
    },
  )
  return snapshots
}

function createShipper<Machine extends StateMachine>(
  options: ReplicaOptions<Machine>,
  {
    applier,
    loop,
    copies,
  }: Pick<BackupParts, 'copies'> & { readonly applier: Applier; readonly loop: ReplicaLoop },
): BackupShipper | null {
  const { backup, onBackupFailed, snapshots: store, log, settings, writeTimes } = options
  if (backup === undefined || store === undefined) return null
  const parts: BackupParts = {
    backup,
    store,
    copies,
    writeTimes,
    verdictIndex: () => options.verdictIndex?.() ?? 0,
    hasLeader: () => loop.hasLeader,
    isLeader: () => loop.role === 'leader',
    isTakingOver: () =>
      canLeadAlone(loop) && (loop.role !== 'leader' || applier.appliedTerm < loop.term),
    campaign: () => loop.input({ kind: 'campaign' }),
    term: () => loop.term,
    appliedIndex: () => applier.appliedIndex,
    appliedTerm: () => applier.appliedTerm,
    firstIndex: () => log.status().firstIndex,
    lastIndex: () => log.status().lastIndex,
    read: (firstIndex, lastIndex, bytesMax) => loop.source.read(firstIndex, lastIndex, bytesMax),
    onFailed: (error) => onBackupFailed?.(error),
    onLeftOut: (error) => options.onBackupLeftOut?.(error),
  }
  return new BackupShipper(parts, settings.backupLagMs)
}

function canLeadAlone(loop: ReplicaLoop): boolean {
  if (loop.stopError !== null || loop.diskError !== null) return false
  const { id, abstains, configuration } = loop.coreStatus()
  const voters = new Set([...configuration.incoming, ...configuration.outgoing])
  return !abstains && voters.size === 1 && voters.has(id)
}

function snapshotFailed(partition: string, cause: ClustorError): ClustorError {
  const message = `a snapshot of partition ${partition} failed, so its log is kept: ${cause.message}`
  return new ClustorError(cause.code, message, { cause, fields: { ...cause.fields, partition } })
}
