/** Deletes from a backup what its retention no longer needs (docs/guide/backup.md, "Delete old backups"). */
import { ClustorError } from '../../base/errors.js'
import { isForgotten } from '../../control-plane/control-epochs.js'
import type { ControlState } from '../../control-plane/control-state.js'
import { openArchive } from '../../snapshot/backup/archive.js'
import { earliestOf } from '../../snapshot/backup/catalogue.js'
import type { ArchivedSnapshot } from '../../snapshot/backup/catalogue.js'
import { partitionsOf, readHistories } from '../../snapshot/backup/histories.js'
import type { History } from '../../snapshot/backup/histories.js'
import { controlName, isBackupDamage } from '../../snapshot/backup/partition-backup.js'
import type { BackupPlace } from '../../snapshot/backup/partition-backup.js'
import {
  baseCandidates,
  isExpired,
  isRestorable,
  stepsBefore,
  stepsOfAll,
} from '../../snapshot/backup/retention.js'
import type { CreationFate, DeletionSteps, Retention } from '../../snapshot/backup/retention.js'
import type { LongWork } from '../../snapshot/progress.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import { replayControl } from './control-backup.js'

/** What to keep. With both limits, whatever either of them needs is kept; with neither, seven days. */
export interface PruneOptions extends Pick<LongWork, 'signal'> {
  /** Every moment within this many milliseconds before now stays restorable. */
  readonly keepMs?: number | undefined
  /** This many snapshots of each partition stay, with the log after them; at least 1. */
  readonly keepSnapshots?: number | undefined
  /** Prunes only the backups of this cluster. Default: all clusters. */
  readonly cluster?: string | undefined
  /** Prunes only the backups of this partition. Default: all partitions. */
  readonly partition?: string | undefined
  /** Delete nothing, and report what would be deleted. */
  readonly dryRun?: boolean | undefined
  /** Needed for an encrypted backup: a snapshot is verified before what precedes it is deleted. */
  readonly keys?: KeyRing | undefined
  /** Hears of the objects that have just been deleted. */
  readonly onDeleted?: ((keys: readonly string[]) => void) | undefined
}

export interface PrunedPartition {
  /** The name of the cluster that wrote the backup. */
  readonly cluster: string
  /** The name of the partition whose backup was pruned. */
  readonly partition: string
  /** The keys of the objects that were deleted, or would be. */
  readonly deleted: readonly string[]
  /** How many abandoned histories are among them. */
  readonly histories: number
  /** The first entry that can still be restored; 0 if nothing of the partition is left. */
  readonly firstIndex: number
  /** Damage because of which more was kept than the retention needs; null if there is none. */
  readonly damage: string | null
}

const pruneKeys = keysOf<PruneOptions>({
  keepMs: 0,
  keepSnapshots: 0,
  cluster: 0,
  partition: 0,
  dryRun: 0,
  keys: 0,
  onDeleted: 0,
  signal: 0,
})
const keepMsDefault = 7 * 24 * 60 * 60 * 1000
/** Objects that are deleted at the same time. */
const deletesMax = 16

/** Deletes old snapshots and log objects, abandoned histories, and deleted partitions. The newest state of every existing partition
 *  stays restorable at every step, so it is safe beside a running cluster and may be interrupted.
 *  @throws ERR_INVALID_ARGUMENT; ERR_NOT_FOUND if the place holds no such backup; ERR_BACKUP_UNAVAILABLE; ERR_KEY_UNKNOWN_EPOCH or
 *  ERR_SNAPSHOT_REFUSED without the right keys. */
export async function pruneBackup(
  place: string,
  options: PruneOptions = {},
): Promise<readonly PrunedPartition[]> {
  refuseUnknown('pruneBackup', options, pruneKeys)
  const { keys, signal, cluster, partition } = options
  const retention = retentionOf(options)
  const archive = await openArchive(place)
  const owners = (await partitionsOf(archive, signal)).filter(
    (each) =>
      each.cluster === (cluster ?? each.cluster) &&
      each.partition === (partition ?? each.partition),
  )
  if (owners.length === 0) {
    const what = [cluster, partition].filter((name) => name !== undefined).join('/')
    const message = `${place} holds no backup${what && ` of ${what}`}; see \`clustor backup list\``
    throw new ClustorError('ERR_NOT_FOUND', message, { fields: { place } })
  }
  const controls = new Map<string, ControlStates>()
  const pruned: PrunedPartition[] = []
  for (const owner of owners) {
    const at = { archive, owner, keys: () => keys, signal }
    const control = controls.get(owner.cluster) ?? (await readControl(at, retention))
    controls.set(owner.cluster, control)
    const { steps, ...outcome } = await planPartition(at, control, retention)
    if (options.dryRun !== true) await deleteInOrder(steps, at, options)
    pruned.push({ ...owner, deleted: steps.flat(), ...outcome })
  }
  return pruned
}

