/** What the leader of a partition answers for everybody. */
import type { FenceChange } from '../../apply/fence.js'
import type { MemberRow } from '../../control-plane/administration.js'
import { handOver, isReachable } from '../../control-plane/membership-plan.js'
import { readCount, readReplica } from '../../control-plane/known-member.js'
import { ClustorError } from '../../base/errors.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asReplica } from '../../base/ids.js'
import { memberIds } from '../../raft/membership.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Partition } from '../../replica/replica.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { LeaderHandler } from './leader-calls.js'
import { leaderView } from '../members/membership-steward.js'
import type { LeaderCallName } from '../common/peer-calls.js'

type History = Pick<PartitionHistory, 'created' | 'epoch'>

/** @param idle replicas that are not chosen to lead. */
export const leaderHandlers = (
  idle: () => readonly ReplicaId[],
  historyOf: (partition: string) => History | undefined,
): Readonly<Record<Exclude<LeaderCallName, 'compare' | 'decide'>, LeaderHandler>> => ({
  transfer: (partition, request) => transfer(partition, request, idle()),
  confirm: async (partition) => {
    const history = historyOf(partition.name)
    await partition.read(() => null, { readGate: 'quorum' })
    const { commitIndex, fence } = partition.status()
    return { ...history, commitIndex, fence }
  },
  release: async (partition, request) => {
    const history = historyOf(partition.name)
    assertSameHistory(partition.name, history, request)
    return { ...(await release(partition, readReplica(request['replica']))), epoch: history.epoch }
  },
  fence: async (partition, { kind, epoch }) => {
    const change = { kind: kind === 'thaw' ? 'thaw' : 'freeze', epoch: readCount(epoch, 'epoch') }
    return { ...(await partition.changeFence(change as FenceChange)) }
  },
  members: (partition) => Promise.resolve({ members: memberRows(partition.status()) }),
})

async function transfer(
  partition: Partition,
  request: ControlMap,
  idle: readonly ReplicaId[],
): Promise<ControlMap> {
  const status = partition.status()
  const to = readCount(request['to'], 'to') || heirOf(status, idle)
  if (to !== status.replica) await partition.transferLeadership(asReplica(to))
  return { leader: to }
}

/** A leader of a deleted partition or an abandoned epoch may still run. Older versions ask for no history. */
function assertSameHistory(
  name: string,
  history: History | undefined,
  { created, epochMin }: ControlMap,
): asserts history is History {
  const isSameCreation = created === undefined || created === history?.created
  if (history !== undefined && isSameCreation && history.epoch >= Number(epochMin ?? 0)) return
  throw new ClustorError('ERR_NOT_LEADER', `this node leads another history of ${name}`)
}

/** A replica has lost its log: it leaves the partition, to come back as one that has promised nothing.
 *  @returns an index behind everything that was ever committed with its help, and the term in which it was released. */
export async function release(
  partition: Pick<Partition, 'status' | 'changeMembership' | 'read'>,
  replica: ReplicaId,
): Promise<{ readonly index: LogIndex; readonly term: number }> {
  const status = partition.status()
  if (memberIds(status.configuration).includes(replica)) {
    assertMajorityWithout(status, replica)
    const changes = [{ kind: 'remove', id: replica }] as const
    await partition.changeMembership({ transition: 'auto', changes })
  } else {
    // It may have left long ago, or joined since somebody else leads.
    await partition.read(() => undefined, { readGate: 'quorum' })
    const hasJoined = memberIds(partition.status().configuration).includes(replica)
    if (hasJoined) return await release(partition, replica)
  }
  return { index: partition.status().appliedIndex, term: status.term }
}

/** The change that removes a voter is committed by a majority of those before it, and the one who leaves is none of them. */
function assertMajorityWithout(status: PartitionStatus, replica: ReplicaId): void {
  const { incoming } = status.configuration
  const view = leaderView(status, () => true)
  const count = incoming.filter((id) => id !== replica && isReachable(view, id)).length
  if (count > incoming.length / 2) return
  const message = `partition ${status.partition} has ${incoming.length} voters, and ${count} of them are reachable besides replica ${replica}: a majority is required`
  throw new ClustorError('ERR_MEMBERSHIP_BUSY', message)
}

function heirOf(status: PartitionStatus, idle: readonly ReplicaId[]): ReplicaId {
  const step = handOver(
    leaderView(status, () => true),
    [...idle, status.replica],
  )
  if (step?.kind === 'hand-over') return step.to
  const message = `partition ${status.partition} has no other voter that could lead`
  throw new ClustorError('ERR_TRANSFER_REFUSED', message)
}

function memberRows({
  replica,
  leader,
  lastIndex,
  peers,
  configuration,
}: PartitionStatus): MemberRow[] {
  const own: MemberRow = { node: leader, replica, role: 'leader', lagEntries: 0, isActive: true }
  const others = peers
    .filter((peer) => peer.replica !== replica)
    .map((peer): MemberRow => ({
      node: peer.node,
      replica: peer.replica,
      role: configuration.learners.includes(peer.replica) ? 'learner' : 'voter',
      lagEntries: Math.max(0, lastIndex - peer.matchIndex),
      isActive: peer.recentActive,
    }))
  return [own, ...others]
}
