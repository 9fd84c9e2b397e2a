/** What a node proposes to `_control` by itself. */
import { randomBytes } from 'node:crypto'

import type { NodeConfig } from '../../config/node-config.js'
import { isAsKnown } from '../../control-plane/apply-control.js'
import type { ControlChange, FirstPartition } from '../../control-plane/control-command.js'
import { recordedEpoch } from '../../control-plane/control-epochs.js'
import type { ControlState } from '../../control-plane/control-state.js'
import type { ClusterMembers } from '../members/cluster-members.js'

/** The first decision of a cluster; null once it is made. @param machine the kind of the partitions that name none. */
export function founding(
  state: ControlState,
  members: ClusterMembers,
  { config, machine }: { readonly config: NodeConfig; readonly machine: string },
): ControlChange | null {
  const { belonging } = members
  if (state.version > 0 || belonging === null) return null
  const { founders, gates, clusterId, adoption } = belonging
  const restored = adoption === undefined ? members.restored : null
  const partitions: readonly FirstPartition[] =
    restored?.partitions.map(({ name, replicas, ...entry }) => ({
      name,
      machine: entry.machine ?? machine,
      ...(replicas !== null && { replicas }),
      ...(entry.isTenant && gates.includes('release-0-8') && { isTenant: true }),
    })) ?? config.partitions.map((name) => ({ name, machine }))
  const change = {
    kind: 'found',
    founders,
    members: members.listed,
    partitions,
    gates,
    ...(adoption && { adoption: { nextReplica: adoption.nextReplica } }),
  } as const
  if (clusterId === undefined || !gates.includes('cluster-id')) return change
  return { ...change, clusterId, ...(restored && { rules: restored.rules }) }
}

/** Gives a cluster that was founded without an id one. */
export function identification(state: ControlState, members: ClusterMembers): ControlChange | null {
  if (state.clusterId !== undefined || !state.gates.includes('cluster-id')) return null
  return { kind: 'identify', clusterId: members.clusterId ?? randomBytes(16).toString('hex') }
}

/** The first decision after a forced recovery of `_control`. @param epoch that of the leader's log. */
export const epochBeginning = (state: ControlState, epoch: number): ControlChange | null =>
  state.gates.includes('histories') && epoch > recordedEpoch(state)
    ? { kind: 'begin-epoch', epoch }
    : null

/** This node listens elsewhere, or is in another zone, than the cluster knows. */
export function announcement(state: ControlState, { own }: ClusterMembers): ControlChange | null {
  const known = state.nodes.find(({ replica }) => replica === own.replica)
  if (known?.node !== own.node || own.listen === '') return null
  const isSame = isAsKnown(state, own, known)
  if (state.gates.includes('cluster-id')) {
    const isRecorded = known.directory === own.directory
    return known.directory === '' || (isRecorded && !isSame)
      ? { kind: 'announce', member: own }
      : null
  }
  // `join` finds a node by its directory, and would give one that it cannot find a new replica id.
  return isSame || known.directory !== own.directory ? null : { kind: 'join', member: own }
}
