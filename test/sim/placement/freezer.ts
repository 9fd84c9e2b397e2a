import type { FenceChange } from '../../../src/apply/fence.js'
import { expect } from '../checkers/checker.js'
import type { Cluster } from '../cluster.js'
import type { EventCounts } from './events.js'

/** Freezes and thaws a partition, and checks that no replica applies a write between the answer to the one and the call of the other. */
export class Freezer {
  readonly #cluster: Cluster
  readonly #events: EventCounts
  /** The newest change; it is asked for until it is answered. */
  #change: FenceChange = { kind: 'thaw', epoch: 0 }
  #isAnswered = true
  /** No write may lie behind this entry. */
  #lastIndex = Infinity

  constructor(cluster: Cluster, events: EventCounts) {
    this.#cluster = cluster
    this.#events = events
  }

  get isThawed(): boolean {
    return this.#isAnswered && this.#change.kind === 'thaw'
  }

  /** Begins the next change, or repeats the one that has no answer. */
  advance(): void {
    if (this.#isAnswered) this.#begin()
    const change = this.#change
    const leader = this.#cluster.leader()
    const replica = leader?.stalledSteps === 0 ? leader.replica : null
    replica?.changeFence(change, { timeoutMs: 500 }).then(
      ({ isFrozen }) => {
        if (change !== this.#change || this.#isAnswered || replica !== leader?.replica) return
        this.#isAnswered = true
        this.#events[isFrozen ? 'frozen' : 'thawed'] += 1
        if (change.kind === 'freeze') this.#lastIndex = replica.readLocal(() => null).appliedIndex
      },
      () => undefined,
    )
  }

  check(): void {
    for (const { id, machine } of this.#cluster.nodes) {
      const index = machine.applied.at(-1)?.index ?? 0
      expect(index <= this.#lastIndex, 'no write while frozen', { node: id, index })
    }
  }

  #begin(): void {
    const { kind, epoch } = this.#change
    this.#change = kind === 'thaw' ? { kind: 'freeze', epoch: epoch + 1 } : { kind: 'thaw', epoch }
    this.#isAnswered = false
    this.#lastIndex = Infinity
  }
}
