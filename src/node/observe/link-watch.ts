/** Notices links that lose packets. TCP hides a loss, but the connection stalls until the packet is sent again.
 *
 *  Every second a node sends the time of its monotonic clock to two others, on the datagram channel `_beats`. The clocks differ by a
 *  constant, so a beat is late if it took longer than the fastest recent one. A connection that falls silent counts as a stall too. */
import type { LossyLinkFacts } from '../../telemetry/facts.js'
import type { NodeChannel } from '../../transport/peer/datagrams.js'
import type { PeerStatus } from '../../transport/peer/transport.js'
import { nextInRing } from './client-probes.js'
import type { ReportPorts } from './report-exchange.js'

export interface LinkWatchPorts extends Pick<ReportPorts, 'channel' | 'mayUse'> {
  readonly node: string
  peerStatus(): readonly PeerStatus[]
}

interface Link {
  /** Of the recent beats: their arrival less their departure. */
  transitsMs: number[]
  /** When the recent stalls ended. */
  stallsMs: number[]
  /** At the last beat. */
  receivedBytes: number
  silentCount: number
}

export const linkTickMs = 100
const beatMs = 1_000
/** The shortest time after which TCP sends a packet again. */
const lateMs = 190
/** A longer pause between two ticks is a stall of this process, which makes beats seem late. */
const tickMsMax = 170
/** So many bytes ahead of a beat may explain its delay. */
const busyBytes = 256 * 1024
const transitCountMax = 30
/** A link is reported after so many stalls within the window, for as long as the last one is recent. */
const reported = { count: 3, windowMs: 30_000, recentMs: 10_000 }

export class LinkWatch {
  readonly #ports: LinkWatchPorts
  readonly #channel: NodeChannel
  readonly #links = new Map<string, Link>()
  #tickedMs = performance.now()
  #stalledUntilMs = -Infinity
  #beatAtMs = 0

  constructor(ports: LinkWatchPorts) {
    this.#ports = ports
    this.#channel = ports.channel('_beats', {
      receive: (from, payload) => this.#receive(from, Number(payload.toString())),
      // Its next process has another clock.
      disconnected: (node) => this.#links.get(node)?.transitsMs.splice(0),
    })
  }

  facts(): LossyLinkFacts[] {
    const nowMs = performance.now()
    return [...this.#links].flatMap(([peer, { stallsMs }]) => {
      const count = stallsMs.filter((atMs) => nowMs - atMs < reported.windowMs).length
      const isRecent = nowMs - (stallsMs.at(-1) ?? -Infinity) < reported.recentMs
      return count >= reported.count && isRecent ? { peer, count } : []
    })
  }

  /** To be called every `linkTickMs`. */
  tick(): void {
    const nowMs = this.#noteOwnStall()
    this.#tickedMs = nowMs
    if (nowMs < this.#beatAtMs) return
    this.#beatAtMs = nowMs + beatMs
    const peers = this.#ports.peerStatus()
    for (const node of this.#links.keys())
      if (!peers.some((peer) => peer.node === node)) this.#links.delete(node)
    for (const { node, silentCount = 0 } of peers) {
      const link = this.#linkOf(node)
      // The two connections to a node fall silent together.
      if (silentCount > link.silentCount) this.#noteStall(link, nowMs - 2 * beatMs, nowMs)
      link.silentCount = silentCount
    }
    if (!this.#ports.mayUse('release-0-8')) return
    const connected = peers.filter(({ state }) => state === 'connected')
    for (const { node, queuedBytes } of nextInRing(this.#ports.node, connected))
      if (queuedBytes < busyBytes)
        this.#channel.send(node, Buffer.from(performance.now().toFixed(1)))
  }

  #receive(from: string, sentMs: number): void {
    const peer = this.#ports.peerStatus().find(({ node }) => node === from)
    if (peer === undefined || !Number.isFinite(sentMs)) return
    const [nowMs, link] = [this.#noteOwnStall(), this.#linkOf(from)]
    const isBusy = peer.receivedBytes - link.receivedBytes >= busyBytes
    link.receivedBytes = peer.receivedBytes
    link.transitsMs = [...link.transitsMs, nowMs - sentMs].slice(-transitCountMax)
    const delayMs = nowMs - sentMs - Math.min(...link.transitsMs)
    if (delayMs >= lateMs && !isBusy) this.#noteStall(link, nowMs - delayMs, nowMs)
  }

  /** A stall that overlaps the previous one, or one of this process, does not count. */
  #noteStall(link: Link, startMs: number, endMs: number): void {
    if (startMs <= Math.max(this.#stalledUntilMs, link.stallsMs.at(-1) ?? -Infinity)) return
    link.stallsMs = [...link.stallsMs.filter((atMs) => endMs - atMs < reported.windowMs), endMs]
  }

  /** @returns the time. */
  #noteOwnStall(): number {
    const nowMs = performance.now()
    if (nowMs - this.#tickedMs > tickMsMax) this.#stalledUntilMs = nowMs
    return nowMs
  }

  #linkOf(node: string): Link {
    const link = this.#links.get(node) ?? {
      transitsMs: [],
      stallsMs: [],
      receivedBytes: 0,
      silentCount: 0,
    }
    this.#links.set(node, link)
    return link
  }
}
