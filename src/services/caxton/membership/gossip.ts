import type { Node, NodeChannel } from 'clustor'
import type { MemberMeta } from './member.js'
import { Swim } from './swim.js'
import type { Member, SwimMessage, SwimOutput } from './swim.js'
import { Latency } from '../observe/latency.js'
import type { Settings } from '../config/settings.js'

const tickMs = 100
const describeEveryMs = 2_000
const helpers = 3

interface GossipPorts {
  readonly node: Node
  readonly settings: Settings
  /** Nodes that the cluster knows, with their addresses. */
  readonly known: () => readonly { readonly id: string; readonly address: string }[]
  readonly describe: () => MemberMeta
  readonly onChange: (id: string, status: Member['status']) => void
}

/** Gives the membership its clock and its network: messages travel over the engine's authenticated connections. */
export class Gossip {
  readonly #ports: GossipPorts
  readonly #swim: Swim
  readonly #channel: NodeChannel
  /** The latest ping to each node. */
  readonly #pings = new Map<string, { probe: number; sentAt: number }>()
  readonly #timer: NodeJS.Timeout
  readonly #roundTrips = new Latency()
  #describedAt = 0

  constructor(ports: GossipPorts) {
    const { node, settings } = ports
    this.#ports = ports
    this.#swim = new Swim(
      // Seconds since 1970: a node that starts again is news to who saw its earlier life fail.
      { id: node.nodeId, address: '', incarnation: Math.floor(Date.now() / 1_000) },
      {
        probeIntervalMs: settings['coordination.cluster.probe_interval'],
        probeTimeoutMs: settings['coordination.cluster.probe_timeout'],
        suspicionMultiplier: settings['coordination.cluster.suspicion_multiplier'],
        helpers,
        gossipIntervalMs: settings['coordination.cluster.gossip_interval'],
        gossipFanout: settings['coordination.cluster.gossip_fanout'],
      },
      Math.random,
    )
    this.#channel = node.channel('caxton-gossip', {
      // The connection says who speaks, whatever the message claims.
      receive: (from, payload) =>
        this.#receive({ ...(JSON.parse(String(payload)) as SwimMessage), from }),
      disconnected: (id) => this.#execute(this.#swim.probeNow(Date.now(), id)),
    })
    this.#timer = setInterval(() => this.#tick(), tickMs)
  }

  members(): readonly Member[] {
    return this.#swim.members()
  }

  /** Average round trip to other nodes, ms; 0 while there is none. */
  latencyMs(): number {
    return this.#roundTrips.read()?.averageMs ?? 0
  }

  close(): void {
    clearInterval(this.#timer)
    this.#channel.close()
  }

  #receive(message: SwimMessage): void {
    const ping = this.#pings.get(message.from)
    if (message.kind === 'ack' && message.probe === ping?.probe) {
      this.#roundTrips.record(performance.now() - ping.sentAt)
    }
    this.#execute(this.#swim.receive(Date.now(), message))
  }

  #tick(): void {
    const now = Date.now()
    const known = this.#ports.known()
    for (const member of known) this.#swim.introduce(now, member)
    for (const { id } of this.members()) {
      if (id !== this.#ports.node.nodeId && !known.some((member) => member.id === id)) {
        this.#swim.forget(id)
      }
    }
    if (now - this.#describedAt >= describeEveryMs) {
      this.#describedAt = now
      this.#swim.describe(now, this.#ports.describe())
    }
    this.#execute(this.#swim.tick(now))
  }

  #execute(outputs: readonly SwimOutput[]): void {
    for (const output of outputs) {
      if (output.kind === 'changed') this.#ports.onChange(output.id, output.status)
      else this.#send(output.to, output.message)
    }
  }

  /** A message that does not arrive is what the protocol is made for. */
  #send(to: string, message: SwimMessage): void {
    if (message.kind === 'ping')
      this.#pings.set(to, { probe: message.probe, sentAt: performance.now() })
    this.#channel.send(to, Buffer.from(JSON.stringify(message)))
  }
}
