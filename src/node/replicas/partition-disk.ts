import { randomBytes } from 'node:crypto'
import { open } from 'node:fs/promises'

import type { NodeConfig } from '../../config/node-config.js'
import type { ReplicaDisk } from '../../replica/replica-options.js'
import { reserveFileIn, shrinkReserve, startBytes } from '../common/data-directory.js'
import { DiskSpace } from '../common/disk-space.js'
import { deviceOf, directoriesOf } from '../common/volumes.js'
import { LogBudget } from '../../replica/snapshots/log-budget.js'

const stepBytes = 2 ** 20
const logBytesPerStep = 16 * stepBytes
const reserveBytesMax = 32 * stepBytes
/** What a snapshot takes beside the state, however small that is: the key-value store adds up to 1 MiB of recent changes. */
const overheadBytes = 2 * stepBytes
/** How long released space is left to a snapshot that has not ended, before the reserve takes it again. */
const releasedMs = 60_000

/** The disk under the partitions of a node, and a file of ballast on it: cutting a log takes a snapshot, and a snapshot takes space.
 *  The file grows with the longest log, so a node with little to cut pays nothing. */
export class PartitionDisk implements ReplicaDisk {
  readonly logBudget = new LogBudget()
  readonly #space: DiskSpace
  readonly #reserveFile: string
  readonly #config: NodeConfig
  #reserveBytes = 0
  #growsFromMs = 0
  #growing: Promise<void> = Promise.resolve()

  constructor(config: NodeConfig) {
    this.#space = new DiskSpace(...directoriesOf(config))
    this.#reserveFile = reserveFileIn(config.snapshotDir ?? config.dataDir)
    this.#config = config
  }

  get isShort(): boolean {
    return this.#space.isShort
  }

  reserveFor(logBytes: number): void {
    const stateBytes = Math.min(reserveBytesMax, Math.floor(logBytes / logBytesPerStep) * stepBytes)
    const bytes = stateBytes === 0 ? 0 : stateBytes + overheadBytes
    if (bytes <= this.#reserveBytes || performance.now() < this.#growsFromMs) return
    this.#reserveBytes = bytes
    // Where there is no room for more, what was written is the reserve.
    this.#growing = this.#growing.then(() => this.#growTo(bytes)).catch(() => undefined)
  }

  /** A busy log would otherwise fill the disk again while there is no reserve, and could never be compacted. */
  noteCompacted(): void {
    this.#growsFromMs = 0
  }

  /** @returns false when nothing more can be spent. */
  async spendReserve(): Promise<boolean> {
    this.#reserveBytes = 0
    this.#growsFromMs = performance.now() + releasedMs
    await this.#growing
    return await shrinkReserve(this.#reserveFile, this.#keptBytes)
  }

  /** On a volume without logs, a start finds no spare or headroom to give up. */
  get #keptBytes(): number {
    const { dataDir, walDir, snapshotDir } = this.#config
    const hasNoLogs = walDir !== null && deviceOf(walDir) !== deviceOf(dataDir)
    return hasNoLogs && snapshotDir === null ? startBytes : 0
  }

  async #growTo(bytes: number): Promise<void> {
    await using file = await open(this.#reserveFile, 'a', 0o600)
    // Zeros would take no space on a file system that compresses.
    while ((await file.stat()).size < bytes) await file.write(randomBytes(stepBytes))
  }
}
