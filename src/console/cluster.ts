/** What the pages say and draw, worked out of the facts. Pure: the tests hold it against tables. */
import type { ClusterFacts, MemberFacts, NodeFacts, PartitionFacts } from './facts.js'
import { count, milliseconds, moment, share, spelled } from './words.js'

/** A partition on all nodes. */
export interface PartitionView {
  readonly name: string
  /** From the node that leads it in the newest term; null while nobody does. */
  readonly leader: PartitionFacts | null
  readonly leaderNode: string | null
  /** Why it takes no writes, to follow "It"; null while it does. */
  readonly obstacle: string | null
  /** By the order of the cluster's nodes; null where the partition does not live. */
  readonly members: readonly (MemberView | null)[]
}

export type MemberState = 'leads' | 'votes' | 'learns' | 'behind' | 'gone' | 'refuses' | 'slow'

export interface MemberView {
  readonly node: string
  readonly learns: boolean
  readonly state: MemberState
  /** What stands in the cell. */
  readonly seen: string
  /** The same for those who do not see it. */
  readonly said: string
  /** What a write takes on its disk, and on the way there and back; null while nobody writes. */
  readonly diskMs: number | null
  readonly networkMs: number | null
  readonly here: PartitionFacts | null
  readonly known: MemberFacts | null
}

/** Entries that a member may lack and still be in step, while writes are under way. */
const stepMax = 5_000
/** A disk that takes so many times as long as the leader's, and at least so long, holds writes up. */
const slowFactor = 4
const slowMsMin = 5
/** A longer second sentence would take a line of its own, and move the page. */
const headlineCharactersMax = 40

export function partitionsOf({ nodes, atMs }: ClusterFacts): PartitionView[] {
  const names = new Set(nodes.flatMap((node) => node.partitions.map(({ partition }) => partition)))
  const views = [...names].sort().map((name) => partitionView(name, nodes, atMs))
  return views.filter((view) => !isLeftOut(view, nodes))
}

/** A node with very many partitions does not list all that it leads; those are not without a leader. */
function isLeftOut({ leader, members }: PartitionView, nodes: readonly NodeFacts[]): boolean {
  const mayLead = (node: NodeFacts, at: number): boolean =>
    node.silentSinceMs === null &&
    node.partitionsLeftOut > 0 &&
    members[at] === null &&
    members.some((member) => member?.state === 'gone' || member?.here?.leader === node.node)
  const isMissed = members.some(
    (member) => member?.state !== 'gone' && member?.here?.leader === null,
  )
  return leader === null && !isMissed && nodes.some(mayLead)
}

/** How many partitions there are, with those that no node lists. */
export const partitionCount = (facts: ClusterFacts, views: readonly PartitionView[]): number =>
  facts.partitionCount === 0
    ? views.length + unlistedCount(facts)
    : Math.max(facts.partitionCount, views.length)

/** Partitions that have a leader which has no room to list them. */
function unlistedCount({ nodes }: ClusterFacts): number {
  const unlisted = ({ leads, partitions, silentSinceMs }: NodeFacts): number =>
    leads === undefined || silentSinceMs !== null
      ? 0
      : leads - partitions.filter(({ role }) => role === 'leader').length
  return nodes.reduce((sum, node) => sum + unlisted(node), 0)
}

/** Whether a member gives a reason to look at the partition. */
export const isIll = ({ members }: PartitionView): boolean =>
  members.some((member) => member !== null && !['leads', 'votes', 'learns'].includes(member.state))

function partitionView(name: string, nodes: readonly NodeFacts[], atMs: number): PartitionView {
  const parts = nodes.map((node) => ({
    node,
    here: node.partitions.find(({ partition }) => partition === name) ?? null,
  }))
  const leading = parts
    .filter(({ node, here }) => node.silentSinceMs === null && here?.role === 'leader')
    .sort((a, b) => (b.here?.term ?? 0) - (a.here?.term ?? 0))[0]
  const leader = leading?.here ?? null
  const leaderNode = leading?.node.node ?? null
  const members = parts.map(({ node, here }) => memberView(node, here, leader, atMs))
  return { name, leader, leaderNode, members, obstacle: obstacleOf(leader, members) }
}

/** Followers with full disks keep their leader in office, although it can commit nothing. */
function obstacleOf(
  leader: PartitionFacts | null,
  members: PartitionView['members'],
): string | null {
  if (leader === null) return 'has no leader'
  const refusing = members.flatMap((member) => (member?.state === 'refuses' ? member.node : []))
  const voters = leader.members.filter(({ learns }) => !learns)
  const able = voters.filter(({ node, isActive }) => isActive && !refusing.includes(node))
  const hasQuorum = able.length > voters.length / 2
  return leader.refuses ?? (hasQuorum ? null : 'has no quorum that can write')
}

function memberView(
  node: NodeFacts,
  here: PartitionFacts | null,
  leader: PartitionFacts | null,
  atMs: number,
): MemberView | null {
  const known = leader?.members.find((member) => member.node === node.node) ?? null
  const isMember = leader === null ? here !== null : known !== null
  if (!isMember) return null
  const learns = known?.learns ?? here?.role === 'learner'
  const view = (state: MemberState, seen: string, said: string): MemberView => ({
    node: node.node,
    learns,
    state,
    seen,
    said,
    ...timesOf(here, known),
    here,
    known,
  })
  const as = learns ? 'learner' : 'voter'
  if (node.silentSinceMs !== null) {
    return view('gone', '✕', `${as}, no answer since ${moment(node.silentSinceMs, atMs)}`)
  }
  const refuses = here?.refuses ?? null
  if (refuses !== null) return view('refuses', 'refuses', `${as}, ${refuses}`)
  if (leader === null) return view('behind', 'waits', `${as}, has no leader`)
  if (known !== null && here !== leader) return follower(view, as, { here, known, leader })
  const rate = count(leader.writesPerSecond)
  return view('leads', rate === '0' ? 'leader' : rate, `leader, ${rate} writes a second`)
}

