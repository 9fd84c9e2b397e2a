interface Bounds<Value> {
  readonly countMax: number
  readonly bytesMax: number
  readonly bytesOf: (value: Value) => number
}

class JsonText {
  readonly #value: unknown

  constructor(value: unknown) {
    this.#value = value
  }

  toJSON(): string {
    return JSON.stringify(this.#value)
  }
}

type SavedEntry = readonly [key: string, value: JsonText]

/** Keeps the latest entries of its kind, within a number and a sum of bytes. Replicated: what it forgets depends on nothing but
 *  what was put in. */
export class Shelf<Value> {
  readonly #bounds: Bounds<Value>
  readonly #values = new Map<string, Value>()
  #bytes = 0
  /** Kept between evictions: a new iterator would step over every entry that was deleted before. */
  #oldest: Iterator<string, undefined> | null = null

  constructor(bounds: Bounds<Value>) {
    this.#bounds = bounds
  }

  get size(): number {
    return this.#values.size
  }

  put(key: string, value: Value): void {
    const { countMax, bytesMax, bytesOf } = this.#bounds
    if (this.#values.has(key)) this.delete(key)
    this.#values.set(key, value)
    this.#bytes += bytesOf(value)
    while (this.#values.size > countMax || this.#bytes > bytesMax) {
      this.#oldest ??= this.#values.keys()
      this.#remove(this.#oldest.next().value as string)
    }
  }

  get(key: string): Value | undefined {
    return this.#values.get(key)
  }

  delete(key: string): void {
    // An iterator that rests keeps every earlier table of its map alive.
    this.#oldest = null
    this.#remove(key)
  }

  entries(): [string, Value][] {
    return [...this.#values]
  }

  /** For snapshots: keys, and values as JSON texts. A value never changes, so it is serialized only when the snapshot reaches it. */
  save(): SavedEntry[] {
    return Array.from(this.#values, ([key, value]) => [key, new JsonText(value)])
  }

  load(saved: readonly [string, string][]): void {
    this.#oldest = null
    this.#values.clear()
    this.#bytes = 0
    for (const [key, text] of saved) this.put(key, JSON.parse(text) as Value)
  }

  #remove(key: string): void {
    const value = this.#values.get(key)
    if (value === undefined) return
    this.#bytes -= this.#bounds.bytesOf(value)
    this.#values.delete(key)
  }
}
