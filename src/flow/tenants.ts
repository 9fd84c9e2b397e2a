/** How a partition is shared by those who write to it together.
 *
 *  While there is room nobody is held back. When there is none, whoever has less waiting than its weight's share of the room is admitted
 *  nevertheless, and the others wait until they have less: so what gets done is shared by weight, too (Little's law), and what one
 *  does not use is for the others. */
import type { Backlog } from './admission-control.js'

/** What a tenant may do. */
export interface TenantLimits {
  /** Its part of the room, beside those of the others who write at the same time. */
  readonly weight: number
  /** Proposals a second that it may make; null: as many as it gets through. */
  readonly perSecondMax: number | null
}

const unlimited: TenantLimits = { weight: 1, perSecondMax: null }

/** How much of its rate a tenant may use at once. */
const burstMs = 1_000

interface Waiting {
  entries: number
  bytes: number
}

export class Tenants {
  readonly #limits: ReadonlyMap<string, TenantLimits>
  /** Those that have something waiting. */
  readonly #waiting = new Map<string, Waiting>()
  readonly #all: Waiting = { entries: 0, bytes: 0 }
  #weights = 0
  /** When each would have made its last proposal at its rate (the generic cell rate algorithm, ITU-T I.371). */
  readonly #dueMs = new Map<string, number>()

  constructor(limits: ReadonlyMap<string, TenantLimits>) {
    this.#limits = limits
  }

  /** How long a tenant must wait until its rate admits one more; 0: not at all. */
  waitMs(tenant: string, nowMs: number): number {
    const dueMs = this.#dueMs.get(tenant) ?? 0
    // A rounding error in the sum of intervals must not become a wait of one millisecond.
    return Math.max(0, Math.ceil(dueMs - nowMs - burstMs - 1e-6))
  }

  /** Whether less waits for a tenant than its share of the room.
   *  @param tenant null: for all who name none, together.
   *  @param backlog what waits for everybody. */
  hasShare(tenant: string | null, backlog: Backlog, room: Backlog): boolean {
    const others = this.#all.entries < backlog.entries || tenant === null ? unlimited.weight : 0
    const own = tenant === null ? this.#ofNobody(backlog) : this.#waiting.get(tenant)
    const { weight } = tenant === null ? unlimited : this.#limitsOf(tenant)
    const isNew = tenant !== null && own === undefined
    const share = weight / (this.#weights + others + (isNew ? weight : 0))
    if (share === 1) return false
    return (own?.entries ?? 0) < room.entries * share && (own?.bytes ?? 0) < room.bytes * share
  }

  /** A proposal of a tenant is on its way. */
  enter(tenant: string, bytes: number, nowMs: number): void {
    const { weight, perSecondMax } = this.#limitsOf(tenant)
    if (perSecondMax !== null) {
      const dueMs = Math.max(nowMs, this.#dueMs.get(tenant) ?? 0)
      this.#dueMs.set(tenant, dueMs + 1_000 / perSecondMax)
    }
    const own = this.#waiting.get(tenant) ?? { entries: 0, bytes: 0 }
    if (own.entries === 0) this.#weights += weight
    this.#waiting.set(tenant, own)
    for (const waiting of [own, this.#all]) {
      waiting.entries += 1
      waiting.bytes += bytes
    }
  }

  /** It has its answer. */
  leave(tenant: string, bytes: number): void {
    const own = this.#waiting.get(tenant)
    if (own === undefined) return
    for (const waiting of [own, this.#all]) {
      waiting.entries -= 1
      waiting.bytes -= bytes
    }
    if (own.entries > 0) return
    this.#waiting.delete(tenant)
    this.#weights -= this.#limitsOf(tenant).weight
  }

  #limitsOf(tenant: string): TenantLimits {
    return this.#limits.get(tenant) ?? unlimited
  }

  #ofNobody({ entries, bytes }: Backlog): Waiting {
    return { entries: entries - this.#all.entries, bytes: bytes - this.#all.bytes }
  }
}
