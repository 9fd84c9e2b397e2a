/** Spreads items, each of which is on a few nodes, over the nodes. Pure.
 *
 *  The result is optimal by these criteria, in this order: no item has more copies in one zone than it must; the sum of the squares of
 *  the nodes' counts is smallest; the fewest copies change their node. This is a minimum-cost flow, solved by successive shortest
 *  paths. The graph has only the nodes: an edge is the cheapest item that could go from one to the other. Longer paths matter, because
 *  an empty node may only be able to take from a node that must in turn take from the crowded one.
 *
 *  Free space is handled greedily, so the result may be less than optimal where it runs out. */

export interface SpreadNode {
  readonly node: string
  /** How many more bytes it can take. A copy that leaves frees nothing, because it stays in the trash. */
  readonly roomBytes: number
}

export interface SpreadItem {
  /** Where it is. Nodes that take no part keep their copies. */
  readonly at: readonly string[]
  /** The places that cost no move; by default `at`. */
  readonly origin?: readonly string[]
  readonly bytes: number
  readonly mayLeave: (node: string) => boolean
  readonly mayEnter: (node: string) => boolean
}

/** The empty string for a node that shares its zone with no other. */
export type ZoneOf = (node: string) => string

/** A long computation. It yields often, so that its caller can let other work run. */
export type Computation<Result> = Generator<void, Result, void>

/** @returns the nodes of each item. Of equally good items, the smallest moves, and then the first. */
export function* spread(
  items: readonly SpreadItem[],
  nodes: readonly SpreadNode[],
  zoneOf: ZoneOf,
): Computation<readonly (readonly string[])[]> {
  const placed = items.map((item): Placed => ({ ...item, origin: item.origin ?? item.at }))
  const bySize = placed.toSorted((a, b) => a.bytes - b.bytes)
  yield* new Spreading(bySize, nodes, zoneOf).run()
  return placed.map(({ at }) => at)
}

/** By how much a move changes the number of pairs of copies that share a zone. */
export function zoneCost(at: readonly string[], from: string, to: string, zoneOf: ZoneOf): number {
  const others = at.filter((node) => node !== from).map(zoneOf)
  const sharing = (zone: string): number =>
    zone === '' ? 0 : others.filter((each) => each === zone).length
  return sharing(zoneOf(to)) - sharing(zoneOf(from))
}

interface Placed extends SpreadItem {
  at: readonly string[]
  readonly origin: readonly string[]
}

interface Vertex {
  readonly node: string
  roomBytes: number
  count: number
  /** By target: the items that could go there, in sets for one move less, as many, and one more. */
  readonly edges: Map<Vertex, readonly Set<Placed>[]>
}

interface Hop {
  readonly item: Placed
  readonly from: Vertex
  readonly to: Vertex
}

interface Path {
  /** The change in the number of moves. */
  readonly cost: number
  readonly hops: readonly Hop[]
}

class Spreading {
  readonly #items: readonly Placed[]
  readonly #vertices: readonly Vertex[]
  readonly #zoneOf: ZoneOf

