/** Looks up partitions among thousands. The lists of a `ControlState` are immutable, and share the rows that have not changed. */
import type { ControlPartition, ControlState } from './control-state.js'

type Partitions = ControlState['partitions']

/** A row that was replaced is in both lists. */
interface Difference {
  readonly removed: Partitions
  readonly added: Partitions
}

interface Index {
  readonly byName: Map<string, ControlPartition>
  readonly loads: Map<string, number>
}

const indexes = new WeakMap<Partitions, Index>()

export const partitionIn = (
  { partitions }: Pick<ControlState, 'partitions'>,
  name: string,
): ControlPartition | undefined => indexOf(partitions).byName.get(name)

/** How many partitions each node is to hold, of those that are placed. */
export const loadsOf = ({ partitions }: ControlState): Map<string, number> =>
  new Map(indexOf(partitions).loads)

/** Updates the index of a list for its successor, which is cheaper than making another. */
export function moveIndex(before: Partitions, after: Partitions): void {
  const index = indexes.get(before)
  if (index === undefined || indexes.has(after)) return
  indexes.delete(before)
  indexes.set(after, update(index, differenceOf(before, after)))
}

/** What to remove from one list, and then to add, to get the rows of another. It is minimal if new rows come last. */
export function differenceOf(before: Partitions, after: Partitions): Difference {
  const removed: ControlPartition[] = []
  const added: ControlPartition[] = []
  let position = 0
  for (const row of after) {
    let old = before[position++]
    for (; old !== undefined && old !== row; old = before[position++]) {
      removed.push(old)
      if (old.name === row.name) break
    }
    if (old !== row) added.push(row)
  }
  return { removed: removed.concat(before.slice(position)), added }
}

function indexOf(partitions: Partitions): Index {
  const known = indexes.get(partitions)
  if (known !== undefined) return known
  const index = update({ byName: new Map(), loads: new Map() }, { removed: [], added: partitions })
  indexes.set(partitions, index)
  return index
}

function update(index: Index, { removed, added }: Difference): Index {
  const { byName, loads } = index
  for (const { name, members } of removed) {
    byName.delete(name)
    for (const node of members) loads.set(node, (loads.get(node) ?? 0) - 1)
  }
  for (const row of added) {
    byName.set(row.name, row)
    for (const node of row.members) loads.set(node, (loads.get(node) ?? 0) + 1)
  }
  return index
}
