import { Backoff } from '../../base/backoff.js'
import type { StandbyPorts } from './ports.js'

const delays = { msMin: 1_000, msMax: 60_000 }

/** Brings the leadership of one database to the node of its application. That node may keep losing it, so the requests get rarer. */
export class LeadershipRequests {
  readonly #partition: string
  readonly #ports: StandbyPorts
  readonly #backoff = new Backoff(delays)
  #nextMs = 0
  #lastFollowedMs = performance.now()

  constructor(partition: string, ports: StandbyPorts) {
    this.#partition = partition
    this.#ports = ports
  }

  /** Call it after each confirmation of the replica. */
  look(): void {
    const nowMs = performance.now()
    if (this.#ports.replica(this.#partition)?.activity.leads === true) {
      if (nowMs - this.#lastFollowedMs > delays.msMax) this.#backoff.reset()
      return
    }
    this.#lastFollowedMs = nowMs
    if (nowMs < this.#nextMs) return
    this.#nextMs = Infinity
    const schedule = (): void => {
      this.#nextMs = performance.now() + this.#backoff.next()
    }
    // The application works on a follower too.
    this.#ports.requestLeadership(this.#partition).then(schedule, schedule)
  }
}
