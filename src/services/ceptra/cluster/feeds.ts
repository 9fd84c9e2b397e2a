import type { Credentials } from 'clustor/security'
import { CeptraError, messageOf } from '../errors.js'
import { resultOf, send } from '../http-request.js'
import type { SystemLog } from '../telemetry/system-log.js'
import type { FeedName } from './feed-schemas.js'
import { checkFeed, feedNames } from './feed-schemas.js'

/** Where the feeds are read. */
export interface FeedSource {
  readonly url: string
  readonly paths: Readonly<Record<FeedName, string>>
}

interface FeedPorts {
  readonly systemLog: SystemLog
  readonly identity: Credentials | null
  /** The first answer is no feed: the URL names something else than a control plane. */
  readonly onWrongSource: (error: CeptraError) => void
}

const intervalMs = 5_000
const timeoutMs = 4_000
const staleMs = 30_000

/** One feed of the control plane, as this node reads it again and again. */
export class Feed {
  readonly name: FeedName
  readonly #url: string
  readonly #ports: FeedPorts
  latencyMs = 0
  #readAtMs = performance.now()
  #wasRead = false
  #isTold = false

  static allOf({ url, paths }: FeedSource, ports: FeedPorts): Feed[] {
    return feedNames.map((name) => new Feed(name, url.replace(/\/+$/, '') + paths[name], ports))
  }

  private constructor(name: FeedName, url: string, ports: FeedPorts) {
    this.name = name
    this.#url = url
    this.#ports = ports
  }

  /** Since it was read last, or since the start of the node. */
  get stalenessMs(): number {
    return Math.round(performance.now() - this.#readAtMs)
  }

  get isStale(): boolean {
    return !this.#wasRead || this.stalenessMs > staleMs
  }

  /** Reads it, unless it is fresh. */
  async poll(signal: AbortSignal): Promise<void> {
    if (this.#wasRead && this.stalenessMs < intervalMs) return
    try {
      await this.#read(signal)
    } catch (error) {
      if (error instanceof CeptraError && !this.#wasRead) this.#ports.onWrongSource(error)
      if (this.#isTold || this.stalenessMs <= staleMs) return
      this.#isTold = true
      const fields = { feed: this.name, staleness_ms: this.stalenessMs }
      this.#ports.systemLog.tell('feed_stale', `${this.#url}: ${messageOf(error)}`, fields)
    }
  }

  async #read(signal: AbortSignal): Promise<void> {
    const startedAtMs = performance.now()
    const { identity } = this.#ports
    const answer = await send(this.#url, { signal, timeoutMs, tls: identity?.clientOptions() })
    // A control plane that is being founded, or has given this node no role yet, is one all the same.
    if (answer.status >= 500 || [401, 403, 429].includes(answer.status)) resultOf(answer)
    checkFeed(this.name, this.#url, answer, identity?.authorities ?? [])
    this.#readAtMs = performance.now()
    this.latencyMs = Math.round(this.#readAtMs - startedAtMs)
    this.#wasRead = true
    this.#isTold = false
  }
}
