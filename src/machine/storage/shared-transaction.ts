import type { DiskStore } from './storage.js'

/** What a shared transaction needs from its state. */
export interface SharedTransactionPorts {
  readonly disk: DiskStore
  /** Commits the transaction with the header of this entry. */
  readonly commit: (index: number) => void
  /** Reads the metadata from the disk again. */
  readonly reload: () => void
}

/** Entries that have been applied. */
export interface AppliedBatch {
  readonly lastIndex: number
  readonly count: number
  /** Applies the entries again after a rollback. A batch without this function is committed at once. */
  readonly redo?: (() => void) | undefined
}

const delayMs = 100
const retryMs = 1_000
/** A commit blocks the event loop, so the size of a group follows the time that the last one took. */
const commitMs = 8
const counts = { min: 64, max: 4_000 }

/** Lets many batches share one transaction of the disk. After a kill, the replica's log repeats them. After a rollback, which any
 *  StorageFault means, they are applied again before anything else uses the state. */
export class SharedTransaction {
  readonly #ports: SharedTransactionPorts
  #batches: AppliedBatch[] = []
  #count = 0
  #countMax = counts.min
  /** `lost`: the metadata has changes that were rolled back. `busy`: the user's code may be running. */
  #transaction: 'none' | 'open' | 'busy' | 'lost' = 'none'
  /** Until a commit succeeds, no batch waits for a later one, so that the replica notices a lasting fault. */
  #hasFailed = false
  #timer: NodeJS.Timeout | undefined

  constructor(ports: SharedTransactionPorts) {
    this.#ports = ports
  }

  /** Whether the metadata may differ from what has been applied. */
  get isLost(): boolean {
    return this.#transaction === 'lost'
  }

  /** Applies a batch within the transaction. If this throws, the batch has had no effect.
   *  @param begin opens the transaction in another way; call `flush` first. */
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

  /** Leaves no transaction open, and the metadata as the disk has it. @throws StorageFault */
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

  /** Flushes, and ignores a fault. The next batch or query gets the same fault, and reports it. */
  tryFlush(): void {
    try {
      this.flush()
    } catch {
      this.#flushAfter(retryMs)
    }
  }

  /** Begins a trial, whose writes `endTrial` rolls back. @throws StorageFault */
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
    // First, so that waiting for a lock does not read the metadata each time.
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
