import { ClustorError } from '../../base/errors.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import { readRollbackFile, removeRollbackFile } from './rollback-file.js'

const retryAfterMs = 100

/** Refuses writes after a rollback until a majority votes in the new history. They would be on one disk only. */
export class WriteBarrier {
  readonly #directory: string
  readonly #index: number
  readonly #voterCount: () => number
  #lifting: Promise<void> | null = null

  /** @param voterCount how many voters the partition is to have. @returns null unless a rollback is pending. */
  static async open(directory: string, voterCount: () => number): Promise<WriteBarrier | null> {
    const rollback = await readRollbackFile(directory)
    return rollback && new WriteBarrier(directory, rollback.index, voterCount)
  }

  private constructor(directory: string, index: number, voterCount: () => number) {
    this.#directory = directory
    this.#index = index
    this.#voterCount = voterCount
  }

  /** Lifts the barrier for good if a majority votes. @returns the error for a write; null once it is lifted. */
  check(replica: { status(): PartitionStatus }): ClustorError | null {
    if (this.#lifting !== null) return null
    const { partition, appliedIndex, configuration } = replica.status()
    // The restored snapshot and log begin with the voters of the old history.
    const count = appliedIndex < this.#index ? 1 : configuration.incoming.length
    const wanted = this.#voterCount()
    if (2 * count > wanted) {
      // If the file stays, the next start lifts the barrier again.
      this.#lifting = removeRollbackFile(this.#directory).catch(() => undefined)
      return null
    }
    const message = `${partition} was rolled back, and accepts writes once a majority has the new history (${count} of ${wanted} voters so far)`
    return new ClustorError('ERR_BUSY', message, { fields: { partition, retryAfterMs } })
  }

  /** Resolves when the directory is no longer in use. */
  async close(): Promise<void> {
    await this.#lifting
  }
}
