import { historyChanged, originalEpoch } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import type { Replica } from '../../replica/replica.js'

/** The `created` of the partitions with which a cluster is founded: none had their names before. */
const createdAtFounding = 1
/** A subscriber that was waiting for a recovered replica reaches it within this time. */
const reconnectMs = 1_000
const readTimeoutMs = 2_000

/** Checks the cursor of a client that cannot name its history. A cursor beyond the end of the log comes from another history, and
 *  waiting for it would skip entries. A partition in its first history is exempt, so a client may wait there for a future index. */
export class CursorCheck {
  readonly #replica: Replica
  readonly #openedMs = performance.now()
  readonly #lastIndexAtOpening: LogIndex

  constructor(replica: Replica) {
    this.#replica = replica
    this.#lastIndexAtOpening = replica.status().lastIndex
  }

  /** @throws ERR_HISTORY_CHANGED; ERR_NO_LEADER, or as `Replica.read`, when the end of the log cannot be learned. */
  async assertWithinLog(from: LogIndex, signal: AbortSignal): Promise<void> {
    const { created = 0, epoch = 0 } = this.#replica.history() ?? {}
    if (created <= createdAtFounding && epoch <= originalEpoch) return
    const isEarly = epoch > originalEpoch && performance.now() - this.#openedMs < reconnectMs
    const knownIndex = isEarly ? this.#lastIndexAtOpening : this.#replica.status().appliedIndex
    if (from <= knownIndex + 1) return
    const committedIndex = await this.#committedIndex(signal)
    // New writes may have overtaken the cursor already. A sole voter had the whole log when it opened.
    const isAlone = isEarly && this.#replica.status().voters.length === 1
    if (from <= (isAlone ? knownIndex : committedIndex) + 1) return
    const what = `had no entry ${from - 1} to continue after: it was created again or has lost entries`
    throw historyChanged(this.#replica.name, what)
  }

  async #committedIndex(signal: AbortSignal): Promise<LogIndex> {
    const options = { anywhere: true, readGate: 'quorum', timeoutMs: readTimeoutMs } as const
    try {
      return await this.#replica.read((_, index) => index, { ...options, signal })
    } catch (error) {
      throw this.#replica.subscriptions.remoteRefusal() ?? error
    }
  }
}
