import type { DiskStore } from './storage.js'

/** What a group commit needs from its state. */
export interface GroupCommitPorts {
  readonly disk: DiskStore
  /** Commits the transaction with the header of this entry. */
  readonly commit: (index: number) => void
  /** Reads the ledger from the disk again. */
  readonly reload: () => void
}

/** Entries that have been applied. */
export interface AppliedBatch {
  readonly lastIndex: number
  readonly count: number
  /** Applies them again. Without it, they are committed at once. */
  readonly redo?: (() => void) | undefined
}

const delayMs = 100
const retryMs = 1_000
/** A commit blocks the event loop, so the size of a group follows the time that the last one took. */
const commitMs = 8
const counts = { min: 64, max: 4_000 }

/** Lets many batches share one transaction of the disk. After a kill, the replica's log repeats them. After a rollback, which any
 *  StorageFault means, they are applied again before anything else uses the state. */
export class GroupCommit {
  readonly #ports: GroupCommitPorts
  #batches: AppliedBatch[] = []
  #count = 0
  #countMax = counts.min
  /** `lost`: the ledger has changes that were rolled back. `busy`: the user's code may be running. */
  #transaction: 'none' | 'open' | 'busy' | 'lost' = 'none'
  /** Until a commit succeeds, no batch waits for a later one, so that the replica notices a lasting fault. */
  #hasFailed = false
  #timer: NodeJS.Timeout | undefined

  constructor(ports: GroupCommitPorts) {
    this.#ports = ports
  }

  /** Whether the ledger may differ from what has been applied. */
  get isLost(): boolean {
    return this.#transaction === 'lost'
  }

  /** If it throws, the batch has had no effect. @param begin only after `flush`. */
  run(apply: () => AppliedBatch, begin?: (disk: DiskStore) => void): void {
    this.#orRollBack(() => {
      this.#enter(begin)
      const batch = apply()
      const isFull = this.#count + batch.count >= this.#countMax
      if (isFull || this.#hasFailed || batch.redo === undefined || this.#ports.disk.wantsCommit) {
        this.#commit(batch.lastIndex, this.#count + batch.count)
        return
      }
      this.#batches.push(batch)
      this.#count += batch.count
      this.#transaction = 'open'
      this.#flushAfter(delayMs)
    })
  }

  /** Leaves no transaction open, and the ledger as the disk has it. @throws StorageFault */
  flush(): void {
    const last = this.#batches.at(-1)
    if (this.#transaction === 'busy') return
    if (last === undefined) {
      if (this.isLost) this.#ports.reload()
      this.#transaction = 'none'
      return
    }
    this.#orRollBack(() => {
      this.#enter()
      this.#commit(last.lastIndex, this.#count)
    })
  }

  /** For callers that can do without the commit. The next batch or query meets the same fault, and reports it. */
  tryFlush(): void {
    try {
      this.flush()
    } catch {
      this.#flushAfter(retryMs)
    }
  }

  /** Until `endTrial`, the disk takes writes, and none of them is kept. @throws StorageFault */
  beginTrial(): void {
    this.#orRollBack(() => {
      this.#enter()
      if (this.#batches.length > 0) this.#ports.disk.savepoint('set')
    })
  }

  endTrial(hasFault: boolean): void {
    if (this.#transaction !== 'busy') return
    if (this.#batches.length === 0) {
      this.#ports.disk.rollback()
      this.#transaction = 'none'
      return
    }
    try {
      this.#transaction = 'open'
      if (hasFault) this.#rollBack()
      else this.#ports.disk.savepoint('undo')
    } catch {
      this.#rollBack()
    }
  }

  /** Commits if it can, and forgets the rest: the state is about to be closed or replaced. */
  end(): void {
    if (this.#transaction === 'open') this.tryFlush()
    this.#reset()
  }

  #enter(begin = (disk: DiskStore): void => disk.begin()): void {
    if (this.#transaction === 'open') {
      this.#transaction = 'busy'
      return
    }
    // First, so that waiting for a lock does not read the ledger each time.
    begin(this.#ports.disk)
    if (this.isLost) this.#ports.reload()
    this.#transaction = 'busy'
    for (const { redo } of this.#batches) redo?.()
  }

  #commit(index: number, count: number): void {
    const startMs = performance.now()
    this.#ports.commit(index)
    const fitting = (count * commitMs) / Math.max(1, performance.now() - startMs)
    if (count >= counts.min) this.#countMax = Math.max(counts.min, Math.min(counts.max, fitting))
    this.#reset()
  }

  #reset(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#batches = []
    this.#count = 0
    this.#transaction = 'none'
    this.#hasFailed = false
  }

  #flushAfter(durationMs: number): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.tryFlush()
    }, durationMs).unref()
  }

  #orRollBack(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#rollBack()
      throw error
    }
  }

  #rollBack(): void {
    if (this.#transaction !== 'none') this.#transaction = 'lost'
    this.#hasFailed = true
    this.#ports.disk.rollback()
  }
}

/** One entry that is committed at once. */
export const alone = ({ index }: { readonly index: number }): AppliedBatch => ({
  lastIndex: index,
  count: 1,
})
