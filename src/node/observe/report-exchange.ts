import type { Gate } from '../../control-plane/gates.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ChannelListener, NodeChannel } from '../../transport/peer/datagrams.js'

export interface ReportPorts {
  call(address: string, request: ControlMap): Promise<ControlMap>
  channel(name: string, listener: ChannelListener): NodeChannel
  mayUse(gate: Gate): boolean
}

/** Another node, and where it listens for its peers. */
export interface ReportingPeer {
  readonly node: string
  readonly address: string
}

/** A datagram may be dropped; after so long the node is called instead. */
const patienceMs = 250

/** Fetches the reports of other nodes over the connections that carry Raft. A call would cost both ends a TLS handshake, which is
 *  more work than the report. Source: docs/reference/peer-protocol.md, "Datagrams". */
export class ReportExchange {
  readonly #ports: ReportPorts
  readonly #channel: NodeChannel
  readonly #waiting = new Map<string, (report: string) => void>()

  constructor(ports: ReportPorts, ownReport: () => Promise<string>) {
    this.#ports = ports
    const answer = async (to: string): Promise<void> => {
      this.#channel.send(to, Buffer.from(await ownReport()))
    }
    this.#channel = ports.channel('_reports', {
      receive: (from, payload) => {
        if (payload.length > 0) this.#waiting.get(from)?.(payload.toString())
        // A node that gets no answer calls, and is told the error then.
        else answer(from).catch(() => undefined)
      },
    })
  }

  /** @throws as `callPeer`. */
  async fetch({ node, address }: ReportingPeer): Promise<string> {
    const isAsked = this.#ports.mayUse('report-channel') && this.#channel.send(node, Buffer.of())
    const sent = isAsked ? await this.#nextFrom(node) : null
    return sent ?? String((await this.#ports.call(address, { call: 'facts' }))['report'])
  }

  #nextFrom(node: string): Promise<string | null> {
    return new Promise((resolve) => {
      const deadline = setTimeout(resolve, patienceMs, null)
      this.#waiting.set(node, (report) => {
        clearTimeout(deadline)
        resolve(report)
      })
    })
  }
}
