import { ClustorError } from '../../src/base/errors.js'
import type { LogIndex } from '../../src/base/ids.js'
import { integerBetween } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import type { ReplicaLog } from '../../src/wal/replica-log.js'
import { emptyContents } from '../support/log-contents.js'
import { MemoryLog } from '../support/memory-log.js'
import { Disk } from './disk.js'
import type { FaultCounts } from './faults.js'

/** A disk with logs in memory, which keeps what was synced. */
export class MemoryDisk extends Disk<MemoryLog> {
  isFull = false
  readonly #random: Random
  readonly #faults: FaultCounts
  #isRotPending = false

  constructor(random: Random, faults: FaultCounts) {
    super()
    this.#random = random
    this.#faults = faults
  }

  failSync(): void {
    this.#faults.syncFailed += 1
    this.open?.poison()
  }

  /** Only a read finds damage, so this waits while a running process does not use its log. */
  rot(): void {
    this.#isRotPending = this.open?.isInUse === false
    if (this.#isRotPending) return
    this.#faults.bitRot += 1
    this.isRotten = true
    this.open?.quarantine(new ClustorError('ERR_LOG_QUARANTINED', 'a bit flipped'))
  }

  calm(): void {
    this.flushPercent = 100
    this.isFull = false
    this.#isRotPending = false
  }

  protected openLog(directory: string, startIndex?: LogIndex): Promise<ReplicaLog> {
    const found = startIndex === undefined ? this.logs.get(directory) : undefined
    const contents = emptyContents()
    const log =
      found ?? new MemoryLog({ ...contents, firstIndex: startIndex ?? contents.firstIndex })
    this.logs.set(directory, log)
    this.open = log
    return Promise.resolve(log)
  }

  protected stepLog(): void {
    if (this.#isRotPending) this.rot()
    const log = this.open
    if (log === null || log.queuedWrites === 0) return
    if (this.isFull) {
      this.#faults.diskFull += 1
      log.failQueued(new ClustorError('ERR_DISK_FULL', 'no space left'))
    } else if (integerBetween(this.#random, 1, 100) <= this.flushPercent) {
      log.flush(integerBetween(this.#random, 1, 4))
    } else {
      this.#faults.diskSlow += 1
    }
  }

  protected crashLog(): void {
    const queued = this.queuedWrites
    const landed = integerBetween(this.#random, 0, queued)
    this.#faults.unacknowledgedWriteKept += landed
    this.#faults.unsyncedWriteLost += queued - landed
    for (const [directory, log] of this.logs) {
      this.logs.set(directory, log.crash(log === this.open ? landed : 0))
    }
    this.open = null
  }
}
