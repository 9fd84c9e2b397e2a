/** How many more tenants a node can open within its limit of file descriptors (docs/explanation/sleep.md). */
import { Descriptors } from '../../telemetry/process-resources.js'
import type { ResourceUse } from '../../telemetry/resource-table.js'

/** `work`: the node's own. `call`: a program's or an operator's. `peer`: another node has opened its replica, and waits for this one. */
export type Purpose = 'work' | 'call' | 'peer'

/** What each purpose leaves free: a share of the limit, within bounds. So a later one can always go on, and `_control` last. */
const reserves: Readonly<Record<Purpose, readonly [share: number, min: number, max: number]>> = {
  work: [1 / 4, 32, 1024],
  call: [1 / 8, 24, 128],
  peer: [1 / 16, 16, 32],
}

/** A lock, three files of the log, and two connections to a database. */
const descriptorsPerReplica = 6
/** No number of openings takes that many descriptors in that time. Old kernels must list the descriptors to count them. */
const plenty = { freeCount: 8192, forMs: 1_000 }

export class DescriptorBudget {
  readonly #isEnabled: () => boolean
  readonly #descriptors = new Descriptors()
  #last: { readonly use: ResourceUse | undefined; readonly untilMs: number } | null = null

  constructor(isEnabled: () => boolean) {
    this.#isEnabled = isEnabled
  }

  /** Whether the node evicts replicas. */
  get isEnabled(): boolean {
    return this.#isEnabled()
  }

  /** Undefined where the system does not tell it, and unless `isEnabled`. */
  get use(): ResourceUse | undefined {
    if (!this.isEnabled) return undefined
    const nowMs = performance.now()
    if (this.#last !== null && nowMs < this.#last.untilMs) return this.#last.use
    const [use] = this.#descriptors.use()
    const hasPlenty = (use?.limit ?? Infinity) - (use?.used ?? 0) >= plenty.freeCount
    this.#last = { use, untilMs: hasPlenty ? nowMs + plenty.forMs : nowMs }
    return use
  }

  /** The number of further replicas that fit. It is negative by as many as have to close first, and Infinity without a limit. */
  roomFor(purpose: Purpose): number {
    const { limit = null, used = 0 } = this.use ?? {}
    if (limit === null) return Infinity
    const [share, min, max] = reserves[purpose]
    const reserve = Math.min(Math.max(share * limit, min), max)
    return Math.floor((limit - reserve - used) / descriptorsPerReplica)
  }
}
