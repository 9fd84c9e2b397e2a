/** Decides when each attempt to open a partition of the cluster begins: a few at a time, and a tenant's only when it fits. */
import { EventEmitter } from 'node:events'

import type { DescriptorBudget } from './descriptor-budget.js'

/** A `peer` goes first, so nodes that have opened different tenants do not wait for each other. `always` waits for no descriptors. */
const queueNames = ['peer', 'call', 'always'] as const
export type QueueName = (typeof queueNames)[number]

interface Waiter {
  readonly sinceMs: number
  readonly begin: () => void
}

/** Each attempt waits for the disk most of the time. */
const slotCount = 16
/** When no replica has closed for this long, the descriptors may be the program's or those of tenants in use. A call then leaves only
 *  the reserve of the peers, and room for so many of their replicas. */
const stall = { ms: 50, peerCount: 2 }
/** After this long, waiting is of no use, and an attempt takes what descriptors there are. */
const patienceMs = 5_000
const pollMs = 50

export class OpenSlots {
  /** `demand`: an attempt has begun or has had to wait. */
  readonly events = new EventEmitter<{ demand: [] }>()
  readonly #budget: Pick<DescriptorBudget, 'roomFor'>
  readonly #queues: Readonly<Record<QueueName, Map<unknown, Waiter>>> = {
    peer: new Map(),
    call: new Map(),
    always: new Map(),
  }
  #expectsRoom = (): boolean => true
  #busyCount = 0
  #closedMs = -Infinity
  #timer: NodeJS.Timeout | undefined

  constructor(budget: Pick<DescriptorBudget, 'roomFor'>) {
    this.#budget = budget
  }

  /** An attempt waits for the last descriptors only while `expectsRoom` says that a tenant may close soon. */
  waitOnlyWhile(expectsRoom: () => boolean): void {
    this.#expectsRoom = expectsRoom
  }

  /** The attempts that are under way, and the tenants that come next. */
  get demand(): number {
    const { peer, call } = this.#queues
    return Math.min(slotCount, this.#busyCount + peer.size + call.size)
  }

  /** @param key names the attempt to `promote`. */
  async run<Value>(queue: QueueName, attempt: () => Promise<Value>, key = {}): Promise<Value> {
    await new Promise<void>((begin) => {
      this.#queues[queue].set(key, { sinceMs: performance.now(), begin })
      this.#admit()
      if (queue !== 'always') this.events.emit('demand')
    })
    try {
      return await attempt()
    } finally {
      this.#busyCount -= 1
      this.#admit()
    }
  }

  /** A peer now waits for an attempt that a call has asked for. */
  promote(key: object): void {
    const waiter = this.#queues.call.get(key)
    if (waiter === undefined) return
    this.#queues.call.delete(key)
    this.#queues.peer.set(key, waiter)
    this.#admit()
  }

  /** A replica has given its descriptors back. */
  noteClosed(): void {
    this.#closedMs = performance.now()
    this.#admit()
  }

  #admit(): void {
    clearTimeout(this.#timer)
    for (const name of queueNames) {
      const queue = this.#queues[name]
      for (const [key, waiter] of queue) {
        if (this.#busyCount === slotCount) return
        if (name !== 'always' && !this.#fits(name, waiter)) break
        queue.delete(key)
        this.#busyCount += 1
        waiter.begin()
      }
    }
    // The program may close descriptors of its own.
    if (this.#queues.peer.size + this.#queues.call.size > 0)
      this.#timer = setTimeout(() => this.#admit(), pollMs).unref()
  }

  #fits(purpose: 'peer' | 'call', { sinceMs }: Waiter): boolean {
    const stalledMs = performance.now() - Math.max(sinceMs, this.#closedMs)
    if (stalledMs >= patienceMs || this.#budget.roomFor(purpose) > this.#busyCount) return true
    if (stalledMs < stall.ms) return false
    if (this.#budget.roomFor('peer') > this.#busyCount + stall.peerCount) return true
    return this.#busyCount === 0 && !this.#expectsRoom()
  }
}
