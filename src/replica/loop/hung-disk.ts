import { noReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { CoreStatus } from '../../raft/core-status.js'
import type { Core } from '../../raft/core.js'
import { jointVoteResult } from '../../raft/quorum.js'
import type { ReplicaSettings } from '../settings.js'
import { successorWithRoom } from './full-disk.js'
import type { FullDisk } from './full-disk.js'
import type { MessageSender } from './message-sender.js'
import type { ReadyExecutor } from './ready-executor.js'

interface HungDiskParts {
  readonly core: Core
  readonly executor: ReadyExecutor
  readonly fullDisk: Pick<FullDisk, 'error'>
  readonly sender: Pick<MessageSender, 'waitsForDisk' | 'cannotRead'>
  readonly settings: Pick<ReplicaSettings, 'syncStallMs' | 'tickMs'>
}

/** A leader that has stepped down has the longest log, and would win again if it campaigned first. */
const reluctanceMs = 60_000

/** A leader whose disk does not answer still sends heartbeats, so nobody would replace it. It hands over once the others have
 *  committed what it cannot store, because a machine with files of its own gets only entries that are durable here. If
 *  it cannot even send them its entries or its snapshot, it steps down. */
export class HungDisk {
  readonly #parts: HungDiskParts
  #durableIndex = 0
  #lastIndex = 0
  /** Since when the leader has waited for its next durable entry. */
  #waitsSinceMs = Infinity
  #commitIndex = 0
  /** Since when its reads have failed while entries wait for their commit. */
  #failsSinceMs = Infinity

  constructor(parts: HungDiskParts) {
    this.#parts = parts
  }

  /** To be called every few ticks.
   *  @param isAppending whether a large write is under way. It would be lost with its leader, who stays as long as it advances. */
  look(nowMs: number, isAppending: boolean): void {
    this.#lookAtReads(nowMs)
    this.#lookAtWrites(nowMs, isAppending)
  }

  #lookAtReads(nowMs: number): void {
    const { core, sender, settings } = this.#parts
    const status = sender.cannotRead ? core.status() : null
    const commitIndex = status?.commitIndex ?? 0
    const isStuck = commitIndex === this.#commitIndex && core.lastIndex > commitIndex
    this.#commitIndex = commitIndex
    this.#failsSinceMs = status !== null && isStuck ? Math.min(this.#failsSinceMs, nowMs) : Infinity
    if (status === null || nowMs - this.#failsSinceMs < settings.syncStallMs) return
    if (!othersAreMajority(status)) return
    core.deferCampaigns(Math.ceil(reluctanceMs / settings.tickMs))
    core.surrenderLeadership()
  }

  #lookAtWrites(nowMs: number, isAppending: boolean): void {
    const { core, executor, fullDisk, sender, settings } = this.#parts
    const { durableIndex } = executor
    const { lastIndex } = core
    const isWaiting = core.leadingTerm !== null && lastIndex > durableIndex
    const hasAdvanced =
      durableIndex !== this.#durableIndex || (isAppending && lastIndex !== this.#lastIndex)
    if (!isWaiting || hasAdvanced) this.#waitsSinceMs = Infinity
    this.#durableIndex = durableIndex
    this.#lastIndex = lastIndex
    if (isWaiting) this.#waitsSinceMs = Math.min(this.#waitsSinceMs, nowMs)
    if (nowMs - this.#waitsSinceMs < settings.syncStallMs) return
    const status = core.status()
    const successor = successorWithRoom(status, durableIndex)
    // A full disk can still be read, so its snapshot arrives. Without descriptors, it cannot be opened.
    const canRead = executor.isDiskFull && fullDisk.error?.code !== 'ERR_TOO_MANY_FILES'
    const holdsBackSnapshot =
      status.commitIndex <= durableIndex && !canRead && status.progress.some(awaitsSnapshot)
    const cannotSend = sender.waitsForDisk || holdsBackSnapshot
    if (cannotSend && othersAreMajority(status)) core.surrenderLeadership()
    else if (successor !== noReplica) core.transferLeadership(successor)
  }
}

const awaitsSnapshot = ({ learner, state }: CoreStatus['progress'][number]): boolean =>
  !learner && state === 'snapshot'

function othersAreMajority({ progress, id, voters }: CoreStatus): boolean {
  const isActive = (voter: ReplicaId): boolean =>
    voter !== id && progress.some((peer) => peer.id === voter && peer.recentActive)
  return jointVoteResult(voters, isActive) === 'vote-won'
}
