/** An item that is in at most one `LinkedList`, which alone writes these fields. */
export interface Linked<Item> {
  previous: Item | null
  next: Item | null
}

/** Items in the order in which they were added. Unlike a `Set`, it allocates nothing and keeps no removed item alive. */
export class LinkedList<Item extends Linked<Item>> {
  #first: Item | null = null
  #last: Item | null = null
  #length = 0

  get length(): number {
    return this.#length
  }

  push(item: Item): void {
    item.previous = this.#last
    if (this.#last === null) this.#first = item
    else this.#last.next = item
    this.#last = item
    this.#length += 1
  }

  /** @param item must be in this list. */
  remove(item: Item): void {
    const { previous, next } = item
    if (previous === null) this.#first = next
    else previous.next = next
    if (next === null) this.#last = previous
    else next.previous = previous
    item.previous = item.next = null
    this.#length -= 1
  }

  toArray(): Item[] {
    const items: Item[] = []
    for (let item = this.#first; item !== null; item = item.next) items.push(item)
    return items
  }
}
