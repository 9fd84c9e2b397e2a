/** Copies a node's incidents to its peers, as a JSON list on the datagram channel `_incidents`, so that they outlive its disk. */
import { isIncident, newestIncidents } from './incidents.js'
import type { NodeRecord } from './node-record.js'
import type { SettingPorts } from './setting-exchange.js'

type Ports = Pick<SettingPorts, 'peers' | 'channel'>

/** A datagram may be lost. */
const repeatMs = 60_000
/** Fits a datagram. */
const messageBytesMax = 60 * 1024

export class IncidentExchange {
  readonly #ports: Ports
  readonly #record: NodeRecord
  readonly #channel: ReturnType<Ports['channel']>
  /** The revision that each peer was sent over its current connection. */
  readonly #sent = new Map<string, { readonly revision: number; readonly atMs: number }>()

  constructor(ports: Ports, record: NodeRecord) {
    this.#ports = ports
    this.#record = record
    this.#channel = ports.channel('_incidents', {
      receive: (from, payload) => {
        const incidents = [JSON.parse(payload.toString()) as unknown].flat().filter(isIncident)
        record.noteCopies(incidents.map((each) => ({ ...each, nodes: [from] })))
      },
      disconnected: (node) => {
        this.#sent.delete(node)
        record.endCopies(node)
      },
    })
  }

  announce(nowMs: number): void {
    const { revision } = this.#record
    if (revision === 0 && this.#record.announced.length === 0) return
    let payload: Buffer | undefined
    for (const node of this.#ports.peers()) {
      const sent = this.#sent.get(node)
      if (sent?.revision === revision && nowMs - sent.atMs < repeatMs) continue
      payload ??= Buffer.from(
        JSON.stringify(newestIncidents(this.#record.announced, messageBytesMax)),
      )
      if (this.#channel.send(node, payload)) this.#sent.set(node, { revision, atMs: nowMs })
    }
  }
}
