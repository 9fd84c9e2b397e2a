/** An item that knows its place in a heap; -1 while it is in none. */
export interface HeapItem {
  position: number
}

/** A binary min-heap whose items can be moved and removed in logarithmic time. */
export class Heap<Item extends HeapItem> {
  readonly #items: Item[] = []
  readonly #isBefore: (a: Item, b: Item) => boolean

  constructor(isBefore: (a: Item, b: Item) => boolean) {
    this.#isBefore = isBefore
  }

  get first(): Item | undefined {
    return this.#items[0]
  }

  /** In no particular order. */
  get items(): readonly Item[] {
    return this.#items
  }

  /** Adds an item, or moves one whose key has changed. */
  place(item: Item): void {
    if (item.position < 0) item.position = this.#items.push(item) - 1
    this.#siftUp(item)
    this.#siftDown(item)
  }

  remove(item: Item): void {
    const { position } = item
    if (position < 0) return
    item.position = -1
    const last = this.#items.pop() as Item
    if (last === item) return
    this.#put(last, position)
    this.place(last)
  }

  #siftUp(item: Item): void {
    while (item.position > 0) {
      const parent = this.#items[(item.position - 1) >> 1] as Item
      if (!this.#isBefore(item, parent)) return
      this.#swap(item, parent)
    }
  }

  #siftDown(item: Item): void {
    for (let at = 2 * item.position + 1; at < this.#items.length; at = 2 * item.position + 1) {
      const left = this.#items[at] as Item
      const right = this.#items[at + 1]
      const child = right !== undefined && this.#isBefore(right, left) ? right : left
      if (!this.#isBefore(child, item)) return
      this.#swap(item, child)
    }
  }

  #swap(a: Item, b: Item): void {
    const { position } = a
    this.#put(a, b.position)
    this.#put(b, position)
  }

  #put(item: Item, position: number): void {
    this.#items[position] = item
    item.position = position
  }
}
