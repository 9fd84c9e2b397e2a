import { getHeapStatistics } from 'node:v8'
import { totalmem } from 'node:os'
import type { StateMachine, StateRoom } from '../../apply/state-machine.js'

/** How long a sum counts: with thousands of partitions it is not made anew for each proposal. */
const freshMs = 10

/** The memory that the state machines of a node may take together. */
export class StateBudget implements StateRoom {
  readonly #bytesMax: number
  readonly #machines = new Set<StateMachine>()
  #bytesLeft: number
  #countedAtMs = -Infinity

  /** @param bytesMax 0: half of what the process may use. The other half is for garbage that waits for its collection, for
   *  rows that a snapshot still holds, and for everything else. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax === 0 ? Math.floor(usableBytes() / 2) : bytesMax
    this.#bytesLeft = this.#bytesMax
  }

  get bytesMax(): number {
    return this.#bytesMax
  }

  /** The budget, divided equally among the machines. */
  get shareBytes(): number {
    return this.#bytesMax / Math.max(1, this.#machines.size)
  }

  get bytesLeft(): number {
    const nowMs = performance.now()
    if (nowMs - this.#countedAtMs >= freshMs) {
      this.#bytesLeft = this.#bytesMax - this.#usedBytes()
      this.#countedAtMs = nowMs
    }
    return this.#bytesLeft
  }

  add(machine: StateMachine): void {
    this.#machines.add(machine)
  }

  /** Its partition was closed. */
  remove(machine: StateMachine): void {
    this.#machines.delete(machine)
  }

  #usedBytes(): number {
    let bytes = 0
    for (const { stateBytes = 0 } of this.#machines) bytes += stateBytes
    return bytes
  }
}

/** What this process may take: the smallest of its heap limit, its control group and the machine. */
function usableBytes(): number {
  const constrained = process.constrainedMemory()
  const groupBytes = constrained > 0 ? constrained : Infinity
  return Math.min(getHeapStatistics().heap_size_limit, groupBytes, totalmem())
}
