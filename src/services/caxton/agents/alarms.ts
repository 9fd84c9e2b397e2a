const delayMsMax = 2 ** 31 - 1
const staleMax = 1_000

type Alarm = readonly [time: number, address: string]

/** When each instance of a node has to be woken, behind one timer: a binary heap, with the earliest time of each address. */
export class Alarms {
  readonly #wake: (address: string) => void
  readonly #times = new Map<string, number>()
  /** Holds outdated alarms too, until they come to the top. */
  #heap: Alarm[] = []
  #timer: NodeJS.Timeout | undefined

  constructor(wake: (address: string) => void) {
    this.#wake = wake
  }

  /** An earlier alarm stays: who is woken sets the next one. */
  set(address: string, time: number): void {
    if (time >= (this.#times.get(address) ?? Infinity)) return
    this.#times.set(address, time)
    if (this.#heap.length > 2 * this.#times.size + staleMax) this.#rebuild()
    else this.#push([time, address])
    if (this.#heap[0]?.[0] === time) this.#arm()
  }

  delete(address: string): void {
    this.#times.delete(address)
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#times.clear()
    this.#heap = []
  }

  #arm(): void {
    clearTimeout(this.#timer)
    const [first] = this.#heap
    if (first === undefined) return
    const delayMs = Math.min(Math.max(first[0] - Date.now(), 0), delayMsMax)
    this.#timer = setTimeout(() => this.#ring(), delayMs).unref()
  }

  #ring(): void {
    const now = Date.now()
    while (this.#timeAt(0) <= now) {
      const [time, address] = this.#pop()
      if (this.#times.get(address) !== time) continue
      this.#times.delete(address)
      this.#wake(address)
    }
    this.#arm()
  }

  /** A sorted list is a heap. */
  #rebuild(): void {
    this.#heap = [...this.#times]
      .map(([address, time]): Alarm => [time, address])
      .sort(([left], [right]) => left - right)
  }

  #timeAt(position: number): number {
    return this.#heap[position]?.[0] ?? Infinity
  }

  #push(alarm: Alarm): void {
    const heap = this.#heap
    let position = heap.length
    while (position > 0 && this.#timeAt((position - 1) >> 1) > alarm[0]) {
      heap[position] = heap[(position - 1) >> 1] as Alarm
      position = (position - 1) >> 1
    }
    heap[position] = alarm
  }

  #pop(): Alarm {
    const heap = this.#heap
    const [first, last] = [heap[0] as Alarm, heap.pop() as Alarm]
    if (heap.length === 0) return first
    let position = 0
    for (;;) {
      const left = 2 * position + 1
      const child = this.#timeAt(left + 1) < this.#timeAt(left) ? left + 1 : left
      if (this.#timeAt(child) >= last[0]) break
      heap[position] = heap[child] as Alarm
      position = child
    }
    heap[position] = last
    return first
  }
}