function timesOf(
  here: PartitionFacts | null,
  known: MemberFacts | null,
): Pick<MemberView, 'diskMs' | 'networkMs'> {
  if (known?.write) {
    const { diskMs, heardMs } = known.write
    return { diskMs, networkMs: Math.max(0, heardMs - diskMs) }
  }
  // The leader does not answer itself, and one of an older version does not tell the answers.
  const diskMs = here === null ? null : ownDiskMs(here)
  return { diskMs, networkMs: known?.write === null ? null : (known?.roundTripMs ?? null) }
}

/** The disk stage ends with the quorum, so it is too short for a leader whose followers are faster. */
function ownDiskMs({ stages, diskMs }: PartitionFacts): number | null {
  if (stages === null) return diskMs
  return Math.max(stages.disk.medianMs, stages.quorum.medianMs === 0 ? (diskMs ?? 0) : 0)
}

function follower(
  view: (state: MemberState, seen: string, said: string) => MemberView,
  as: 'learner' | 'voter',
  {
    here,
    known,
    leader,
  }: { here: PartitionFacts | null; known: MemberFacts; leader: PartitionFacts },
): MemberView {
  if (known.snapshotIndex !== null)
    return view('behind', 'snapshot', `${as}, is receiving a snapshot`)
  if (!known.isActive) return view('gone', '✕', `${as}, does not answer its leader`)
  const missing = leader.commitIndex - known.matchIndex
  if (missing > stepMax) return view('behind', count(missing), `${as}, ${count(missing)} behind`)
  const diskMs = timesOf(here, known).diskMs ?? 0
  if (diskMs >= slowMsMin && diskMs > slowFactor * (ownDiskMs(leader) ?? Infinity)) {
    return view(
      'slow',
      `${milliseconds(diskMs)} ms`,
      `${as}, its disk takes ${milliseconds(diskMs)} ms`,
    )
  }
  return view(as === 'learner' ? 'learns' : 'votes', '', `${as}, in sync`)
}

/** The two sentences over the Overview: how it is, and what is not right. */
export function headline(facts: ClusterFacts): { readonly state: string; readonly wrong: string } {
  const views = partitionsOf(facts)
  const total = partitionCount(facts, views)
  const dead = views.filter(({ obstacle }) => obstacle !== null)
  const unlisted = unlistedCount(facts)
  const deadCount = total - unlisted - (views.length - dead.length)
  if (deadCount <= 0)
    return { state: failingState(facts) ?? wellState(views, total), wrong: reasonsInShort(facts) }
  const wrong = silenceOf(facts) ?? reasonsInShort(facts)
  if (deadCount === total) return { state: 'No partition accepts writes.', wrong }
  if (deadCount === 1 && dead[0]) return { state: `${dead[0].name} rejects writes.`, wrong }
  const many = unlisted > 0 ? `At least ${count(deadCount)}` : spelled(deadCount)
  const reject = deadCount === 1 ? 'rejects' : 'reject'
  return {
    state: `${many} of ${spelled(total).toLowerCase()} partitions ${reject} writes.`,
    wrong,
  }
}

/** A partition with a leader and a quorum may still fail every write. */
function failingState({ reasons }: ClusterFacts): string | null {
  const names = reasons.flatMap(({ failing = [] }) => failing)
  if (names.length === 0) return null
  return `Writes to ${names.length === 1 ? names.join() : `${count(names.length)} partitions`} are failing.`
}

function wellState([first]: readonly PartitionView[], total: number): string {
  if (first === undefined) return 'No partition is open yet.'
  return total === 1
    ? `${first.name} accepts writes.`
    : `All ${count(total)} partitions accept writes.`
}

/** It names the node that looks: that may be the one which is cut off, while the others go on. */
function silenceOf({ nodes, seenThrough }: ClusterFacts): string | null {
  const { length } = nodes.filter(({ silentSinceMs }) => silentSinceMs !== null)
  if (length === 0) return null
  return `${spelled(length)} of ${spelled(nodes.length).toLowerCase()} nodes ${length === 1 ? 'does' : 'do'} not answer ${seenThrough}.`
}

function reasonsInShort(facts: ClusterFacts): string {
  const reasons = facts.reasons.filter(({ isNote }) => isNote !== true)
  if (reasons.length > 1) return `${spelled(reasons.length)} problems need attention.`
  const sentence = reasons[0]?.sentence ?? ''
  return sentence.length > headlineCharactersMax ? 'One problem needs attention.' : sentence
}

/** The foot of the matrix. */
export function nodeFigures({ nodes }: ClusterFacts): { label: string; values: string[] }[] {
  const led = ({ partitions }: NodeFacts): number =>
    partitions.reduce((sum, each) => sum + (each.role === 'leader' ? each.writesPerSecond : 0), 0)
  const silent = (node: NodeFacts, text: string): string =>
    node.silentSinceMs === null ? text : '–'
  return [
    { label: 'writes/s', values: nodes.map((node) => silent(node, count(led(node)))) },
    {
      label: 'disk free',
      values: nodes.map((node) =>
        silent(node, node.diskFree === null ? '–' : share(node.diskFree)),
      ),
    },
    { label: 'version', values: nodes.map(({ version }) => version ?? '–') },
  ]
}
