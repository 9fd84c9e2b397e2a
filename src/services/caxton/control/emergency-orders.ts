/** How an emergency order reaches every node: directly, through the log, and from the peers of a node that starts. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Host } from '../host/host.js'
import type { Gathered, Query } from '../network/reports.js'
import { emergencyGate, emergencyKey } from '../state/types.js'
import { noOrder, overrides } from './emergency.js'
import type { EmergencyOrder } from './emergency.js'

const everyMs = 250
const peerTimeoutMs = 2_000

/** Nodes of earlier releases answer without `order`. */
interface OrderRow {
  readonly order?: EmergencyOrder
}

/** Sends an order to every node; it needs no majority. */
export async function issueOrder(
  host: Host,
  { stopped }: { readonly stopped: boolean },
): Promise<Gathered<OrderRow>> {
  const send = (at: number): Promise<Gathered<OrderRow>> =>
    host.reports.gather(stopped ? 'emergency-stop' : 'emergency-resume', { at: String(at) })
  const at = host.emergency.nextTime()
  const first = await send(at)
  // A node may know an order that this one missed, from a clock that is ahead.
  const contrary = first.rows.flatMap(({ order }) => (order?.stopped === !stopped ? order.at : []))
  return contrary.length === 0 ? first : send(Math.max(...contrary) + 1)
}

/** Obeys an order that a node sent. Earlier releases send no time. */
export async function receiveOrder(
  { emergency, delivery }: Host,
  { stopped }: { readonly stopped: boolean },
  { at }: Query,
): Promise<OrderRow> {
  await emergency.obey({ stopped, at: at === undefined ? emergency.nextTime() : Number(at) })
  delivery.loops.wakeAll()
  return { order: emergency.order }
}

/** Keeps this node's order and the one in the log equal, in whichever direction is needed. */
export class EmergencySync {
  readonly #host: Host
  readonly #timer: NodeJS.Timeout
  readonly #warn: (error: unknown) => void
  #isPublishing = false

  constructor(host: Host, warn: (error: unknown) => void) {
    this.#host = host
    this.#warn = warn
    this.#timer = setInterval(() => this.#publish(), everyMs)
    host.listen((events) => {
      const isRelevant = events.some(
        (event) =>
          event.kind === 'restored' || (event.kind === 'changed' && event.key === emergencyKey),
      )
      if (isRelevant) this.#adopt(this.#logged())
    })
    this.#catchUp().catch(warn)
  }

  close(): void {
    clearInterval(this.#timer)
  }

  /** A starting node runs no agents until it has asked for the orders that it may have missed. */
  async #catchUp(): Promise<void> {
    const host = this.#host
    const hasReadLog = (): Promise<boolean> =>
      host.partition.read(() => true, { anywhere: true }).catch(() => false)
    await this.#askPeers('asked')
    while (host.isOpen && !(await hasReadLog())) await delay(everyMs)
    // Only now are the addresses of all peers known, and a stopped peer may not have reached the log yet.
    await this.#askPeers('current')
  }

  async #askPeers(progress: Host['emergencyCheck']): Promise<void> {
    const host = this.#host
    const isClosed = (): boolean => !host.isOpen
    if (isClosed()) return
    const options = { timeoutMs: peerTimeoutMs }
    const { rows } = await host.reports.gather<EmergencyOrder>('emergency-order', {}, options)
    if (isClosed()) return
    for (const order of [this.#logged(), ...rows]) this.#adopt(order)
    host.emergencyCheck = progress
    host.delivery.loops.wakeAll()
  }

  #adopt(order: EmergencyOrder): void {
    const { emergency, delivery } = this.#host
    if (!overrides(order, emergency.order)) return
    emergency.obey(order).catch(this.#warn)
    delivery.loops.wakeAll()
  }

  #publish(): void {
    const { emergency, node, delivery, proposals, isOpen } = this.#host
    if (!isOpen || this.#isPublishing || !delivery.hasMajority) return
    const logged = this.#logged()
    if (!overrides(emergency.order, logged) || !node.usesGate(emergencyGate)) return
    const { revision = 0 } = logged
    const value = { ...emergency.order, revision: revision + 1 }
    this.#isPublishing = true
    // The revision keeps a delayed proposal from replacing a later order. The next tick repeats a failed one.
    proposals
      .settle({ kind: 'set', at: Date.now(), key: emergencyKey, value, revision })
      .catch(() => undefined)
      .finally(() => {
        this.#isPublishing = false
      })
  }

  #logged(): EmergencyOrder & { readonly revision?: number } {
    return (this.#host.machine.settings.get(emergencyKey) as EmergencyOrder | undefined) ?? noOrder
  }
}
