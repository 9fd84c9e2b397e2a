/** How the leader of a partition brings its membership to what is wanted: one change at a time, each safe to repeat. Pure. */
import type { LogIndex, ReplicaId } from '../base/ids.js'
import type {
  MembershipChange,
  MembershipConfiguration,
  ReplicaChange,
} from '../raft/membership.js'

/** Who is to belong to a partition, and as what. */
export interface WantedMembers {
  readonly voters: readonly ReplicaId[]
  readonly learners: readonly ReplicaId[]
}

/** What a leader sees of its partition. */
export interface LeaderView {
  readonly self: ReplicaId
  readonly configuration: MembershipConfiguration
  readonly lastIndex: LogIndex
  readonly peers: readonly PeerView[]
}

/** What a leader knows of another replica. */
export interface PeerView {
  readonly replica: ReplicaId
  readonly matchIndex: LogIndex
  /** Whether it was heard of late. */
  readonly isActive: boolean
  /** Whether messages to it were lost since. It may be back in a moment, so it neither counts for a majority nor as absent. */
  readonly isUnreachable: boolean
}

/** What a change of members is planned from. */
export interface PlanningView extends LeaderView {
  /** The silent members that are taken for gone. Any other may be healthy, and only not heard yet. */
  readonly absent: readonly ReplicaId[]
}

/** What a leader does next. */
export type MembershipStep =
  | { readonly kind: 'settled' }
  | { readonly kind: 'change'; readonly change: MembershipChange }
  /** The leader itself is to go or to lose its vote: another one goes on. */
  | { readonly kind: 'hand-over'; readonly to: ReplicaId }
  /** @param late replicas that have to catch up first. */
  | { readonly kind: 'wait'; readonly why: string; readonly late?: readonly ReplicaId[] }

/** A learner that lacks at most so many entries would hold up no commit. */
const lagEntriesMax = 10_000

/** The next step: learners come first, votes when they have caught up, and who is not wanted goes last, so that no moment has
 *  fewer copies than before. No step leaves a configuration whose majority is not there. */
export function nextMembershipStep(view: PlanningView, wanted: WantedMembers): MembershipStep {
  const { configuration } = view
  if (configuration.outgoing.length > 0) return wait('a joint configuration change is in progress')
  return (
    addition(view, wanted) ??
    removalOfAbsent(view, wanted) ??
    promotion(view, wanted) ??
    demotion(view, wanted) ??
    removal(view, wanted) ??
    latecomer(view, wanted) ?? { kind: 'settled' }
  )
}

/** A leader that is to be idle hands over to the voter that has most of the log; undefined while it may lead, or nobody else can. */
export function handOver(view: LeaderView, idle: readonly ReplicaId[]): MembershipStep | undefined {
  if (!idle.includes(view.self)) return undefined
  const [heir] = view.peers
    .filter(({ replica }) => view.configuration.incoming.includes(replica))
    .filter(({ replica }) => !idle.includes(replica) && hasCaughtUp(view, replica))
    .sort((a, b) => b.matchIndex - a.matchIndex)
  return heir && { kind: 'hand-over', to: heir.replica }
}

type MaybeStep = MembershipStep | undefined

function addition({ configuration }: LeaderView, wanted: WantedMembers): MaybeStep {
  const members = new Set([...configuration.incoming, ...configuration.learners])
  const missing = [...wanted.voters, ...wanted.learners].find((id) => !members.has(id))
  return missing === undefined ? undefined : change('add-learner', missing)
}

/** Promoting its successor first would raise the majority while the absent voter still counts: one more failure would stop the partition. */
function removalOfAbsent(view: PlanningView, wanted: WantedMembers): MaybeStep {
  const absent = leavingVoters(view, wanted).find((id) => view.absent.includes(id))
  const step = absent === undefined ? undefined : withoutVote(view, 'remove', absent, [])
  return step?.kind === 'change' ? step : undefined
}

function promotion(view: PlanningView, wanted: WantedMembers): MaybeStep {
  const ready = view.configuration.learners.find(
    (id) => wanted.voters.includes(id) && hasCaughtUp(view, id),
  )
  if (ready === undefined) return undefined
  // Each of these either answers soon, or turns out to be absent and is removed first.
  const late = leavingVoters(view, wanted).filter(
    (id) => !isActive(view, id) && !view.absent.includes(id),
  )
  if (late.length > 0)
    return { kind: 'wait', why: `replica ${late.join(', ')} has not answered yet`, late }
  return ifMajorityIsThere(view, [...view.configuration.incoming, ready], 'add-voter', ready)
}

