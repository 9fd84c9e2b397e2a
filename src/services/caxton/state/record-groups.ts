interface Group<Item> {
  /** The oldest comes first. */
  readonly items: Set<Item>
  bytes: number
}

/** Records in named groups, with the size of each. Nothing depends on the order in which the groups were created, so a replica that
 *  has loaded a snapshot evicts the same records as the others. */
export class RecordGroups<Item extends { readonly bytes: number }> {
  readonly #groups = new Map<string, Group<Item>>()
  #bytes = 0
  #count = 0

  get bytes(): number {
    return this.#bytes
  }

  get count(): number {
    return this.#count
  }

  get(name: string): Readonly<Group<Item>> | undefined {
    return this.#groups.get(name)
  }

  names(): string[] {
    return [...this.#groups.keys()].sort()
  }

  itemsOf(name: string): Iterable<Item> {
    return this.#groups.get(name)?.items ?? []
  }

  all(): Item[] {
    return this.names().flatMap((name) => [...this.itemsOf(name)])
  }

  /** The name of the group with the most bytes. */
  largest(): string {
    let [largest, most] = ['', -1]
    for (const [name, { bytes }] of this.#groups)
      if (bytes > most || (bytes === most && name < largest)) [largest, most] = [name, bytes]
    return largest
  }

  add(name: string, item: Item): void {
    const group = this.#groups.get(name) ?? { items: new Set<Item>(), bytes: 0 }
    if (group.items.size === 0) this.#groups.set(name, group)
    group.items.add(item)
    group.bytes += item.bytes
    this.#bytes += item.bytes
    this.#count += 1
  }

  delete(name: string, item: Item): void {
    const group = this.#groups.get(name)
    if (group?.items.delete(item) !== true) return
    group.bytes -= item.bytes
    this.#bytes -= item.bytes
    this.#count -= 1
    if (group.items.size === 0) this.#groups.delete(name)
  }
}
