/** Tells the other nodes this node's compared settings, as JSON on a datagram channel. Older versions drop them. */
import { notSet } from '../config/compared.js'
import type { ComparedSettings } from '../config/compared.js'
import type { SettingDifference } from './facts.js'

export interface SettingPorts {
  readonly node: string
  readonly settings: ComparedSettings
  peers(): readonly string[]
  /** The peers that refuse this node because it has no certificate. They cannot send their settings. */
  peersRequiringTls(): readonly string[]
  channel(
    name: string,
    listener: { receive(from: string, payload: Buffer): void; disconnected(node: string): void },
  ): { send(to: string, payload: Uint8Array): boolean }
}

/** A datagram may be lost. */
const repeatMs = 30_000
/** Keeps a message within a datagram, and a sentence readable. */
const valueLengthMax = 1_000

export class SettingExchange {
  readonly #ports: SettingPorts
  #own: ComparedSettings
  readonly #channel: ReturnType<SettingPorts['channel']>
  readonly #heard = new Map<string, ComparedSettings>()
  readonly #sentAtMs = new Map<string, number>()

  constructor(ports: SettingPorts, channelName = '_settings') {
    this.#ports = ports
    this.#own = readSettings(ports.settings)
    this.#channel = ports.channel(channelName, {
      receive: (from, payload) => {
        this.#heard.set(from, readSettings(JSON.parse(payload.toString()) as object))
      },
      // It may come back with other settings.
      disconnected: (node) => {
        this.#heard.delete(node)
        this.#sentAtMs.delete(node)
      },
    })
  }

  /** What each connected node has sent last. */
  get heard(): ReadonlyMap<string, ComparedSettings> {
    return this.#heard
  }

  /** Changed settings go to every node with the next `announce`. */
  update(settings: ComparedSettings): void {
    const own = readSettings(settings)
    if (JSON.stringify(own) !== JSON.stringify(this.#own)) this.#sentAtMs.clear()
    this.#own = own
  }

  /** Sends the settings to the nodes that have not got them lately. */
  announce(nowMs: number): void {
    for (const node of this.#ports.peers()) {
      if (nowMs - (this.#sentAtMs.get(node) ?? -Infinity) < repeatMs) continue
      const isSent = this.#channel.send(node, Buffer.from(JSON.stringify(this.#own)))
      if (isSent) this.#sentAtMs.set(node, nowMs)
    }
  }

  /** Whether this node or a connected one has the setting. */
  isSetAnywhere(name: string): boolean {
    return [...this.#all().values()].some((settings) => (settings[name] ?? notSet) !== notSet)
  }

  differences(): SettingDifference[] {
    return differencesOf(Object.keys(this.#own), this.#all())
  }

  #all(): Map<string, ComparedSettings> {
    const peers = this.#ports.peers()
    return new Map<string, ComparedSettings>([
      ...this.#ports.peersRequiringTls().map((node) => [node, { tls: 'set' }] as const),
      ...[...this.#heard].filter(([node]) => peers.includes(node)),
      [this.#ports.node, this.#own],
    ])
  }
}

const readSettings = (given: object): ComparedSettings =>
  Object.fromEntries(
    Object.entries(given).map(([name, value]) => [name, String(value).slice(0, valueLengthMax)]),
  )

/** Every node gets the same result from the same settings. A node whose version lacks a setting is left out. */
function differencesOf(
  names: readonly string[],
  nodes: ReadonlyMap<string, ComparedSettings>,
): SettingDifference[] {
  const sorted = [...nodes.keys()].sort()
  return names.flatMap((option) => {
    const groups = new Map<string, string[]>()
    for (const node of sorted) {
      const value = nodes.get(node)?.[option]
      if (value !== undefined) groups.set(value, [...(groups.get(value) ?? []), node])
    }
    const values = [...groups].map(([value, holders]) => ({ value, nodes: holders }))
    values.sort((a, b) => a.nodes.length - b.nodes.length)
    return values.length > 1 ? { option, values } : []
  })
}
