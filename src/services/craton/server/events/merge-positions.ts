import type { PositionRange } from '../../store/postings.js'

/** The union of several lists of positions. Each comes in groups, in the order of the range, and so does the result. */
export async function* mergePositions(
  lists: readonly AsyncIterator<number[], void>[],
  { isBackward }: Pick<PositionRange, 'isBackward'>,
): AsyncGenerator<number[], void> {
  const compare = (a: number, b: number): number => (isBackward ? b - a : a - b)
  const pending = new Map(lists.map((list) => [list, [] as number[]]))
  for (;;) {
    for (const [list, positions] of pending) {
      const group = positions.length > 0 ? positions : await nextGroup(list)
      if (group === null) pending.delete(list)
      else pending.set(list, group)
    }
    // Beyond the earliest end of a group, its list may have more to come.
    const [bound] = [...pending.values()].flatMap((group) => group.slice(-1)).sort(compare)
    if (bound === undefined) return
    const merged = [...pending.values()].flatMap((group) =>
      group.splice(0, group.findLastIndex((position) => compare(position, bound) <= 0) + 1),
    )
    yield [...new Set(merged)].sort(compare)
  }
}

/** The next group that is not empty; null at the end. */
async function nextGroup(list: AsyncIterator<number[], void>): Promise<number[] | null> {
  for (let next = await list.next(); next.done !== true; next = await list.next())
    if (next.value.length > 0) return next.value
  return null
}
