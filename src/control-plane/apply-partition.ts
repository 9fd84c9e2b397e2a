/** The rules for partitions: which there are, and which nodes are to hold them. */
import type { ControlChange, HoldersNote } from './control-command.js'
import { accept, refuse, unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import { isTenant } from './control-state.js'
import type { ControlPartition, ControlState, DeletedPartition, Holders } from './control-state.js'
import { loadsOf, partitionIn } from './partition-index.js'
import { obstacleText, placePartition } from './placement.js'
import type { NodeView } from './placement.js'
import { membersOf, wantedMembers } from './wanted-members.js'

type ChangeOf<Kind extends ControlChange['kind']> = Extract<ControlChange, { kind: Kind }>

/** How long the files of a deleted partition are kept. */
export const deletedMs = 24 * 60 * 60 * 1000

export function createPartition(
  state: ControlState,
  change: ChangeOf<'create-partition'>,
): ControlOutcome {
  const { name, machine, atLeast, views } = change
  const replicas = isPlaced(state) ? change.replicas : null
  const known = partitionIn(state, name)
  if (known?.machine === machine) return unchanged(state)
  if (known !== undefined) {
    const message = `partition ${name} exists, with machine ${known.machine}`
    return refuse(state, 'ERR_INVALID_ARGUMENT', message)
  }
  const { nodes } = state
  const wanted = { nodes, loads: loadsOf(state), views, kept: [], count: replicas ?? 0 }
  const { members, obstacles } = placePartition(wanted)
  if (replicas !== null && members.length < Math.max(1, atLeast)) {
    const why = obstacles.length === 0 ? 'there are no more' : obstacleText(obstacles)
    const message = `partition ${name} is to have ${replicas} replicas, and ${members.length} of ${members.length + obstacles.length} nodes can hold one: ${why}`
    return refuse(state, 'ERR_PLACEMENT_REFUSED', message)
  }
  const created = state.version + 1
  const partition = { name, machine, created, replicas, members, routingEpoch: 1 }
  return accept(state, { partitions: [...state.partitions, founded(state, partition)] })
}

/** A partition with which a cluster begins is on every node. */
export const firstPartition = (
  given: Pick<ControlPartition, 'name' | 'machine' | 'created' | 'founders' | 'isTenant'>,
): ControlPartition => ({
  ...given,
  replicas: null,
  members: [],
  routingEpoch: 1,
  holders: { replicas: given.founders, index: 0 },
})

export function deletePartition(
  state: ControlState,
  { name }: ChangeOf<'delete-partition'>,
  atMs: number,
): ControlOutcome {
  const known = partitionIn(state, name)
  if (known === undefined) return refuse(state, 'ERR_INVALID_ARGUMENT', noPartition(name))
  const partitions = without(state, known)
  if (!isPlaced(state)) return accept(state, { partitions })
  const deleted = [...keptOf(state, atMs), { ...known, deletedMs: atMs }]
  return accept(state, { partitions, deleted })
}

export function undeletePartition(
  state: ControlState,
  { name }: ChangeOf<'undelete-partition'>,
  atMs: number,
): ControlOutcome {
  if (partitionIn(state, name) !== undefined) return unchanged(state)
  const found = keptOf(state, atMs).findLast((each) => each.name === name)
  if (found === undefined) {
    const message = `no partition ${name} was deleted within the last day`
    return refuse(state, 'ERR_NOT_FOUND', message)
  }
  const { deletedMs: _, ...partition } = found
  const deleted = state.deleted.filter((each) => each !== found)
  const back = { ...partition, routingEpoch: partition.routingEpoch + 1 }
  // Nodes may have left or joined while it was deleted.
  const [placed = back] =
    state.gates.includes('histories') && back.replicas !== null
      ? replaceMembers({ ...state, partitions: [back] }, []).partitions
      : []
  return accept(state, { partitions: [...state.partitions, placed], deleted })
}

export function markTenant(state: ControlState, { name }: ChangeOf<'mark-tenant'>): ControlOutcome {
  const known = partitionIn(state, name)
  if (known === undefined) return refuse(state, 'ERR_INVALID_ARGUMENT', noPartition(name))
  if (isTenant(known)) return unchanged(state)
  if (known.created === 0) {
    const message = `partition ${name} is older than its cluster's control plane, so it cannot be a tenant`
    return refuse(state, 'ERR_INVALID_ARGUMENT', message)
  }
  return accept(state, { partitions: withPartition(state, { ...known, isTenant: true }) })
}

export function movePartition(
  state: ControlState,
  { name, from, to }: ChangeOf<'move-partition'>,
): ControlOutcome {
  const known = partitionIn(state, name)
  if (known === undefined) return refuse(state, 'ERR_INVALID_ARGUMENT', noPartition(name))
  const { members, routingEpoch } = known
  if (members.includes(to) && !members.includes(from)) return unchanged(state)
  const why = obstacleTo(state, known, { from, to })
  if (why !== null) {
    return refuse(state, 'ERR_PLACEMENT_REFUSED', `partition ${name} stays where it is: ${why}`)
  }
  const moved = {
    ...known,
    members: members.map((node) => (node === from ? to : node)),
    routingEpoch: routingEpoch + 1,
  }
  return accept(state, { partitions: withPartition(state, moved) })
}

export function noteHolders(
  state: ControlState,
  { partitions: notes }: ChangeOf<'note-holders'>,
): ControlOutcome {
  const byName = new Map(notes.map((note) => [note.name, note]))
  const partitions = state.partitions.map((each) => withNote(each, byName.get(each.name)))
  const isSame = partitions.every((each, at) => each === state.partitions[at])
  return isSame ? unchanged(state) : accept(state, { partitions })
}

/** Nodes came or went: places that became free are filled, and who holds a partition goes on. A node that is gone keeps its
 *  place until another one can take it: it may come back. */
export function replaceMembers(state: ControlState, views: readonly NodeView[]): ControlState {
  if (!isPlaced(state)) return state
  const loads = loadsOf(state)
  const partitions = state.partitions.map((partition) => {
    const { replicas: count, members: before } = partition
    if (count === null) return { ...partition, routingEpoch: partition.routingEpoch + 1 }
    const kept = [...new Set(membersOf(state, partition).map(({ node }) => node))]
    const { members } = placePartition({ nodes: state.nodes, loads, views, kept, count })
    const added = members.filter((node) => !before.includes(node))
    if (added.length === 0) return partition
    for (const node of added) loads.set(node, (loads.get(node) ?? 0) + 1)
    const gone = before.filter((node) => !members.includes(node))
    const places = [...members, ...gone].slice(0, Math.max(count, members.length))
    return { ...partition, members: places, routingEpoch: partition.routingEpoch + 1 }
  })
  return { ...state, partitions }
}

/** A move into the first place that a departed node still has, because no other node could take it then; null if there is none. */
export function vacancyMove(
  state: ControlState,
  views: readonly NodeView[],
): ChangeOf<'move-partition'> | null {
  const present = new Set(membersOf(state, { replicas: null, members: [] }).map(({ node }) => node))
  let loads: ReadonlyMap<string, number> | undefined
  for (const { name, members } of state.partitions) {
    const from = members.find((node) => !present.has(node))
    if (from === undefined) continue
    const kept = members.filter((node) => present.has(node))
    if (kept.length === present.size) continue
    const request = { nodes: state.nodes, loads: (loads ??= loadsOf(state)), views, kept }
    const to = placePartition({ ...request, count: kept.length + 1 }).members[kept.length]
    if (to !== undefined) return { kind: 'move-partition', name, from, to }
  }
  return null
}

function obstacleTo(
  { nodes }: ControlState,
  { replicas, members }: ControlPartition,
  { from, to }: { readonly from: string; readonly to: string },
): string | null {
  if (replicas === null) return 'it is on every node'
  if (!members.includes(from)) return `it is not on ${from}, but on ${members.join(', ')}`
  if (members.includes(to)) return `${to} holds it already`
  const target = nodes.findLast(({ node }) => node === to)
  if (target === undefined) return `the cluster has no node ${to}`
  return target.state === 'active' ? null : `${to} is ${target.state}`
}

function founded(
  state: ControlState,
  partition: Omit<ControlPartition, 'founders' | 'holders'>,
): ControlPartition {
  const incomplete = { ...partition, founders: [], holders: { replicas: [], index: 0 } }
  const founders = wantedMembers(state, incomplete, []).voters
  return { ...partition, founders, holders: { replicas: founders, index: 0 } }
}

function withNote(partition: ControlPartition, note: HoldersNote | undefined): ControlPartition {
  if (note?.created !== partition.created || !isLater(note, partition.holders)) return partition
  const { name: _name, created: _created, ...holders } = note
  return { ...partition, holders }
}

/** Whether a position in a partition's log comes after the one at which its holders were noted. */
export const isLater = (
  { epoch = 1, index }: Omit<Holders, 'replicas'>,
  { epoch: knownEpoch = 1, index: knownIndex }: Holders,
): boolean => (epoch === knownEpoch ? index > knownIndex : epoch > knownEpoch)

/** Before that every partition is on every node, as older versions think. */
const isPlaced = ({ gates }: ControlState): boolean => gates.includes('placement')

const keptOf = ({ deleted }: ControlState, atMs: number): readonly DeletedPartition[] =>
  deleted.filter((each) => each.deletedMs + deletedMs > atMs)

const without = ({ partitions }: ControlState, gone: ControlPartition): ControlPartition[] =>
  partitions.filter((each) => each !== gone)

const withPartition = (
  { partitions }: ControlState,
  changed: ControlPartition,
): ControlPartition[] => partitions.map((each) => (each.name === changed.name ? changed : each))

const noPartition = (name: string): string => `there is no partition ${name}`
