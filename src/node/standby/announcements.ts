/** What the applications with `standby` say of themselves, on a datagram channel. None of it is stored, and safety does not depend on it. */
import type { ApplicationFence } from '../../database/standby/fence.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'

export interface Announcement {
  /** Of its process, as in its fences. */
  readonly id: string
  readonly role: 'active' | 'standby'
  /** With the generation of its fence in each; 0 for a standby. */
  readonly databases: readonly (readonly [partition: string, generation: number])[]
  readonly failoverMs: number
}

export interface Heard extends Announcement {
  readonly node: string
  readonly atMs: number
}

/** Announcements in each `failoverMs`. */
export const announcementCount = 10

export class Announcements {
  readonly #ports: Pick<SettingPorts, 'node' | 'peers'>
  readonly #channel: ReturnType<SettingPorts['channel']>
  /** The last one of each node, this one included. */
  readonly #heard = new Map<string, Heard>()
  readonly #startMs = performance.now()

  constructor(ports: Pick<SettingPorts, 'node' | 'peers' | 'channel'>) {
    this.#ports = ports
    this.#channel = ports.channel('_standby', {
      receive: (from, payload) => this.#note(from, JSON.parse(payload.toString()) as Announcement),
      // The silence of an active application is counted from its last announcement.
      disconnected: (node) => this.#heard.get(node)?.role === 'standby' && this.#heard.delete(node),
    })
  }

  send(announcement: Announcement): void {
    this.#note(this.#ports.node, announcement)
    const payload = Buffer.from(JSON.stringify(announcement))
    for (const node of this.#ports.peers()) this.#channel.send(node, payload)
  }

  /** How long ago an application last said that it is active; Infinity if this node has not heard that, or has since heard
   *  the next process of that node. */
  silenceOf({ node, id }: { readonly node: string; readonly id: string }): number {
    const heard = this.#heard.get(node)
    return heard?.id === id && heard.role === 'active' ? performance.now() - heard.atMs : Infinity
  }

  /** Whether the process of a fence has been heard lately on another node, or this node has not listened for long enough to tell. */
  mayRunElsewhere(fence: ApplicationFence): boolean {
    if (fence.ended !== undefined || fence.node === this.#ports.node) return false
    return Math.min(this.silenceOf(fence), performance.now() - this.#startMs) < fence.failoverMs
  }

  isActiveOn(node: string): boolean {
    return this.recent().some((heard) => heard.node === node && heard.role === 'active')
  }

  /** With the last one of each application that was active when it fell silent. */
  all(): Heard[] {
    return [...this.#heard.values()]
  }

  /** Those that are not yet overdue. */
  recent(): Heard[] {
    const nowMs = performance.now()
    return this.all().filter(({ atMs, failoverMs }) => nowMs - atMs < failoverMs)
  }

  #note(node: string, announcement: Announcement): void {
    this.#heard.set(node, { ...announcement, node, atMs: performance.now() })
  }
}

export const generationIn = ({ databases }: Announcement, partition: string): number | undefined =>
  databases.find(([name]) => name === partition)?.[1]
