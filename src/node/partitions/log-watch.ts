/** A process can write to a deleted file, and sync it, without any error. So the files of open logs are looked for now and then. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

import { readCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import type { ReplicaLog } from '../../wal/replica-log.js'

/** An open log. */
export interface WatchedLog {
  readonly name: string
  /** Of its partition. */
  readonly directory: string
  readonly log: Pick<ReplicaLog, 'status'>
}

const lookMs = 500
/** Of thousands of logs, some at a time. */
const lookMax = 25
/** Compaction and the installation of a snapshot remove files too, a moment before the log says so. */
const missesMax = 3

/** Reports a log whose files are no longer in its directory. */
export class LogWatch {
  readonly #logs: () => readonly WatchedLog[]
  readonly #onMissing: (name: string) => void
  readonly #timer: NodeJS.Timeout
  #misses = new Map<WatchedLog['log'], number>()
  #position = 0
  #isLooking = false

  constructor(logs: () => readonly WatchedLog[], onMissing: (name: string) => void) {
    this.#logs = logs
    this.#onMissing = onMissing
    this.#timer = setInterval(() => {
      // What cannot be read now, such as a log that has just been closed, proves nothing.
      this.#look().catch(() => undefined)
    }, lookMs).unref()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return
    this.#isLooking = true
    const all = this.#logs()
    const start = this.#position < all.length ? this.#position : 0
    this.#position = start + lookMax
    const due = all.filter(
      ({ log }, at) => (at >= start && at < start + lookMax) || this.#misses.has(log),
    )
    const misses = new Map<WatchedLog['log'], number>()
    for (const watched of due) {
      if (await isLinked(watched).catch(() => true)) continue
      misses.set(watched.log, (this.#misses.get(watched.log) ?? 0) + 1)
    }
    this.#misses = misses
    this.#isLooking = false
    for (const { name, log } of this.#logs())
      if (misses.get(log) === missesMax) this.#onMissing(name)
  }
}

async function isLinked({ directory, log }: WatchedLog): Promise<boolean> {
  const { segmentCount } = log.status()
  const current = await readCurrent(diskFiles, directory)
  const names = await readdir(join(current.walVolume ?? directory, current.log)).catch(
    noneIfMissing,
  )
  const after = log.status()
  const segments = names.filter((name) => /^segment-\d+\.log$/.test(name))
  const isComplete = segments.length >= Math.min(segmentCount, after.segmentCount)
  return after.stalledMs > 0 || (isComplete && names.includes('durability.log'))
}

function noneIfMissing(error: unknown): string[] {
  if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
  throw error
}
