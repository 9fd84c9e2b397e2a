/** Decides when a standby may take over one database. Only liveness depends on this; the fence keeps a wrong decision safe. */
import { backoffMs } from '../../base/backoff.js'
import { Deadline } from '../../database/mount/deadline.js'
import type { MountedDatabase } from '../../database/mount/mounted-database.js'
import { fenceOf } from '../../database/standby/fence.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import type { Identity, StandbyPorts } from './ports.js'
import { settledMs } from './succession.js'

/** The leader goes first: it is current, and needs no transfer of leadership. */
const followerDelayMs = 150
const crashDelays = { msMin: 2_000, msMax: 16_000 }

export class Vacancy {
  readonly partition: string
  readonly database: MountedDatabase
  /** As last seen. */
  fence: ApplicationFence | null = null
  readonly #ports: StandbyPorts
  readonly #identity: Identity
  /** When the fence was first seen as it is now. */
  #seenMs = performance.now()
  /** When the database was last known to have a leader and a majority. */
  #availableMs = -Infinity
  /** Silence before this does not count. */
  #excusedMs = performance.now()

  constructor(partition: string, identity: Identity, ports: StandbyPorts) {
    this.partition = partition
    this.database = ports.database(partition)
    this.#identity = identity
    this.#ports = ports
  }

  /** Whether an application is known to be active. */
  get isOccupied(): boolean {
    const { fence } = this
    if (fence === null || fence.ended !== undefined) return false
    return this.#ports.announcements.silenceOf(fence) < this.#failoverMs / 4
  }

  /** @returns whether `fence` may be replaced now. @throws (by rejection) why the database is not available. */
  async look(): Promise<boolean> {
    this.#note(fenceOf(this.database.machine))
    if (this.isOccupied) {
      this.#availableMs = performance.now()
      return false
    }
    // A replica that lags does not get past this, so a current one takes over.
    const deadline = new Deadline(this.#failoverMs, this.#ports.closing)
    this.#note(await this.database.query(deadline, fenceOf))
    const nowMs = performance.now()
    // While the database was unavailable, its application could not be heard either.
    if (nowMs - this.#availableMs > this.#failoverMs / 2) this.#excusedMs = nowMs
    this.#availableMs = nowMs
    const { fence } = this
    if (fence?.id === this.#identity.id) return true
    if (fence === null || fence.ended !== undefined)
      return nowMs - this.#seenMs >= this.#delayAfterEnd()
    if (fence.node !== this.#ports.node) return this.#isSilent(fence)
    // This process holds that node's directory, so the earlier one has ended. One that keeps being killed lets the others go first.
    const isRepeated = fence.cause === 'restarted' && Date.now() - fence.sinceMs < settledMs
    return !isRepeated || !this.#ports.hasPeers() || nowMs - this.#seenMs >= 2 * this.#failoverMs
  }

  get #failoverMs(): number {
    return Math.max(this.#identity.failoverMs, this.fence?.failoverMs ?? 0)
  }

  #note(fence: ApplicationFence | null): void {
    if (!isSameFence(fence, this.fence)) this.#seenMs = performance.now()
    this.fence = fence
  }

  async #isSilent(fence: ApplicationFence): Promise<boolean> {
    const sinceMs = performance.now() - Math.max(this.#seenMs, this.#excusedMs)
    const silentMs = Math.min(sinceMs, this.#ports.announcements.silenceOf(fence))
    if (silentMs < this.#failoverMs + this.#rankDelayMs()) return false
    // Only the link to this node may be broken or congested.
    const atLeaderMs = await this.#ports.silenceAtLeader(this.partition, fence)
    if (atLeaderMs >= this.#failoverMs) return true
    this.#excusedMs = Math.max(this.#excusedMs, performance.now() - atLeaderMs)
    return false
  }

  #delayAfterEnd(): number {
    const { crashCount = 0 } = this.fence ?? {}
    const afterCrashesMs = crashCount < 2 ? 0 : backoffMs(crashDelays, crashCount - 2)
    return afterCrashesMs + this.#rankDelayMs()
  }

  #rankDelayMs(): number {
    const successor = this.fence?.successor
    if (successor !== undefined) return successor === this.#ports.node ? 0 : this.#failoverMs
    return this.#ports.replica(this.partition)?.activity.leads === true ? 0 : followerDelayMs
  }
}

export const isSameFence = (a: ApplicationFence | null, b: ApplicationFence | null): boolean =>
  a?.id === b?.id && a?.generation === b?.generation && a?.ended?.how === b?.ended?.how
