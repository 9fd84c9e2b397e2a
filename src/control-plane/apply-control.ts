/** The rules of `_control`: a state and a command make the next state and an answer. Pure, and the same on every node. */
import { describeScope } from '../base/override-scope.js'
import { asReplica } from '../base/ids.js'
import type { ControlChange, ControlCommand } from './control-command.js'
import { applyFeedChange } from './apply-feeds.js'
import {
  createPartition,
  deletePartition,
  firstPartition,
  markTenant,
  movePartition,
  noteHolders,
  replaceMembers,
  undeletePartition,
} from './apply-partition.js'
import { accept, refuse, unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import type { ControlNode, ControlState } from './control-state.js'
import { beginEpoch } from './control-epochs.js'
import type { KnownMember } from './known-member.js'
import { gateClosedText, gateOfChange, hasLegacyDatabases } from './gates.js'
import type { Gate } from './gates.js'
import { changeOverrides, hasExpired, isSameScope, overridesMax } from './overrides.js'
import { moveIndex } from './partition-index.js'
import { noteProofs } from './proofs.js'

/** How long the answer to a command with a key is kept. */
const answerMs = 24 * 60 * 60 * 1000
/** More keys than that within a day forget the oldest ones. */
const answersMax = 10_000

/** Applies a command. A repetition, known by its key, hears the first answer and changes nothing. */
export function applyControl(before: ControlState, command: ControlCommand): ControlOutcome {
  const { atMs, key, change } = command
  const isNodeRole = change.kind === 'set-role' && change.role === 'node'
  const gate = isNodeRole ? 'feeds' : gateOfChange[change.kind]
  // Versions that do not know the change leave the state as it is: the answer is not kept either.
  if (gate !== null && !isOpen(before, gate)) return refuse(before, ...gateClosed(gate))
  if (key === undefined) return applyIndexed(before, command)
  const known = before.answers.find((answer) => answer.key === key.id && answer.untilMs > atMs)
  if (known !== undefined) {
    const isSame = known.digest === key.digest
    return isSame ? { state: before, result: known.result } : refuse(before, ...keyReused(key.id))
  }
  const { state, result } = applyIndexed(before, command)
  const isKept = ({ untilMs }: { readonly untilMs: number }): boolean => untilMs > atMs
  const kept = state.answers.every(isKept) ? state.answers : state.answers.filter(isKept)
  const answer = { key: key.id, digest: key.digest, untilMs: atMs + answerMs, result }
  return { state: { ...state, answers: kept.slice(1 - answersMax).concat(answer) }, result }
}

function applyIndexed(before: ControlState, command: ControlCommand): ControlOutcome {
  const outcome = applyChange(before, command)
  moveIndex(before.partitions, outcome.state.partitions)
  return outcome
}

type ChangeOf<Kind extends ControlChange['kind']> = Extract<ControlChange, { kind: Kind }>

function applyChange(state: ControlState, { change, atMs }: ControlCommand): ControlOutcome {
  switch (change.kind) {
    case 'found':
      return found(state, change)
    case 'identify':
      return state.clusterId === undefined
        ? accept(state, { clusterId: change.clusterId })
        : unchanged(state)
    case 'begin-epoch':
      return beginEpoch(state, change.epoch)
    case 'announce':
      return announce(state, change)
    case 'join':
      return join(state, change)
    case 'remove-node':
      return removeNode(state, change)
    case 'forget-replica':
      return forgetReplica(state, change)
    case 'set-node-state':
      return setNodeState(state, change)
    case 'create-partition':
      return createPartition(state, change)
    case 'delete-partition':
      return deletePartition(state, change, atMs)
    case 'undelete-partition':
      return undeletePartition(state, change, atMs)
    case 'mark-tenant':
      return markTenant(state, change)
    case 'move-partition':
      return movePartition(state, change)
    case 'note-holders':
      return noteHolders(state, change)
    case 'feeds':
      return applyFeedChange(state, change.change, atMs)
    case 'overrides':
      return applyOverrides(state, change, atMs)
    case 'note-proofs':
      return noteProofs(state, change.proofs)
    case 'note-request':
      return unchanged(state, change.note)
    case 'activate-keys':
      return activateKeys(state, change)
    case 'set-role':
      return setRole(state, change)
    case 'revoke':
      return revoke(state, change, atMs)
    case 'open-gate':
      return openGate(state, change.gate)
  }
}

function openGate(state: ControlState, gate: string): ControlOutcome {
  const gates = [...new Set([...state.gates, gate])]
  if (gate !== 'compatibility-marks' || !hasLegacyDatabases(state.gates))
    return accept(state, { gates })
  const mark = <Partition>(each: Partition): Partition => ({ ...each, isLegacy: true })
  return accept(state, {
    gates,
    partitions: state.partitions.map(mark),
    deleted: state.deleted.map(mark),
  })
}

function found(state: ControlState, change: ChangeOf<'found'>): ControlOutcome {
  if (state.nodes.length > 0) return unchanged(state)
  const { adoption } = change
  const created = adoption === undefined ? state.version + 1 : 0
  const founders = change.founders.map(asReplica)
  const begun = { ...state, gates: change.gates ?? [] }
  return accept(state, {
    nextReplica:
      adoption?.nextReplica ?? Math.max(...change.members.map(({ replica }) => replica)) + 1,
    founders,
    nodes: change.members.map((member) => ({ ...inZone(begun, member), state: 'active' })),
    partitions: change.partitions.map(({ replicas, ...partition }) => ({
      ...firstPartition({ ...partition, created, founders }),
      ...(replicas !== undefined && { replicas, members: change.members.map(({ node }) => node) }),
    })),
    gates: begun.gates,
    ...(change.clusterId !== undefined && { clusterId: change.clusterId }),
    ...change.rules,
  })
}

function announce(state: ControlState, change: ChangeOf<'announce'>): ControlOutcome {
  const member = inZone(state, change.member)
  const known = state.nodes.find(({ replica }) => replica === member.replica)
  // A cluster that predates `node.json` knows the directory of only one of its founders.
  const isSameNode = known?.node === member.node && ['', member.directory].includes(known.directory)
  if (!isSameNode) return refuse(state, ...nodeUnknown(state, member.node))
  if (known.directory !== '' && isAsKnown(state, member, known)) return unchanged(state)
  return accept(state, { nodes: withNode(state, { ...known, ...member }) })
}

/** A directory that is known keeps its id, and its node may have moved. Another directory of a known name takes its place: what
 *  the old one had promised is lost, so nothing of it counts for the new one. */
function join(state: ControlState, change: ChangeOf<'join'>): ControlOutcome {
  const member = inZone(state, change.member)
  const known = state.nodes.find(({ directory }) => directory === member.directory)
  if (known !== undefined) {
    if (isAsKnown(state, member, known)) return unchanged(state, known.replica)
    const { listen, clientListen, zone } = member
    const nodes = withNode(state, { ...known, listen, clientListen, zone })
    return accept(state, { nodes }, known.replica)
  }
  const replica = asReplica(state.nextReplica)
  const others = state.nodes.map((each) => (each.node === member.node ? leaving(each) : each))
  const nodes: ControlNode[] = [...others, { ...member, replica, state: 'active' }]
  const joined = replaceMembers({ ...state, nodes }, [])
  return accept(joined, { nextReplica: state.nextReplica + 1 }, replica)
}

function removeNode(state: ControlState, { node, views }: ChangeOf<'remove-node'>): ControlOutcome {
  const known = presentNode(state, node)
  if (known === undefined) return refuse(state, ...nodeUnknown(state, node))
  const nodes = withNode(state, leaving(known))
  if (nodes.some(mayLead)) return accept(replaceMembers({ ...state, nodes }, views), {})
  const message = `${node} is the last node that may lead`
  return refuse(state, 'ERR_MEMBERSHIP_REFUSED', message)
}

function forgetReplica(state: ControlState, { replica }: ChangeOf<'forget-replica'>) {
  const nodes = state.nodes.filter((each) => each.replica !== replica || each.state !== 'leaving')
  return nodes.length === state.nodes.length ? unchanged(state) : accept(state, { nodes })
}

function setNodeState(
  state: ControlState,
  { node, state: wanted }: ChangeOf<'set-node-state'>,
): ControlOutcome {
  const known = presentNode(state, node)
  if (known === undefined) return refuse(state, ...nodeUnknown(state, node))
  if (known.state === wanted) return unchanged(state)
  const nodes = withNode(state, { ...known, state: wanted })
  if (nodes.some(mayLead)) return accept(state, { nodes })
  const message = `${node} is the last node that may lead: resume another one first`
  return refuse(state, 'ERR_MEMBERSHIP_REFUSED', message)
}

function activateKeys(state: ControlState, { epoch }: ChangeOf<'activate-keys'>): ControlOutcome {
  const { keyEpoch = 0 } = state
  if (epoch === keyEpoch) return unchanged(state)
  if (epoch > keyEpoch) return accept(state, { keyEpoch: epoch })
  return refuse(
    state,
    'ERR_INVALID_ARGUMENT',
    `key epochs only rise, and the cluster uses ${keyEpoch}`,
  )
}

function applyOverrides(
  state: ControlState,
  { change }: ChangeOf<'overrides'>,
  atMs: number,
): ControlOutcome {
  const ledger = state.overrides ?? []
  if (change.what === 'clear') {
    const { scope } = change
    if (!ledger.some((each) => isSameScope(each, scope) && !hasExpired(each, atMs))) {
      const message = `there is no override of ${scope.name} ${describeScope(scope)}; clustor override list shows those in force`
      return refuse(state, 'ERR_NOT_FOUND', message)
    }
  }
  const overrides = changeOverrides(ledger, change, atMs)
  if (overrides.length <= overridesMax) return accept(state, { overrides })
  const message = `a cluster has at most ${overridesMax} overrides; clear some`
  return refuse(state, 'ERR_INVALID_ARGUMENT', message)
}

function setRole(state: ControlState, { name, role }: ChangeOf<'set-role'>): ControlOutcome {
  const others = Object.entries(state.roles).filter(([each]) => each !== name)
  const own = role === null ? [] : [[name, role] as const]
  return accept(state, { roles: Object.fromEntries([...others, ...own]) })
}

function revoke(
  state: ControlState,
  { serial, untilMs }: ChangeOf<'revoke'>,
  atMs: number,
): ControlOutcome {
  const known = Object.entries(state.revoked)
  const kept = isOpen(state, 'ended-revocations')
    ? known.filter(([, endMs]) => endMs > atMs)
    : known
  return accept(state, { revoked: { ...Object.fromEntries(kept), [serial]: untilMs } })
}

const isOpen = ({ gates }: ControlState, gate: Gate): boolean => gates.includes(gate)

/** Whether the cluster knows where a node listens and in which zone it is. */
export function isAsKnown(state: ControlState, member: KnownMember, known: KnownMember): boolean {
  const { listen, clientListen, zone } = inZone(state, member)
  return known.listen === listen && known.clientListen === clientListen && known.zone === zone
}

const inZone = (state: ControlState, member: KnownMember): KnownMember =>
  isOpen(state, 'placement') ? member : { ...member, zone: '' }

const mayLead = ({ state }: ControlNode): boolean => state === 'active'

const leaving = (node: ControlNode): ControlNode => ({ ...node, state: 'leaving' })

/** The newest of its name: those before it have lost their directories. */
const presentNode = ({ nodes }: ControlState, name: string): ControlNode | undefined =>
  nodes.filter(({ node }) => node === name).at(-1)

const withNode = (state: ControlState, changed: ControlNode): ControlNode[] =>
  state.nodes.map((each) => (each.replica === changed.replica ? changed : each))

const keyReused = (key: string) =>
  ['ERR_IDEMPOTENCY_KEY_REUSED', `key ${key} came with another request before`] as const

const gateClosed = (gate: Gate) => ['ERR_GATE_CLOSED', gateClosedText(gate)] as const

const nodeUnknown = ({ nodes }: ControlState, node: string) => {
  const names = [...new Set(nodes.map((each) => each.node))].join(', ')
  return ['ERR_NODE_UNKNOWN', `the cluster has no node ${node}; it has ${names}`] as const
}