function demotion(view: PlanningView, { voters, learners }: WantedMembers): MaybeStep {
  const voter = dispensable(
    view,
    voters,
    view.configuration.incoming.filter((id) => learners.includes(id)),
  )
  return voter === undefined ? undefined : withoutVote(view, 'add-learner', voter, learners)
}

function removal(view: PlanningView, { voters, learners }: WantedMembers): MaybeStep {
  const { incoming, learners: present } = view.configuration
  const isUnwanted = (id: ReplicaId): boolean => !voters.includes(id) && !learners.includes(id)
  const learner = present.find(isUnwanted)
  if (learner !== undefined) return change('remove', learner)
  const unwanted = incoming.filter(isUnwanted)
  const next = dispensable(view, voters, unwanted)
  return next === undefined ? undefined : withoutVote(view, 'remove', next, unwanted)
}

/** A voter that is gone adds nothing while its successor catches up; one that is there still does. */
function dispensable(
  view: PlanningView,
  wanted: readonly ReplicaId[],
  unwanted: readonly ReplicaId[],
): ReplicaId | undefined {
  const isComplete = wanted.every((id) => view.configuration.incoming.includes(id))
  if (!isComplete) return unwanted.find((id) => view.absent.includes(id))
  return unwanted.find((id) => !isActive(view, id)) ?? unwanted[0]
}

function latecomer({ configuration }: LeaderView, { voters }: WantedMembers): MaybeStep {
  const late = configuration.learners.filter((id) => voters.includes(id))
  const why = `replica ${late.join(', ')} has not caught up`
  return late.length === 0 ? undefined : { kind: 'wait', why, late }
}

function withoutVote(
  view: LeaderView,
  kind: ReplicaChange['kind'],
  id: ReplicaId,
  leaving: readonly ReplicaId[],
): MembershipStep {
  const { incoming } = view.configuration
  if (id !== view.self) {
    const remaining = incoming.filter((voter) => voter !== id)
    return ifMajorityIsThere(view, remaining, kind, id)
  }
  const heirs = incoming.filter((voter) => !leaving.includes(voter) && hasCaughtUp(view, voter))
  const [to] = heirs.filter((voter) => voter !== id)
  return to === undefined ? wait('no other voter can lead') : { kind: 'hand-over', to }
}

function ifMajorityIsThere(
  view: LeaderView,
  voters: readonly ReplicaId[],
  kind: ReplicaChange['kind'],
  id: ReplicaId,
): MembershipStep {
  const activeCount = voters.filter((voter) => isReachable(view, voter)).length
  if (activeCount > voters.length / 2) return change(kind, id)
  const why = `only ${activeCount} of the ${voters.length} voters would be reachable without replica ${id}`
  return { kind: 'wait', why, late: voters.filter((voter) => !isReachable(view, voter)) }
}

const leavingVoters = (view: LeaderView, { voters, learners }: WantedMembers): ReplicaId[] =>
  view.configuration.incoming.filter((id) => !voters.includes(id) && !learners.includes(id))

const isActive = ({ self, peers }: LeaderView, id: ReplicaId): boolean =>
  id === self || peers.some(({ replica, isActive: active }) => replica === id && active)

/** Whether a replica counts for a majority. */
export const isReachable = (view: LeaderView, id: ReplicaId): boolean =>
  isActive(view, id) && !view.peers.some((peer) => peer.replica === id && peer.isUnreachable)

const hasCaughtUp = (view: LeaderView, id: ReplicaId): boolean =>
  isReachable(view, id) &&
  view.peers.some(
    ({ replica, matchIndex }) =>
      replica === id && matchIndex > 0 && view.lastIndex - matchIndex <= lagEntriesMax,
  )

const change = (kind: ReplicaChange['kind'], id: ReplicaId): MembershipStep => ({
  kind: 'change',
  change: { transition: 'auto', changes: [{ kind, id }] },
})

const wait = (why: string): MembershipStep => ({ kind: 'wait', why })