  constructor(items: readonly Placed[], nodes: readonly SpreadNode[], zoneOf: ZoneOf) {
    this.#items = items
    this.#zoneOf = zoneOf
    this.#vertices = nodes.map(({ node, roomBytes }) => {
      const count = items.filter(({ at }) => at.includes(node)).length
      return { node, roomBytes, count, edges: new Map() }
    })
    for (const { edges } of this.#vertices) {
      for (const to of this.#vertices) edges.set(to, [new Set(), new Set(), new Set()])
    }
  }

  *run(): Computation<void> {
    for (const item of this.#items) {
      for (let hop = this.#betterZone(item); hop; hop = this.#betterZone(item)) carryOut(hop)
      for (const set of this.#setsOf(item)) set.add(item)
      yield
    }
    for (let path = this.#bestPath(); path; path = this.#bestPath()) {
      for (const hop of path.hops) {
        for (const set of this.#setsOf(hop.item)) set.delete(hop.item)
        carryOut(hop)
        for (const set of this.#setsOf(hop.item)) set.add(hop.item)
      }
      yield
    }
  }

  #hopsOf(item: Placed): Hop[] {
    const { at, origin, mayLeave, mayEnter } = item
    const sources = this.#vertices.filter(({ node }) => at.includes(node) && mayLeave(node))
    const targets = this.#vertices.filter(
      ({ node }) => !at.includes(node) && (origin.includes(node) || mayEnter(node)),
    )
    return sources.flatMap((from) => targets.map((to) => ({ item, from, to })))
  }

  #zoneCostOf({ item, from, to }: Hop): number {
    return zoneCost(item.at, from.node, to.node, this.#zoneOf)
  }

  #betterZone(item: Placed): Hop | undefined {
    return this.#hopsOf(item)
      .filter((hop) => this.#zoneCostOf(hop) < 0 && fits(item, hop.to))
      .sort((a, b) => this.#zoneCostOf(a) - this.#zoneCostOf(b))[0]
  }

  /** The sets of `edges` to which an item belongs where it is now. */
  #setsOf(item: Placed): Set<Placed>[] {
    const moves = ({ node }: Vertex): number => (item.origin.includes(node) ? 0 : 1)
    return this.#hopsOf(item)
      .filter((hop) => this.#zoneCostOf(hop) === 0)
      .flatMap(({ from, to }) => from.edges.get(to)?.[1 + moves(to) - moves(from)] ?? [])
  }

  /** The path that evens out the largest difference, or else one that saves moves. */
  #bestPath(): Path | undefined {
    let best: { readonly gain: number; readonly path: Path } | undefined
    for (const [from, paths] of this.#shortestPaths()) {
      for (const [to, path] of paths) {
        const gain = from.count - to.count - 1
        if (gain < 0 || (gain === 0 && path.cost >= 0)) continue
        const isBetter =
          best === undefined ||
          gain > best.gain ||
          (gain === best.gain && isShorter(path.cost, path.hops.length, best.path))
        if (isBetter) best = { gain, path }
      }
    }
    return best?.path
  }

  /** Floyd-Warshall. Only shortest paths are ever carried out, so no cycle has a negative cost. Preferring fewer hops keeps one item
   *  from making two hops that are each allowed by the zones, but not both. */
  #shortestPaths(): Map<Vertex, Map<Vertex, Path>> {
    const all = new Map(this.#vertices.map((from) => [from, directPaths(from)]))
    for (const [via, onward] of all) {
      for (const [from, paths] of all) {
        const first = paths.get(via)
        if (first === undefined) continue
        for (const [to, second] of onward) {
          const [cost, length] = [first.cost + second.cost, first.hops.length + second.hops.length]
          if (to !== from && isShorter(cost, length, paths.get(to)))
            paths.set(to, { cost, hops: [...first.hops, ...second.hops] })
        }
      }
    }
    return all
  }
}

function directPaths(from: Vertex): Map<Vertex, Path> {
  const paths = new Map<Vertex, Path>()
  for (const [to, sets] of from.edges) {
    for (const [position, set] of sets.entries()) {
      const item = paths.has(to) ? undefined : firstThatFits(set, to)
      if (item !== undefined) paths.set(to, { cost: position - 1, hops: [{ item, from, to }] })
    }
  }
  return paths
}

/** Drops the items before it, because room never grows. */
function firstThatFits(items: Set<Placed>, to: Vertex): Placed | undefined {
  for (const item of items) {
    if (fits(item, to)) return item
    items.delete(item)
  }
  return undefined
}

const fits = ({ origin, bytes }: Placed, { node, roomBytes }: Vertex): boolean =>
  origin.includes(node) || bytes <= roomBytes

const isShorter = (cost: number, length: number, than: Path | undefined): boolean =>
  than === undefined || cost < than.cost || (cost === than.cost && length < than.hops.length)

function carryOut({ item, from, to }: Hop): void {
  item.at = item.at.map((node) => (node === from.node ? to.node : node))
  from.count -= 1
  to.count += 1
  if (!item.origin.includes(to.node)) to.roomBytes -= item.bytes
}
