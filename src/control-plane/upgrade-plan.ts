/** Which node is to be restarted next in an upgrade, and why nobody will notice. Pure. */
import type { MemberRow, UpgradeReport } from './administration.js'

/** A node, as an upgrade sees it. */
export interface UpgradeNode {
  readonly node: string
  /** Of the package that it runs; null for a node that has not answered yet. */
  readonly version: string | null
  /** Whether it answers now. */
  readonly isThere: boolean
  /** The gates that it knows. */
  readonly gates: readonly string[]
}

/** Who holds a partition; null when no leader says so. */
export interface UpgradePartition {
  readonly partition: string
  readonly members: readonly MemberRow[] | null
}

/** What a plan is made from. */
export interface UpgradeView {
  readonly nodes: readonly UpgradeNode[]
  readonly partitions: readonly UpgradePartition[]
  /** The version that all are to run. */
  readonly to: string
  /** The gates that the cluster uses. */
  readonly openGates: readonly string[]
}

/** A voter that lacks at most so many entries has them a moment later. */
const lagEntriesMax = 10_000

/** Says which node comes next: the one that leads least, as soon as every partition can do without it. */
export function planUpgrade(view: UpgradeView): UpgradeReport {
  const { to, openGates } = view
  const nodes = view.nodes.map(({ gates: _, ...node }) => ({
    ...node,
    leads: ledBy(view, node.node),
  }))
  const known = new Set(view.nodes.flatMap(({ gates }) => gates))
  const closedGates = [...known].filter((gate) => !openGates.includes(gate)).sort()
  const late = nodes.filter(
    ({ node, version, isThere }) => version !== to || !isThere || lacksGates(view, node),
  )
  const isDone = late.length === 0
  const step = isDone ? { next: null, why: whatIsLeft(to, closedGates) } : nextStep(view, late)
  return { to, nodes, closedGates, isDone, ...step }
}

/** A program that embeds clustor may be upgraded while the version of clustor stays the same. */
function lacksGates({ nodes, to }: UpgradeView, name: string): boolean {
  const own = nodes.find(({ node }) => node === name)?.gates ?? []
  const isNewer = ({ version, gates }: UpgradeNode): boolean =>
    version === to && gates.length > own.length
  return nodes.some(isNewer)
}

function nextStep(
  view: UpgradeView,
  late: UpgradeReport['nodes'],
): Pick<UpgradeReport, 'next' | 'why'> {
  const silent = late.find(({ isThere }) => !isThere)
  if (silent !== undefined) {
    return { next: null, why: `${silent.node} does not answer: wait until it is back` }
  }
  const [{ node, leads } = { node: '', leads: 0 }] = late.toSorted(
    (a, b) => a.leads - b.leads || (a.node < b.node ? -1 : 1),
  )
  const obstacle = view.partitions.map((each) => obstacleOf(each, node)).find((why) => why !== null)
  if (obstacle !== undefined) return { next: null, why: obstacle }
  return { next: node, why: whyNow(view, node, leads) }
}

/** The newest of some versions, by their numbers; a version with a suffix comes before the one without. */
export const newestOf = (versions: readonly string[]): string | undefined =>
  versions.toSorted((a, b) => {
    const [[left = '', ...early], [right = '', ...late]] = [a.split('-'), b.split('-')]
    const byNumbers = left.localeCompare(right, 'en', { numeric: true })
    if (byNumbers !== 0 || early.length * late.length > 0) {
      return byNumbers || a.localeCompare(b, 'en', { numeric: true })
    }
    return late.length - early.length
  })[versions.length - 1]

const ledBy = ({ partitions }: UpgradeView, node: string): number =>
  partitions.filter(({ members }) => members?.some((each) => isLeader(each) && each.node === node))
    .length

const isLeader = ({ role }: MemberRow): boolean => role === 'leader'

/** What speaks against taking a node away for a moment. A partition of one or two voters waits in any case. */
function obstacleOf({ partition, members }: UpgradePartition, node: string): string | null {
  if (members === null) return `${partition} has no leader: wait until it has one`
  const voters = members.filter(({ role }) => role !== 'learner')
  const lacking = voters.filter((each) => each.node !== node && !isInStep(each))
  const left = voters.length - lacking.length - (voters.some((each) => each.node === node) ? 1 : 0)
  if (left > voters.length / 2 || lacking.length === 0) return null
  return `${partition} needs ${node} until ${lacking.map(nameOf).join(' and ')} ${lacking.length > 1 ? 'have' : 'has'} caught up`
}

const isInStep = ({ isActive, lagEntries }: MemberRow): boolean =>
  isActive && lagEntries <= lagEntriesMax

const nameOf = ({ node, replica }: MemberRow): string => node ?? `replica ${replica}`

function whyNow({ partitions, nodes }: UpgradeView, node: string, leads: number): string {
  const hasPause = partitions.some(({ members }) => {
    const voters = members?.filter(({ role }) => role !== 'learner') ?? []
    return voters.length <= 2 && voters.some((each) => each.node === node)
  })
  if (hasPause) return 'fewer than three nodes vote, so writes wait until it is back'
  const others = nodes.filter((each) => each.node !== node).map((each) => each.node)
  const handsOver =
    leads === 0 ? 'it leads nothing' : `it transfers its leaderships (${leads}) when it is stopped`
  return `${handsOver}, and ${others.join(', ')} are up to date`
}

const whatIsLeft = (to: string, closedGates: readonly string[]): string =>
  closedGates.length === 0
    ? `every node runs ${to}, and nothing is left to do`
    : `every node runs ${to}; a downgrade is possible until \`clustor upgrade finalize\``
