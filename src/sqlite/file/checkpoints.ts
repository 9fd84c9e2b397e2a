/** Decides when the changed pages of a page store move into its file, and paces that work. native/pages/checkpoint.h has the order of
 *  writes and syncs. Commits never wait for a checkpoint. */
import { dirname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError, isNoSpaceCode } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import { checkpointProgress } from '../../native/pages.js'
import type { NativePageStore } from '../../native/pages.js'
import type { FileHost } from '../../machine/storage/file-host.js'
import { freeBytesAtSync } from '../../os/free-space.js'

export interface CheckpointPorts {
  readonly store: NativePageStore
  readonly path: string
  readonly host: FileHost
  /** Throws if the path leads to another file by now, beside which no journal may be written. */
  readonly assertInPlace: () => void
  readonly onFullDisk: () => void
}

/** A checkpoint is due at this age of its first commit, which bounds the replay after a kill. */
const ageMsMax = 10_000
/** It is also due after this silence, or at this size. */
const silenceMs = 1_000
const changedBytesMax = 256 * 1024 * 1024
/** The changed pages may need their size three times: in the log, in a temporary file, and in the journal or the file. */
const freeSpaceShare = 1 / 8
const lookMs = 250
const stepBytes = 1024 * 1024
const restMsMax = 50
/** In each attempt the addon waits a quarter of a second for the readers of other programs. */
const readerAttemptsMax = 2
const retryMs = 2_000
/** The errors of system calls other than a shortage. The store repeats no checkpoint after them. */
const poisoningCodes: readonly string[] = ['ERR_IO', 'ERR_READ_ONLY_FILESYSTEM']

export class Checkpoints {
  /** Whether the unfinished checkpoint has met a full disk in its last step. */
  lacksSpace = false
  /** The I/O error after which the store refuses everything, until it is opened again. */
  failure: ClustorError | null = null
  readonly #ports: CheckpointPorts
  readonly #native = loadAddon().pages
  #running: Promise<void> | null = null
  /** Whether pages are frozen for a checkpoint that has not ended. */
  #isUnfinished = false
  #timer: NodeJS.Timeout | undefined
  /** Null if every commit belongs to a checkpoint that has begun. */
  #firstCommitMs: number | null = null
  #lastCommitMs = 0
  #retryAtMs = 0
  #blockedSinceMs: number | null = null
  /** Set when the file is being closed. */
  #deadlineMs: number | null = null

  constructor(ports: CheckpointPorts) {
    this.#ports = ports
  }

  get blockedMs(): number {
    return this.#blockedSinceMs === null ? 0 : performance.now() - this.#blockedSinceMs
  }

  get #changedBytes(): number {
    return this.#native.status(this.#ports.store).changedBytes
  }

  noteCommit(): void {
    this.#lastCommitMs = performance.now()
    this.#firstCommitMs ??= this.#lastCommitMs
    this.#lookLater()
  }

  /** Resolves when all earlier commits are durable. @throws ERR_BUSY for another program's reader; ERR_DISK_FULL, ERR_IO */
  async flush(): Promise<void> {
    if (this.#isUnfinished || this.#running !== null) await this.#run()
    await this.#run()
  }

  /** Blocks for a checkpoint. If that cannot end now, it goes on in the background. */
  tryFlushNow(): void {
    if (this.#running !== null || this.#isUnfinished) return
    try {
      this.#begin()
      const result = this.#native.continueCheckpointSync(this.#ports.store, Number.MAX_SAFE_INTEGER)
      this.#isUnfinished = checkpointProgress[result] !== 'done'
    } catch {
      // The next attempt gets the same failure.
    }
  }

  /** Ends all work, after a last checkpoint if that takes no longer than this. It never rejects. */
  async end(durationMs: number): Promise<void> {
    this.stop(durationMs)
    // The log repeats what the file lacks.
    await this.flush().catch(() => undefined)
  }

  /** No step begins after this time. */
  stop(delayMs = 0): void {
    this.#deadlineMs = performance.now() + delayMs
    clearTimeout(this.#timer)
  }

  #lookLater(): void {
    if (this.#deadlineMs !== null) return
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      // `flush` reports a failure to whoever needs the checkpoint.
      if (this.#isDue()) this.#run().catch(() => undefined)
      if (this.#isUnfinished || this.#firstCommitMs !== null) this.#lookLater()
    }, lookMs).unref()
  }

  #isDue(): boolean {
    const nowMs = performance.now()
    if (this.#running !== null || nowMs < this.#retryAtMs) return false
    if (this.#isUnfinished) return true
    if (this.#firstCommitMs === null) return false
    if (nowMs - this.#firstCommitMs >= ageMsMax || nowMs - this.#lastCommitMs >= silenceMs)
      return true
    const freeBytes = freeBytesBeside(this.#ports.path)
    return this.#changedBytes >= Math.min(changedBytesMax, freeBytes * freeSpaceShare)
  }

  #run(): Promise<void> {
    return (this.#running ??= this.#runSteps()
      .catch((thrown: unknown) => {
        const error = toClustorError(thrown)
        this.#retryAtMs = performance.now() + retryMs
        this.lacksSpace = isNoSpaceCode(error.code)
        if (this.lacksSpace) this.#ports.onFullDisk()
        if (poisoningCodes.includes(error.code)) this.failure ??= error
        this.#lookLater()
        throw error
      })
      .finally(() => (this.#running = null)))
  }

  #begin(): void {
    this.#ports.assertInPlace()
    if (this.#isUnfinished) return
    this.#firstCommitMs = null
    this.#isUnfinished = this.#native.beginCheckpoint(this.#ports.store)
  }

  async #runSteps(): Promise<void> {
    const { store, host } = this.#ports
    this.#begin()
    for (let attemptCount = 0; this.#isUnfinished;) {
      let startMs = 0
      const result = await host.inTurn(() => {
        startMs = performance.now()
        if (startMs >= (this.#deadlineMs ?? Infinity)) throw closedError()
        return this.#native.continueCheckpoint(store, stepBytes)
      })
      this.lacksSpace = false
      const progress = checkpointProgress[result]
      this.#isUnfinished = progress !== 'done'
      if (progress === 'reader-in-the-way') {
        await this.#waitForReader(++attemptCount)
        continue
      }
      this.#blockedSinceMs = null
      // A queue at the disk would delay the log's syncs, and the reads of the event loop.
      if (progress === 'more' && this.#deadlineMs === null)
        await pause(Math.min(restMsMax, performance.now() - startMs))
    }
  }

  async #waitForReader(attemptCount: number): Promise<void> {
    const { path } = this.#ports
    this.#blockedSinceMs ??= performance.now()
    if (attemptCount < readerAttemptsMax) return pause(restMsMax)
    const message = `${path} cannot be brought up to date while another program reads it; end that program's transaction`
    throw new ClustorError('ERR_BUSY', message, { fields: { path } })
  }
}

export function freeBytesBeside(path: string): number {
  try {
    return freeBytesAtSync(dirname(path))
  } catch {
    // The store's inspection finds a deleted directory.
    return 0
  }
}

const closedError = (): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the database was closed or replaced during its checkpoint')
