/** Appends an item. The first `push` to an empty list reserves 17 places, but most lists of a lane hold one item. */
export function appended<Item>(list: Item[], item: Item): Item[] {
  if (list.length === 0) return [item]
  list.push(item)
  return list
}

export function removeFrom<Item>(list: Item[], item: Item): void {
  const position = list.indexOf(item)
  if (position >= 0) list.splice(position, 1)
}

export function addTo<Item>(lists: Map<string, Item[]>, key: string, item: Item): void {
  if (lists.get(key)?.push(item) === undefined) lists.set(key, [item])
}
