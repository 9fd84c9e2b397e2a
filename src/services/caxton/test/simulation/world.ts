import type { CommittedBatch } from 'clustor'
import type { Format } from '../../state/commands.js'
import type { AppliedEvent } from '../../state/events.js'
import { AgentMachine } from '../../state/machine.js'
import { seeded } from '../support/seeded.js'

export const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, ms))

/** What simulated nodes share. Raft has a simulator of its own; here it is what it promises: one log, to which only a leader with a
 *  majority appends. */
export class World {
  readonly log: CommittedBatch[] = []
  /** Applies every entry at once, and so knows what truly happened. */
  readonly truth = new AgentMachine()
  readonly events: AppliedEvent[] = []
  readonly seed: number
  readonly random: () => number
  leader: string | null = 'n1'
  /** The node that reaches no other. */
  cut: string | null = null
  isCalm = false
  /** Some clusters have the newest format from the start, some get it in the middle, and some never. */
  gateOpensAt: number
  /** What the gates allow once they are open. */
  readonly newestFormat: 2 | 3 | 4 | 5 | 6 | 7 | 8
  onAppend: () => void = () => undefined

  constructor(seed: number) {
    this.seed = seed
    this.random = seeded(Math.imul(seed, 0x9e3779b1))
    this.gateOpensAt = Date.now() + ([0, 10_000, 0, Infinity][seed % 4] as number)
    this.newestFormat = ([8, 5, 2, 3, 4, 6] as const)[seed % 6] ?? 8
    this.truth.onApplied = (events) => this.events.push(...events)
  }

  get format(): Format {
    return Date.now() >= this.gateOpensAt ? this.newestFormat : undefined
  }

  readonly chance = (share: number): boolean => !this.isCalm && this.random() < share

  pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.random() * items.length)] as Item
  }

  latencyMs(): number {
    return Math.ceil(this.random() * (this.chance(0.02) ? 2_000 : 10))
  }

  append(payload: Uint8Array): { index: number; result: unknown } {
    const index = this.log.length + 1
    const batch = [{ index, term: 1, payload }] as unknown as CommittedBatch
    this.log.push(batch)
    const [result] = this.truth.apply(batch)
    this.onAppend()
    return { index, result }
  }
}
