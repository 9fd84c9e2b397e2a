/** Keeps a value until the next turn of the event loop. The reads of one request then share it, and later ones see the disk again. */
export class ForOneTurn<Value> {
  readonly #release: ((value: Value) => void) | undefined
  #value: Value | undefined
  #isScheduled = false

  constructor(release?: (value: Value) => void) {
    this.#release = release
  }

  get value(): Value | undefined {
    return this.#value
  }

  set(value: Value): Value {
    this.clear()
    this.#value = value
    if (this.#isScheduled) return value
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.clear()
    })
    return value
  }

  clear(): void {
    if (this.#value !== undefined) this.#release?.(this.#value)
    this.#value = undefined
  }
}
