import type { Samples } from './arrivals.js'
import { Arrival, isBefore, noSamples } from './arrivals.js'
import { Heap } from './heap.js'
import type { LabelSet } from './label-sets.js'

/** The events that wait for the watermark. Those that arrive in order, as most do, go through a queue and not through the heap. */
export class ReorderBuffer {
  readonly #queue: Chunk[] = []
  /** The first event of the queue, which has left its chunk. */
  #head: Arrival | undefined
  #lastTime = -Infinity
  readonly #others = new Heap<Arrival>(isBefore)
  bytes = 0

  get first(): Arrival | undefined {
    const queued = this.#head
    const other = this.#others.first
    return other !== undefined && (queued === undefined || isBefore(other, queued)) ? other : queued
  }

  /** In order. They stay the objects that `first` returns. */
  get all(): Arrival[] {
    const queued = this.#queue.flatMap((chunk) => chunk.unpackAll())
    return queued
      .concat(this.#head ?? [], this.#others.items)
      .sort((a, b) => (isBefore(a, b) ? -1 : 1))
  }

  /** @param form with `packed`, `first` may return a copy of the event. */
  add(arrival: Arrival, form: 'object' | 'packed'): void {
    this.bytes += arrival.bytes
    if (this.#head !== undefined && arrival.time < this.#lastTime) {
      this.#others.place(arrival)
      return
    }
    this.#lastTime = arrival.time
    if (this.#head === undefined) {
      this.#head = arrival
      return
    }
    let chunk = this.#queue[this.#queue.length - 1]
    if (chunk === undefined || chunk.isFull) {
      this.#queue.push((chunk = new Chunk(arrival.samples.slotCount)))
    }
    if (form === 'packed' && arrival.isPlain) chunk.pack(arrival)
    else chunk.push(arrival)
  }

  /** Removes `first`. */
  shift(first: Arrival): void {
    this.bytes -= first.bytes
    if (first.position >= 0) {
      this.#others.remove(first)
      return
    }
    const chunk = this.#queue[0]
    this.#head = chunk?.shift()
    if (chunk?.isUsedUp === true) this.#queue.shift()
  }
}

const chunkEvents = 512
/** A packed event is a row of these numbers. The last two say where its samples are. */
const column = { time: 0, index: 1, offset: 2, leaderMs: 3, sequence: 4, from: 5, to: 6 } as const
const width = Object.keys(column).length

/** A part of the queue. As objects, waiting events outlive the young generation, and the garbage collector then costs as much as
 *  the rules. A packed event is its line and a row of numbers. */
class Chunk {
  readonly #items = new Array<Arrival | string>(chunkEvents).fill('')
  readonly #labels = new Array<LabelSet | null>(chunkEvents).fill(null)
  readonly #numbers = new Float64Array(chunkEvents * width)
  /** Those of all its events, one after another. */
  readonly #samples: Samples
  #start = 0
  #end = 0

  constructor(slotCount: number) {
    this.#samples = noSamples(slotCount)
  }

  get isFull(): boolean {
    return this.#end === chunkEvents
  }

  get isUsedUp(): boolean {
    return this.#start === chunkEvents
  }

  push(arrival: Arrival): void {
    this.#items[this.#end++] = arrival
  }

  pack({ time, index, offset, leaderMs, sequence, samples, line, labels }: Arrival): void {
    const numbers = this.#numbers
    const row = this.#end * width
    numbers[row + column.time] = time
    numbers[row + column.index] = index
    numbers[row + column.offset] = offset
    numbers[row + column.leaderMs] = leaderMs
    numbers[row + column.sequence] = sequence
    numbers[row + column.from] = this.#samples.slots.length
    for (const slot of samples.slots) this.#samples.slots.push(slot)
    for (const value of samples.values) this.#samples.values.push(value)
    numbers[row + column.to] = this.#samples.slots.length
    this.#labels[this.#end] = labels
    this.#items[this.#end++] = line
  }

  shift(): Arrival | undefined {
    if (this.#start === this.#end) return undefined
    const arrival = this.#unpack(this.#start)
    this.#labels[this.#start] = null
    this.#items[this.#start++] = ''
    return arrival
  }

  unpackAll(): Arrival[] {
    for (let at = this.#start; at < this.#end; at++) this.#items[at] = this.#unpack(at)
    return this.#items.slice(this.#start, this.#end) as Arrival[]
  }

  #unpack(at: number): Arrival {
    const line = this.#items[at] as Arrival | string
    if (typeof line !== 'string') return line
    const numbers = this.#numbers
    const row = at * width
    const { slotCount, slots, values } = this.#samples
    const from = numbers[row + column.from]
    const to = numbers[row + column.to]
    const samples = { slotCount, slots: slots.slice(from, to), values: values.slice(from, to) }
    // `trunc` lets V8 keep whole numbers unboxed.
    const event = {
      time: numbers[row + column.time] as number,
      index: Math.trunc(numbers[row + column.index] as number),
      offset: Math.trunc(numbers[row + column.offset] as number),
      line,
    }
    const leaderMs = numbers[row + column.leaderMs] as number
    const arrival = new Arrival(event, this.#labels[at] as LabelSet, samples, leaderMs)
    arrival.sequence = Math.trunc(numbers[row + column.sequence] as number)
    return arrival
  }
}
