/** What follows an error in the files of the event log.
 *
 *  - A write that finds no space has lost nothing, since its bytes stay in memory. It is repeated, and appends are refused meanwhile.
 *  - Any other error is final. Linux reports a failed sync once and drops its pages, so a second sync would succeed without them.
 *    Nothing becomes durable any more, and the Raft log is therefore not released. The log must be opened again: that cuts its files
 *    back to the last good sync, and the engine applies the rest again. */
import { statfsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { CratonError } from '../core/errors.js'
import { diskError, isOutOfSpace } from './disk-errors.js'

type State =
  { readonly kind: 'writable' } | { readonly kind: 'full' | 'failed'; readonly error: Error }

/** Room for what the state's database does by itself. */
const freeBytesMinDefault = 16 * 1024 * 1024
/** LevelDB writes up to so much when it opens. */
const probeBytes = 4 * 1024 * 1024
const probeEveryMs = 1000

export class LogDisk {
  /** Resolves with the final error when the log should be opened again. Opening needs space, so on a full disk that waits until
   *  there is some, and reads go on meanwhile. */
  readonly failed: Promise<Error>
  readonly #directory: string
  readonly #freeBytesMin: number
  #resolveFailed: (error: Error) => void = () => undefined
  #state: State = { kind: 'writable' }
  #spaceSeenMs = -Infinity
  #isClosed = false

  /** @param freeBytesMin a disk with less free space counts as full. */
  constructor(directory: string, freeBytesMin = freeBytesMinDefault) {
    this.#directory = directory
    this.#freeBytesMin = freeBytesMin
    this.failed = new Promise((resolve) => (this.#resolveFailed = resolve))
  }

  get isWritable(): boolean {
    return this.#state.kind === 'writable'
  }

  get hasFailed(): boolean {
    return this.#state.kind === 'failed'
  }

  /** Why nothing can be made durable now: disk_full or unavailable. Null if it can. */
  get refusal(): CratonError | null {
    if (this.#state.kind === 'writable') return null
    const { error: cause } = this.#state
    const [code, message] = isOutOfSpace(cause)
      ? ([
          'disk_full',
          `the disk of this node takes no more events: ${cause.message}; free some space`,
        ] as const)
      : ([
          'unavailable',
          `the event log of this node has failed: ${cause.message}; ask another node, or try again`,
        ] as const)
    return new CratonError(code, message, { outcome: 'not-applied' }, { cause })
  }

  /** @throws `refusal`. */
  requireWritable(): void {
    const { refusal } = this
    if (refusal !== null) throw refusal
  }

  /** Runs writes that can be repeated after a full disk. It does not throw: `refusal` tells the result.
   *  @param spaceAgeMsMax for how long a check of the free space holds. */
  write(work: () => void, spaceAgeMsMax = 0): void {
    if (this.hasFailed) return
    try {
      if (!this.isWritable || performance.now() - this.#spaceSeenMs >= spaceAgeMsMax)
        this.#requireFree()
      work()
      if (!this.isWritable) this.#state = { kind: 'writable' }
    } catch (error) {
      if (isOutOfSpace(error)) this.#state = { kind: 'full', error }
      else this.fail(error as Error)
    }
  }

  /** Runs work that syncs, and so must not be repeated. @throws `refusal`; what craton itself refuses, such as log_damaged. */
  async sync(work: () => Promise<void>): Promise<void> {
    this.requireWritable()
    try {
      await work()
    } catch (error) {
      if (error instanceof CratonError) throw error
      this.fail(error as Error)
      this.requireWritable()
    }
  }

  /** Ends all writing for good. The first error counts. */
  fail(error: Error): void {
    if (this.hasFailed) return
    this.#state = { kind: 'failed', error }
    const report = (): void => this.#resolveFailed(error)
    if (isOutOfSpace(error)) this.#untilSpace().then(report, report)
    else report()
  }

  close(): void {
    this.#isClosed = true
  }

  #requireFree(): void {
    const { blocks, bavail, bsize } = statfsSync(this.#directory)
    // Some file systems do not tell their size.
    if (blocks > 0 && bavail * bsize < this.#freeBytesMin) {
      const message = `less than ${this.#freeBytesMin} bytes are free in ${this.#directory}`
      throw diskError('ENOSPC', 'statfs', message)
    }
    this.#spaceSeenMs = performance.now()
  }

  /** A quota or an exhausted thin pool does not show in the free space, so this also writes a file. */
  async #untilSpace(): Promise<void> {
    const probe = path.join(this.#directory, '.space-probe')
    while (!this.#isClosed) {
      try {
        this.#requireFree()
        await writeFile(probe, Buffer.alloc(probeBytes), { flush: true }).finally(() =>
          rm(probe, { force: true }),
        )
        return
      } catch (error) {
        if (!isOutOfSpace(error)) throw error
      }
      await setTimeout(probeEveryMs, undefined, { ref: false })
    }
  }
}