function retentionOf({ keepMs, keepSnapshots }: PruneOptions): Retention {
  const isValid =
    (keepMs === undefined || (Number.isFinite(keepMs) && keepMs >= 0)) &&
    (keepSnapshots === undefined || (Number.isInteger(keepSnapshots) && keepSnapshots >= 1))
  if (!isValid) {
    const message = `cannot prune with keepMs ${String(keepMs)} and keepSnapshots ${String(keepSnapshots)}: keepMs must be at least 0, and keepSnapshots a whole number of at least 1`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const windowMs = keepMs ?? (keepSnapshots === undefined ? keepMsDefault : null)
  const cutoffMs = Date.now() - (windowMs ?? 0)
  // An empty window would still keep every object whose time is ahead of this machine's clock.
  const restorableFromMs = windowMs === null ? Infinity : cutoffMs
  return { restorableFromMs, cutoffMs, snapshotCount: keepSnapshots ?? 1 }
}

/** `_control` at the start of the retention window and now; null where its backup does not tell. */
interface ControlStates {
  readonly atCutoff: ControlState | null
  readonly newest: ControlState | null
}

async function readControl(place: BackupPlace, { cutoffMs }: Retention): Promise<ControlStates> {
  const owner = { ...place.owner, partition: controlName }
  const histories = await readHistories({ ...place, owner })
  const replay = (atMs?: number): Promise<ControlState | null> =>
    replayControl(histories, atMs).catch((error: unknown) => {
      if (isBackupDamage(error)) return null
      throw error
    })
  return { atCutoff: await replay(cutoffMs), newest: await replay() }
}

function fateOf({ backup }: History, { atCutoff, newest }: ControlStates): CreationFate {
  const { created } = backup.line
  const isIn = (state: ControlState | null): boolean =>
    state?.partitions.some(
      (each) => each.name === backup.owner.partition && each.created === created,
    ) === true
  if (isIn(atCutoff) || isIn(newest)) return 'in-use'
  // A forced recovery has lost the record of its creation, so its backup may be all that is left.
  if (newest !== null && isForgotten(newest, created)) return 'in-use'
  const wasKnown =
    atCutoff !== null && newest !== null && created > 0 && created <= atCutoff.version
  return wasKnown ? 'deleted' : 'unknown'
}

type PartitionPlan = Pick<PrunedPartition, 'histories' | 'firstIndex' | 'damage'> & {
  readonly steps: DeletionSteps
}

async function planPartition(
  place: BackupPlace,
  control: ControlStates,
  retention: Retention,
): Promise<PartitionPlan> {
  const all = await readHistories(place)
  const bases = new Map<History, ArchivedSnapshot>()
  const unsound = new Set<History>()
  let damage: string | null = null
  const expired = all.filter((each) => isExpired(each, all, fateOf(each, control), retention))
  const kept = all.filter((each) => !expired.includes(each))
  for (const history of kept) {
    const found = await findBase(history, retention)
    if (found.base !== null) bases.set(history, found.base)
    if (found.damage !== null) unsound.add(history)
    damage ??= found.damage
  }
  // An abandoned history may be all that is left to restore.
  const dropped = unsound.size > 0 ? [] : expired.toReversed()
  const steps = [
    ...dropped.flatMap((each) => stepsOfAll(each, { isLast: kept.length === 0 })),
    ...[...bases].flatMap(([history, base]) => stepsBefore(history, base)),
  ]
  const [current] = kept
  const firstIndex = current === undefined ? 0 : (bases.get(current)?.index ?? earliestOf(current))
  return {
    steps,
    histories: dropped.length,
    firstIndex: firstIndex === Infinity ? 0 : firstIndex,
    damage,
  }
}

/** The snapshot that is to be the oldest one of a history: the newest that the retention allows and whose bytes are intact. */
async function findBase(
  history: History,
  retention: Retention,
): Promise<{ readonly base: ArchivedSnapshot | null; readonly damage: string | null }> {
  if (history.wholeMs === null) return { base: null, damage: null }
  if (!isRestorable(history)) {
    return { base: null, damage: 'its last entry cannot be restored; see `clustor backup verify`' }
  }
  let damage: string | null = null
  for (const base of baseCandidates(history, retention)) {
    try {
      await (await history.backup.snapshot(base)).verify()
      return { base, damage }
    } catch (error) {
      if (!isBackupDamage(error)) throw error
      damage ??= `${base.key}: ${error.message}`
    }
  }
  return { base: null, damage }
}

async function deleteInOrder(
  steps: DeletionSteps,
  { archive, signal }: BackupPlace,
  { onDeleted }: PruneOptions,
): Promise<void> {
  for (const keys of steps) {
    for (let at = 0; at < keys.length; at += deletesMax) {
      const batch = keys.slice(at, at + deletesMax)
      await Promise.all(batch.map((key) => archive.remove(key, signal)))
      onDeleted?.(batch)
    }
  }
}
