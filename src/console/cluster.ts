/** What the pages say and draw, worked out of the facts. Pure: the tests hold it against tables. */
import type { ClusterFacts, MemberFacts, NodeFacts, PartitionFacts } from './facts.js'
import { clock, count, milliseconds, share, spelled } from './words.js'

/** A partition on all nodes. */
export interface PartitionView {
  readonly name: string
  /** From the node that leads it in the newest term; null while nobody does. */
  readonly leader: PartitionFacts | null
  readonly leaderNode: string | null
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

export function partitionsOf({ nodes }: ClusterFacts): PartitionView[] {
  const names = new Set(nodes.flatMap((node) => node.partitions.map(({ partition }) => partition)))
  const views = [...names].sort().map((name) => partitionView(name, nodes))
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
export function partitionCount({ nodes }: ClusterFacts, views: readonly PartitionView[]): number {
  const unlisted = ({ leads, partitions, silentSinceMs }: NodeFacts): number =>
    leads === undefined || silentSinceMs !== null
      ? 0
      : leads - partitions.filter(({ role }) => role === 'leader').length
  return nodes.reduce((sum, node) => sum + unlisted(node), views.length)
}

/** Whether a member gives a reason to look at the partition. */
export const isIll = ({ members }: PartitionView): boolean =>
  members.some((member) => member !== null && !['leads', 'votes', 'learns'].includes(member.state))

function partitionView(name: string, nodes: readonly NodeFacts[]): PartitionView {
  const parts = nodes.map((node) => ({
    node,
    here: node.partitions.find(({ partition }) => partition === name) ?? null,
  }))
  const leading = parts
    .filter(({ node, here }) => node.silentSinceMs === null && here?.role === 'leader')
    .sort((a, b) => (b.here?.term ?? 0) - (a.here?.term ?? 0))[0]
  const leader = leading?.here ?? null
  return {
    name,
    leader,
    leaderNode: leading?.node.node ?? null,
    members: parts.map(({ node, here }) => memberView(node, here, leader, leading?.node.node)),
  }
}

function memberView(
  node: NodeFacts,
  here: PartitionFacts | null,
  leader: PartitionFacts | null,
  leaderNode: string | undefined,
): MemberView | null {
  const known = leader?.members.find((member) => member.node === node.node) ?? null
  if (here === null && known === null) return null
  const learns = known?.learns ?? false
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
  const as = learns ? 'learns' : 'votes'
  if (node.silentSinceMs !== null) {
    return view('gone', '✕', `${as}, no answer since ${clock(node.silentSinceMs)}`)
  }
  const refuses = here?.refuses ?? null
  if (refuses !== null) return view('refuses', 'refuses', `${as}, ${refuses}`)
  if (node.node === leaderNode) {
    const rate = count(leader?.writesPerSecond ?? 0)
    return view('leads', rate === '0' ? 'leads' : rate, `leads, ${rate} writes a second`)
  }
  if (leader === null) return view('behind', 'waits', `${as}, knows no leader`)
  return follower(view, as, { here, known, leader })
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
  as: 'learns' | 'votes',
  {
    here,
    known,
    leader,
  }: { here: PartitionFacts | null; known: MemberFacts | null; leader: PartitionFacts },
): MemberView {
  if ((known?.snapshotIndex ?? null) !== null)
    return view('behind', 'snapshot', `${as}, gets its snapshot`)
  const missing = leader.commitIndex - (known?.matchIndex ?? here?.durableIndex ?? 0)
  if (missing > stepMax) return view('behind', count(missing), `${as}, ${count(missing)} behind`)
  const diskMs = timesOf(here, known).diskMs ?? 0
  if (diskMs >= slowMsMin && diskMs > slowFactor * (timesOf(leader, null).diskMs ?? 0)) {
    return view(
      'slow',
      `${milliseconds(diskMs)} ms`,
      `${as}, its disk takes ${milliseconds(diskMs)} ms`,
    )
  }
  return view(as, '', `${as}, in step`)
}

/** The two sentences over the Overview: how it is, and what is not right. */
export function headline(facts: ClusterFacts): { readonly state: string; readonly wrong: string } {
  const partitions = partitionsOf(facts)
  const dead = partitions.filter(({ leader }) => leader === null || leader.refuses !== null)
  const { length } = facts.reasons
  const wrong =
    length === 1
      ? 'One thing is not as it should be.'
      : `${spelled(length)} things are not as they should be.`
  return {
    state: stateOf(partitions, dead, partitionCount(facts, partitions)),
    wrong: length === 0 ? '' : wrong,
  }
}

function stateOf(
  partitions: readonly PartitionView[],
  dead: readonly PartitionView[],
  total: number,
): string {
  const [first] = dead
  if (partitions.length === 0) return 'No partition is open yet.'
  if (dead.length === total) return 'Nothing takes writes.'
  if (first !== undefined) {
    return dead.length === 1
      ? `${first.name} takes no writes.`
      : `${spelled(dead.length)} of ${count(total)} partitions take no writes.`
  }
  return total === 1
    ? `${partitions[0]?.name ?? ''} takes writes.`
    : `All ${count(total)} partitions take writes.`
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
