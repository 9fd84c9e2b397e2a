import { finite } from '../clock.js'
import { Heap } from '../heap.js'
import type { Account } from '../memory.js'

/** The state of a rule in one lane, with its timer. */
export interface Slot<State = unknown> {
  readonly key: string
  readonly state: State
  readonly table: TimerOwner
  /** Its charge to the budget. */
  bytes: number
  /** The event time of its timer; Infinity for none. */
  due: number
  position: number
}

interface TimerOwner {
  readonly rank: number
  expire(slot: Slot): void
}

/** The timers of all rules of a bundle. Their order depends on their state alone, so the queue is not saved. */
export class TimerQueue extends Heap<Slot> {
  #tableCount = 0

  constructor() {
    super((a, b) => {
      if (a.due !== b.due) return a.due < b.due
      return a.table === b.table ? a.key < b.key : a.table.rank < b.table.rank
    })
  }

  nextRank(): number {
    return this.#tableCount++
  }
}

/** The slot, its entries in the map and the queue, and their copy in a snapshot. */
export const slotBytes = 384

/** Converts the state of a lane to plain data and back. */
interface StateCodec<State> {
  save(state: State): unknown
  load(saved: unknown): State
}

/** The lanes of a rule. Without a codec, their states are plain data. */
export class LaneTable<State> implements TimerOwner {
  readonly rank: number
  readonly #timers: TimerQueue
  readonly #memory: Account
  readonly #onDue: (slot: Slot<State>, at: number) => void
  readonly #codec: StateCodec<State>
  readonly #slots = new Map<string, Slot<State>>()

  /** @param onDue is called when the watermark passes a lane's timer. */
  constructor(
    { timers, memory }: { timers: TimerQueue; memory: Account },
    onDue: (slot: Slot<State>, at: number) => void,
    codec: StateCodec<State> = { save: (state) => state, load: (saved) => saved as State },
  ) {
    this.rank = timers.nextRank()
    this.#timers = timers
    this.#memory = memory
    this.#onDue = onDue
    this.#codec = codec
  }

  get size(): number {
    return this.#slots.size
  }

  get slots(): Iterable<Slot<State>> {
    return this.#slots.values()
  }

  count(test: (state: State) => boolean): number {
    let count = 0
    for (const { state } of this.#slots.values()) if (test(state)) count++
    return count
  }

  get(key: string): Slot<State> | undefined {
    return this.#slots.get(key)
  }

  add(key: string, state: State): Slot<State> {
    const slot = { key, state, table: this, bytes: 0, due: Infinity, position: -1 }
    this.#slots.set(key, slot)
    this.charge(slot, slotBytes + 2 * key.length)
    return slot
  }

  /** Changes the charge of a lane by so many bytes. */
  charge(slot: Slot<State>, bytes: number): void {
    slot.bytes += bytes
    this.#memory.bytes += bytes
  }

  schedule(slot: Slot<State>, due: number): void {
    if (due === slot.due) return
    slot.due = due
    if (due === Infinity) this.#timers.remove(slot)
    else this.#timers.place(slot)
  }

  delete(slot: Slot<State>): void {
    this.#timers.remove(slot)
    this.#slots.delete(slot.key)
    this.#memory.bytes -= slot.bytes
  }

  expire(slot: Slot): void {
    const { due } = slot
    this.schedule(slot as Slot<State>, Infinity)
    this.#onDue(slot as Slot<State>, due)
  }

  /** Runs the timers of one lane before a time, ahead of the watermark. */
  expireBefore(key: string, timeMs: number): void {
    for (let slot = this.get(key); slot !== undefined && slot.due < timeMs; slot = this.get(key)) {
      this.expire(slot)
    }
  }

  save(): unknown {
    return Array.from(this.slots, ({ key, state, bytes, due }) => [
      key,
      this.#codec.save(state),
      bytes,
      finite(due),
    ])
  }

  /** Fills an empty table. */
  load(saved: readonly [string, unknown, number, number | null][]): void {
    for (const [key, state, bytes, due] of saved) {
      const slot = this.add(key, this.#codec.load(state))
      this.charge(slot, bytes - slot.bytes)
      this.schedule(slot, due ?? Infinity)
    }
  }
}
