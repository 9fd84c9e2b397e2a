/** Which nodes hold a partition: spread over zones, then where the fewest bytes are. Pure. */
import type { ControlNode } from './control-state.js'

/** What whoever asks has seen of a node; nodes without a view are taken as empty and well. */
export interface NodeView {
  readonly node: string
  /** Of all logs and snapshots there. */
  readonly bytes: number
  /** Why it can take no copy, as far as that is seen from outside: it does not answer, its disk is full. */
  readonly whyNot: string | null
}

/** What is to be placed. */
export interface PlacementRequest {
  readonly nodes: readonly ControlNode[]
  /** How many partitions each node is to hold already, by name. */
  readonly loads: ReadonlyMap<string, number>
  readonly views: readonly NodeView[]
  /** Nodes that hold it and go on. */
  readonly kept: readonly string[]
  readonly count: number
}

/** Why a node gets no copy. */
export interface PlacementObstacle {
  readonly node: string
  readonly why: string
}

/** The nodes that are to hold the partition. There are fewer than wanted when the obstacles say why. */
export interface Placement {
  readonly members: readonly string[]
  readonly obstacles: readonly PlacementObstacle[]
}

/** Sizes count as equal if they differ by no more than these bytes, or this share. */
const similar = { bytes: 64 * 2 ** 20, share: 0.1 }

/** Gives nodes of a similar size the same one, so that their numbers of partitions decide. Those are exact, whereas sizes are seconds
 *  old: a burst of creations would all go to the same nodes. It runs before a command is proposed, so it needs no gate. */
export function levelSizes(views: readonly NodeView[]): NodeView[] {
  let level = -Infinity
  return views
    .toSorted((a, b) => a.bytes - b.bytes)
    .map((view) => {
      if (view.bytes - level > Math.max(similar.bytes, level * similar.share)) level = view.bytes
      return { ...view, bytes: level }
    })
}

/** Chooses one node after the other, so that each one is the best beside those before it. */
export function placePartition(request: PlacementRequest): Placement {
  const newest = [...new Map(request.nodes.map((node) => [node.node, node])).values()]
  const members = [...request.kept]
  const others = newest.filter(({ node }) => !members.includes(node))
  const free = others.filter((node) => obstacleOf(node, request) === null)
  while (members.length < request.count && free.length > 0) {
    const ranked = [...free].sort(byPreference(request, zonesOf(newest, members)))
    const [best] = ranked as [ControlNode]
    free.splice(free.indexOf(best), 1)
    members.push(best.node)
  }
  const obstacles = others.flatMap((node) => {
    const why = obstacleOf(node, request)
    return why === null ? [] : [{ node: node.node, why }]
  })
  return { members, obstacles }
}

/** For people: what each node that could not be taken said. */
export const obstacleText = (obstacles: readonly PlacementObstacle[]): string =>
  obstacles.map(({ node, why }) => `${node} ${why}`).join('; ')

function obstacleOf({ node, state }: ControlNode, { views }: PlacementRequest): string | null {
  if (state === 'drained') return 'is drained'
  if (state === 'leaving') return 'leaves the cluster'
  return views.find((view) => view.node === node)?.whyNot ?? null
}

const zonesOf = (nodes: readonly ControlNode[], names: readonly string[]): readonly string[] =>
  nodes.filter(({ node }) => names.includes(node)).map(({ zone }) => zone)

function byPreference({ views, loads }: PlacementRequest, zones: readonly string[]) {
  const copiesIn = ({ zone }: ControlNode): number =>
    zone === '' ? 0 : zones.filter((each) => each === zone).length
  const bytesOf = ({ node }: ControlNode): number =>
    views.find((view) => view.node === node)?.bytes ?? 0
  const loadOf = ({ node }: ControlNode): number => loads.get(node) ?? 0
  return (a: ControlNode, b: ControlNode): number =>
    copiesIn(a) - copiesIn(b) || bytesOf(a) - bytesOf(b) || loadOf(a) - loadOf(b) || order(a, b)
}

const order = (a: ControlNode, b: ControlNode): number => (a.node < b.node ? -1 : 1)
