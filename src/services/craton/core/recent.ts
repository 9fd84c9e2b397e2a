/** A cache of at least `count` of the newest values, and at most twice as many. It forgets half at once, because a Map passes over all
 *  that was deleted before it finds its oldest entry. */
export class Recent<Key, Value> {
  readonly #count: number
  #newer = new Map<Key, Value>()
  #older = new Map<Key, Value>()

  constructor(count: number) {
    this.#count = count
  }

  get(key: Key): Value | undefined {
    return this.#newer.get(key) ?? this.#older.get(key)
  }

  set(key: Key, value: Value): Value {
    if (this.#newer.size >= this.#count) {
      this.#older = this.#newer
      this.#newer = new Map()
    }
    this.#newer.set(key, value)
    return value
  }

  /** Changes the value of a key, if it is cached. */
  replace(key: Key, value: Value): void {
    if (this.#newer.has(key)) this.#newer.set(key, value)
    else if (this.#older.has(key)) this.#older.set(key, value)
  }

  delete(key: Key): void {
    this.#newer.delete(key)
    this.#older.delete(key)
  }

  clear(): void {
    this.#newer.clear()
    this.#older.clear()
  }
}
