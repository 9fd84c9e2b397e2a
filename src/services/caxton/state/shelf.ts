/** Keeps the latest entries of its kind, within a number and a sum of bytes. Replicated: what it forgets depends on nothing but
 *  what was put in. */
export class Shelf<Value> {
  readonly #countMax: number
  readonly #charactersMax: number
  readonly #texts = new Map<string, string>()
  #characters = 0
  /** Kept between evictions: a new iterator would step over every entry that was deleted before. */
  #oldest: Iterator<string, undefined> | null = null

  constructor({ countMax, charactersMax }: { countMax: number; charactersMax: number }) {
    this.#countMax = countMax
    this.#charactersMax = charactersMax
  }

  get size(): number {
    return this.#texts.size
  }

  put(key: string, value: Value): void {
    if (this.#texts.has(key)) this.delete(key)
    const text = JSON.stringify(value)
    this.#texts.set(key, text)
    this.#characters += text.length
    while (this.#texts.size > this.#countMax || this.#characters > this.#charactersMax) {
      this.#oldest ??= this.#texts.keys()
      this.#remove(this.#oldest.next().value as string)
    }
  }

  get(key: string): Value | undefined {
    const text = this.#texts.get(key)
    return text === undefined ? undefined : (JSON.parse(text) as Value)
  }

  has(key: string): boolean {
    return this.#texts.has(key)
  }

  delete(key: string): void {
    // An iterator that rests keeps every earlier table of its map alive.
    this.#oldest = null
    this.#remove(key)
  }

  #remove(key: string): void {
    const text = this.#texts.get(key)
    if (text === undefined) return
    this.#characters -= text.length
    this.#texts.delete(key)
  }

  *entries(): Generator<[string, Value]> {
    for (const [key, text] of this.#texts) yield [key, JSON.parse(text) as Value]
  }

  /** For snapshots: the texts as they are. */
  save(): [string, string][] {
    return [...this.#texts]
  }

  load(saved: readonly [string, string][]): void {
    this.#oldest = null
    this.#texts.clear()
    this.#characters = 0
    for (const [key, text] of saved) {
      this.#texts.set(key, text)
      this.#characters += text.length
    }
  }
}

/** Remembers the latest ids: at least `countMax` of them, at most twice as many. */
export class KnownIds {
  readonly #countMax: number
  #recent = new Set<string>()
  #older = new Set<string>()

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  has(id: string): boolean {
    return this.#recent.has(id) || this.#older.has(id)
  }

  add(id: string): void {
    this.#recent.add(id)
    if (this.#recent.size < this.#countMax) return
    this.#older = this.#recent
    this.#recent = new Set()
  }

  save(): [string[], string[]] {
    return [[...this.#recent], [...this.#older]]
  }

  load([recent, older]: readonly [string[], string[]]): void {
    this.#recent = new Set(recent)
    this.#older = new Set(older)
  }
}
