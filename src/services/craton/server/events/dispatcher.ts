import { setImmediate } from 'node:timers/promises'
import type { RecordLabel } from '../../core/record.js'
import { erasedMark, keys, lastErasureKey, readTenant } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'
import { sliceBytes } from '../../store/log-files.js'
import type { EventQuery } from './reader.js'
import { openRecord } from './records.js'
import type { StreamNames } from './stream-names.js'
import { Subscription, TenantSubscriptions } from './subscriptions.js'

const labelsAtOnce = 1000

/** Looks at each new record once, and wakes only the feeds that want it. */
export class Dispatcher {
  readonly #log: EventLog
  readonly #names: StreamNames
  readonly #byTenant = new Map<number, TenantSubscriptions>()
  /** The first position that is not dispatched yet. */
  #next: number
  #lastErasure: string | undefined

  constructor(log: EventLog, names: StreamNames) {
    this.#names = names
    this.#log = log
    this.#next = log.size
  }

  /** Covers every record that is appended after the call. */
  subscribe(tenant: number, tenantKeys: TenantKeys, query: EventQuery): Subscription {
    const subscriptions =
      this.#byTenant.get(tenant) ?? new TenantSubscriptions(tenantKeys, this.#names)
    const subscription = new Subscription(tenantKeys, query)
    subscriptions.add(subscription)
    this.#byTenant.set(tenant, subscriptions)
    return subscription
  }

  unsubscribe(tenant: number, subscription: Subscription): void {
    const subscriptions = this.#byTenant.get(tenant)
    subscriptions?.remove(subscription)
    if (subscriptions?.all.size === 0) this.#byTenant.delete(tenant)
  }

  /** Runs as long as the log is open. */
  async run(): Promise<void> {
    while (!this.#log.isClosed) {
      if (this.#byTenant.size === 0) this.#next = this.#log.size
      else this.#step()
      await (this.#next < this.#log.size ? setImmediate() : this.#log.changed.next())
    }
  }

  #step(): void {
    try {
      const count = Math.min(labelsAtOnce, this.#log.size - this.#next)
      if (count > 0) this.#dispatch(this.#log.labels.read(this.#next, count))
      this.#wakeErased()
    } catch {
      // Each feed then reads for itself, and those that need an unreadable record report the error to their clients.
      for (const { all } of this.#byTenant.values()) for (const each of all) each.wake(this.#next)
      this.#next = this.#log.size
    }
  }

  #dispatch(labels: readonly RecordLabel[]): void {
    const needsEvents = labels.some((label) => this.#byTenant.get(label.tenant)?.needsEvent(label))
    const records = needsEvents ? this.#log.read(this.#next, labels.length, sliceBytes) : null
    for (const [order, label] of labels.entries()) {
      const record = records?.[order]
      if (records !== null && record === undefined && order > 0) return
      const subscriptions = this.#byTenant.get(label.tenant)
      const opened =
        record && subscriptions?.needsEvent(label) === true
          ? openRecord(this.#log.state, record, label.tenant, subscriptions.keys)
          : null
      subscriptions?.wake(label, opened?.event)
      this.#next += 1
    }
  }

  /** The feeds of an erased stream or tenant must end. */
  #wakeErased(): void {
    const { state } = this.#log
    const lastErasure = state.get(lastErasureKey)
    if (lastErasure === this.#lastErasure) return
    this.#lastErasure = lastErasure
    for (const [tenant, { all }] of this.#byTenant) {
      const isTenantErased = readTenant(state, tenant) === null
      for (const each of all) {
        if (isTenantErased || state.get(keys.streamKeys(tenant, each.stream ?? '')) === erasedMark)
          each.wake(this.#next)
      }
    }
  }
}
