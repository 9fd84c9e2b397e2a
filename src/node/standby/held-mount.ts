import { setTimeout as pause } from 'node:timers/promises'

import { areDifferentHistories } from '../../base/history.js'
import { Deadline } from '../../database/mount/deadline.js'
import { Claim } from '../../database/standby/claim.js'
import type { ClaimParts } from '../../database/standby/claim.js'
import { fenceOf } from '../../database/standby/fence.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import { LeadershipRequests } from './leadership.js'
import type { StandbyMount, StandbyPorts } from './ports.js'

const confirmationGapMsMin = 25

/** @param history of the replica, from before the fence was stored. */
export function claimOn(
  ports: StandbyPorts,
  history: Parameters<typeof areDifferentHistories>[0] | null,
  parts: Omit<ClaimParts, 'hasOtherHistory'>,
): Claim {
  const hasOtherHistory = (): boolean => {
    const current = ports.replica(parts.partition)?.history() ?? null
    return history !== null && current !== null && areDifferentHistories(history, current)
  }
  return new Claim({ ...parts, hasOtherHistory })
}

/** One mount of the active application. It confirms the replica in the background, so that reads need not wait. */
export class HeldMount {
  readonly mount: StandbyMount
  readonly claim: Claim
  /** As this application has stored it. */
  readonly fence: ApplicationFence
  readonly #ports: StandbyPorts
  #confirmedMs = performance.now()
  /** When its replica last knew no leader. */
  #leaderlessMs = -Infinity

  constructor(mount: StandbyMount, claim: Claim, fence: ApplicationFence, ports: StandbyPorts) {
    this.mount = mount
    this.claim = claim
    this.fence = fence
    this.#ports = ports
    mount.database.restrictTo(claim)
  }

  /** Whether the last confirmation is so recent that no standby can have taken over. */
  get isConfirmed(): boolean {
    return this.claim.isHeld && performance.now() - this.#confirmedMs < this.fence.failoverMs
  }

  /** Whether it should keep its role. A slow disk delays the calls of the application; only when they fail is another node better. */
  checkUsable(): boolean {
    const { partition, timeoutMs } = this.mount
    const nowMs = performance.now()
    if ((this.#ports.replica(partition)?.status().leader ?? null) === null) {
      this.#leaderlessMs = nowMs
      return false
    }
    const laggingMs = nowMs - Math.max(this.#confirmedMs, this.#leaderlessMs)
    return this.claim.isHeld && laggingMs < Math.max(timeoutMs, this.fence.failoverMs)
  }

  /** Runs until the claim ends. @param onSuccessor hears that an operator wants the application elsewhere. */
  async confirmRepeatedly(onSuccessor: (node: string) => void): Promise<void> {
    const { partition, staleMs, timeoutMs, database } = this.mount
    const { closing } = this.#ports
    const leadership = new LeadershipRequests(partition, this.#ports)
    const validMs = Math.min(staleMs || Infinity, this.fence.failoverMs / 2)
    while (this.claim.isHeld && !closing.aborted) {
      const startMs = performance.now()
      try {
        await this.mount.confirm(new Deadline(timeoutMs, closing))
        this.#confirmedMs = startMs
        const successor = fenceOf(database.machine)?.successor
        if (successor === undefined) leadership.look()
        else onSuccessor(successor)
      } catch {
        // The claim reports its own loss, and `why` has a reason for every other cause.
      }
      await pause(Math.max(confirmationGapMsMin, validMs / 4), undefined, { ref: false })
    }
  }

  /** Afterwards no connection can begin to read or to write. */
  end(): void {
    this.claim.end()
    this.mount.endStaleReads()
  }
}
