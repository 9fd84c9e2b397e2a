/** Decides which partitions, gates and rules a restored cluster gets. */
import { ClustorError } from '../../base/errors.js'
import { isForgotten } from '../../control-plane/control-epochs.js'
import { isTenant } from '../../control-plane/control-state.js'
import type { ControlState } from '../../control-plane/control-state.js'
import { chooseLine } from '../../snapshot/backup/catalogue.js'
import type { RestoreTarget } from '../../snapshot/backup/catalogue.js'
import type { History } from '../../snapshot/backup/histories.js'
import type { RestoredCluster, RestoredPartitionEntry } from '../members/restored-cluster.js'
import { ofCreation, planOf } from './find-backup.js'

/** What the backup of a cluster holds. */
export interface ClusterBackup {
  /** By partition name, without `_control`. */
  readonly histories: ReadonlyMap<string, readonly History[]>
  /** `_control` at the chosen time; null if its backup does not reach back to then. */
  readonly state: ControlState | null
  /** The newest state of `_control`, read only if `state` is null; null if it is not in the backup. */
  readonly laterState: ControlState | null
  /** Of reading `_control`. */
  readonly warnings: readonly string[]
}

export interface ClusterTarget extends RestoreTarget {
  /** Restore only this partition, even if it was deleted. */
  readonly partition?: string | undefined
  /** Leave out, with a warning, the partitions that existed but cannot be restored. */
  readonly skipMissing?: boolean | undefined
  /** By partition, the name of its state machine in the node's `machines`. It is needed only if the backup does not say. */
  readonly machines?: Readonly<Record<string, string>> | undefined
}

export interface PlannedPartition extends RestoredPartitionEntry {
  readonly created: number
  /** False for a partition that the program opens itself, beside those of `_control`. */
  readonly isListed: boolean
}

export interface ClusterPlan extends Omit<RestoredCluster, 'partitions'> {
  readonly partitions: readonly PlannedPartition[]
  readonly warnings: readonly string[]
}

/** @throws ERR_BACKUP_INCOMPLETE naming the partitions that existed at the time and cannot be restored. */
export function planCluster(backup: ClusterBackup, target: ClusterTarget): ClusterPlan {
  const { histories, state, laterState } = backup
  const known = state?.partitions.map(({ name }) => name) ?? []
  const names =
    target.partition === undefined ? [...histories.keys(), ...known] : [target.partition]
  const outcomes = [...new Set(names)].sort().map((name) => planPartition(name, backup, target))
  const unknown = Object.keys(target.machines ?? {}).find((name) => !names.includes(name))
  if (unknown !== undefined) {
    const message = `a state machine was chosen for ${unknown}, which is not among the partitions to restore: ${[...new Set(names)].join(', ')}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: unknown } })
  }
  const partitions = outcomes.flatMap(({ partition }) => partition ?? [])
  const failures = outcomes.flatMap(({ failure }) => failure ?? [])
  const warnings = outcomes.flatMap(({ warning }) => warning ?? [])
  if (partitions.length === 0) {
    const why = [...failures, ...warnings].join('; ') || 'no partition existed at that time'
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', `nothing can be restored: ${why}`)
  }
  if (failures.length > 0 && target.skipMissing !== true) {
    const message = `${failures.join('; ')}. Nothing was restored; add --skip-missing to restore the other partitions`
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', message)
  }
  const { gates = null, roles = {}, revoked = {}, keyEpoch } = state ?? laterState ?? {}
  return {
    partitions,
    gates,
    rules: { roles, revoked, keyEpoch },
    warnings: [...failures, ...warnings, ...backup.warnings, ...controlWarnings(backup)],
  }
}

interface Outcome {
  readonly partition?: PlannedPartition
  readonly warning?: string
  readonly failure?: string
}

function planPartition(name: string, backup: ClusterBackup, target: ClusterTarget): Outcome {
  const all = backup.histories.get(name) ?? []
  const created = creationOf(name, backup, target)
  if (created === null) return {}
  const histories = ofCreation(all, created)
  const history = histories[chooseLine(histories, target)]
  if (history === undefined) return { failure: `partition ${name} is missing from the backup` }
  if (beginsAfter(history, target)) {
    return { warning: `${name} was left out: its first upload came after the chosen time` }
  }
  try {
    planOf(name, history, target)
  } catch (error) {
    if (!(error instanceof ClustorError)) throw error
    return { failure: error.message }
  }
  const state = backup.state ?? backup.laterState
  const described = [...(state?.partitions ?? []), ...(state?.deleted ?? [])].find(
    (each) => each.name === name && each.created === created,
  )
  const chosen = new Map(Object.entries(target.machines ?? {})).get(name)
  const machine =
    chosen ?? described?.machine ?? histories.find((each) => each.machine !== null)?.machine ?? null
  const replicas = described?.replicas ?? null
  const isListed = state === null || described !== undefined || created > 0
  const partition = {
    name,
    created,
    machine,
    replicas,
    isListed,
    ...(isTenant(described ?? { created }) && { isTenant: true as const }),
  }
  if (!isListed || described !== undefined) return { partition }
  if (machine === null) {
    const warning = `the backup does not name the state machine of ${name}, so it gets the node's first one; to choose another, restore with --machine ${name}=NAME`
    return { partition, warning }
  }
  if (state === null) return { partition }
  const warning = `${name} is not described in the backup of _control, so it gets a replica on every node`
  return { partition, warning }
}

/** The creation that had the name at the time; null if the partition did not exist then. */
function creationOf(
  name: string,
  { histories, state }: ClusterBackup,
  target: ClusterTarget,
): number | null {
  const all = histories.get(name) ?? []
  const newest = all[chooseLine(all, target)]
  const created = newest?.backup.line.created ?? 0
  const known = state?.partitions.find((each) => each.name === name)
  // Each partition is uploaded on its own, so the backup of `_control` may end before a creation.
  const isNewer =
    newest !== undefined && created > (state?.version ?? 0) && isUploadedBy(newest, target)
  if (known !== undefined && !isNewer) return known.created
  if (state === null || isNewer || target.partition !== undefined) return created
  // Nobody deleted a partition of which a forced recovery lost the record.
  if (isForgotten(state, created)) return created
  // `_control` does not know the partitions that a program opens itself.
  return created === 0 && !state.deleted.some((each) => each.name === name) ? 0 : null
}

const isUploadedBy = ({ pieces }: History, { atMs = Infinity }: RestoreTarget): boolean =>
  pieces.some(({ storedMs }) => storedMs <= atMs)

/** Unlike a history that was pruned, this one still has its first entry. */
const beginsAfter = (history: History, target: RestoreTarget): boolean =>
  history.pieces[0]?.firstIndex === 1 && !isUploadedBy(history, target)

function controlWarnings({ state, laterState }: ClusterBackup): readonly string[] {
  if (state !== null) return []
  if (laterState !== null) {
    return [
      'the backup of _control does not reach back to the chosen time: roles, revocations and gates are its newest ones, and partitions that had been deleted are restored too',
    ]
  }
  return [
    'the backup does not hold _control: roles and certificate revocations are lost, and partitions that had been deleted are restored too. Set roles and revocations again before clients connect (`clustor roles set`, `clustor security revoke`)',
  ]
}
