/** A queue that runs empty keeps an array of up to this length: shortening one is a call into V8's runtime, and frees its memory. */
const keptLengthMax = 64

/** A queue with constant-time push and shift, for the hot paths where Array.shift would move everything. */
export class Fifo<Item> {
  #items: (Item | undefined)[] = []
  #head = 0
  #end = 0

  get length(): number {
    return this.#end - this.#head
  }

  push(item: Item): void {
    this.#items[this.#end++] = item
  }

  /** The oldest item, or undefined. */
  peek(): Item | undefined {
    return this.#head < this.#end ? this.#items[this.#head] : undefined
  }

  /** The item so many places after the oldest, or undefined. */
  at(position: number): Item | undefined {
    return this.#items[this.#head + position]
  }

  /** Removes and returns the oldest item, or undefined. */
  shift(): Item | undefined {
    if (this.#head === this.#end) return undefined
    const item = this.#items[this.#head]
    this.#items[this.#head++] = undefined
    if (this.#head === this.#end) this.#rewind()
    else if (this.#head >= 1024 && this.#head * 2 >= this.#end) this.#compact()
    return item
  }

  clear(): void {
    this.#items = []
    this.#head = this.#end = 0
  }

  /** Oldest first. */
  *[Symbol.iterator](): Iterator<Item> {
    for (let at = this.#head; at < this.#end; at++) yield this.#items[at] as Item
  }

  #rewind(): void {
    if (this.#items.length > keptLengthMax) this.#items = []
    this.#head = this.#end = 0
  }

  // Half of the array is behind the head, so each item is moved at most once on average.
  #compact(): void {
    this.#items = this.#items.slice(this.#head, this.#end)
    this.#end -= this.#head
    this.#head = 0
  }
}
