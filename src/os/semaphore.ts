/** Limits how many pieces of work run at a time. The others wait in the order of their calls. */
export class Semaphore {
  readonly #waiting: (() => void)[] = []
  #freeCount: number

  constructor(count: number) {
    this.#freeCount = count
  }

  get waitingCount(): number {
    return this.#waiting.length
  }

  async run<Value>(work: () => Promise<Value>): Promise<Value> {
    if (this.#freeCount > 0) this.#freeCount -= 1
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await work()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#freeCount += 1
      else next()
    }
  }
}
