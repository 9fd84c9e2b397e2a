/** What a node keeps in `damaged-<ms>/` and `trash/`, and its deletion. */
import { dirname, join } from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { singleFlight } from '../../base/single-flight.js'
import { readablePaths } from '../../os/pinned-paths.js'
import { Semaphore } from '../../os/semaphore.js'
import { directoryBytes } from '../common/directory-bytes.js'
import { withVolumes } from '../common/volumes.js'
import { listAside, listCopiesIn, removeCopies, Trash } from './copies.js'
import type { CopyGuard } from './copy-guard.js'
import { cachingReader, obstacleToPutBack, readCopyOrigin } from './copy-origin.js'
import type { UnusedCopy } from './copy-origin.js'
import type { DamagedFiles } from './repairs.js'

/** A copy that may be the last one of some writes. */
export interface KeptCopy {
  readonly partition: string
  readonly directory: string
  readonly why: string
  /** Whether `recover put-back` can return it to service. */
  readonly isOnlyReplica?: boolean
}

/** What the copies need from their node. */
export interface UnusedCopyPorts {
  readonly dataDir: string
  readonly guard: Pick<CopyGuard, 'whyNeeded' | 'whyForeign'>
  /** Whether this node's replica of a partition is still being filled. */
  readonly isRepairing: (partition: string) => boolean
  /** Finds the partitions that a call to their leader would wake. Null without `sleepAfterMs`. */
  readonly findAsleep: (() => Promise<(partition: string) => boolean>) | null
}

/** Says why a copy is kept; null if no reason is known. */
type Judge = (copy: UnusedCopy) => Promise<string | null>

/** How long `clustor why` may show an earlier evaluation. */
const freshMs = 2_000
/** Asking a leader wakes an idle partition, so a copy that was not needed is evaluated less often. */
const redundantMs = 30_000
/** Directories that are worked on at a time. Each takes descriptors, and threads that the logs need too. */
const asidesMax = 16

/** Lists and deletes them. Nothing goes without the guard's consent. */
export class UnusedCopies {
  readonly #ports: UnusedCopyPorts
  #kept: readonly KeptCopy[] = []
  #dueMs = 0
  readonly #redundantUntilMs = new Map<string, number>()
  /** With `sleepAfterMs`, the copies that were found redundant: asking again and again would keep their partitions awake. */
  readonly #confirmed = new Set<string>()

  constructor(ports: UnusedCopyPorts) {
    this.#ports = ports
  }

  /** The copies that were needed at the last evaluation. Starts the next one when that is due. */
  kept(): readonly KeptCopy[] {
    if (performance.now() >= this.#dueMs) {
      this.#dueMs = Infinity
      const end = (): void => {
        this.#dueMs = performance.now() + freshMs
      }
      this.#evaluate().then(end, end)
    }
    return this.#kept.map(shown)
  }

  /** What stands in `damaged-<ms>/`. */
  async damagedFiles(): Promise<readonly DamagedFiles[]> {
    return (await forEachAside(this.#ports.dataDir, measure)).map(shown)
  }

  /** Removes every `damaged-<ms>/` that is not needed, each as soon as that is known. It can take minutes, so a caller that repeats
   *  its request joins the run in progress. @returns what was removed. @throws ERR_BUSY naming what was kept. */
  readonly forget = singleFlight(async (): Promise<readonly DamagedFiles[]> => {
    const removed: DamagedFiles[] = []
    const judge = this.#judgeForDeletion()
    const needed = await forEachAside(this.#ports.dataDir, async (aside) => {
      const copies = await this.#neededIn(aside, judge)
      if (copies.length === 0) removed.push(await this.#remove(aside))
      return copies
    })
    const [first, ...others] = needed.flat()
    if (first !== undefined) throw stillNeeded(first, others.length, removed.length)
    return removed.sort((a, b) => a.directory.localeCompare(b.directory)).map(shown)
  })

  async #remove(aside: string): Promise<DamagedFiles> {
    const files = await measure(aside)
    await removeCopies(aside)
    this.#kept = this.#kept.filter(({ directory }) => dirname(directory) !== aside)
    return files
  }

  /** Among thousands of wakes a few are late, and one kept copy keeps the directory of a whole node. So a copy gets a second
   *  question once any other has been confirmed: then the cluster works. */
  #judgeForDeletion(): Judge {
    const { guard, findAsleep } = this.#ports
    let isAnyConfirmed = false
    return async (copy) => {
      let why = await guard.whyNeeded(copy)
      if (why !== null && findAsleep !== null && isAnyConfirmed) why = await guard.whyNeeded(copy)
      isAnyConfirmed ||= why === null
      return why
    }
  }

  /** Removes what has been in the trash for more than a day and is not needed. */
  async emptyTrash(): Promise<void> {
    const { dataDir, guard } = this.#ports
    await new Trash(dataDir).empty(
      Date.now(),
      async (copy) => (await guard.whyNeeded(copy)) === null,
    )
  }

  async #evaluate(): Promise<void> {
    const { dataDir, isRepairing } = this.#ports
    const nowMs = performance.now()
    const due = (await listAside(this.#ports.dataDir)).filter(
      (each) => (this.#redundantUntilMs.get(each) ?? 0) <= nowMs,
    )
    const expired = await new Trash(dataDir).expired(Date.now())
    const judge = this.#judgeForReports()
    const damaged = due.map(async (directory) => {
      const needed = await this.#neededIn(directory, judge)
      if (needed.length === 0) this.#redundantUntilMs.set(directory, nowMs + redundantMs)
      // A repair is a reason of its own.
      return needed.filter(({ partition }) => !isRepairing(partition))
    })
    const trashed = expired.map(async (copy) => {
      const why = await judge(copy)
      return why === null ? [] : [{ partition: copy.partition, directory: copy.directory, why }]
    })
    this.#kept = (await Promise.all([...damaged, ...trashed])).flat()
  }

  /** A report wakes no partition, so its answers must not decide a deletion. */
  #judgeForReports(): Judge {
    const { guard, findAsleep } = this.#ports
    if (findAsleep === null) return (copy) => guard.whyNeeded(copy)
    let asleep: ReturnType<typeof findAsleep> | undefined
    return async (copy) => {
      if (this.#confirmed.has(copy.directory)) return null
      const isAsleep = await (asleep ??= findAsleep())
      if (isAsleep(copy.partition)) return guard.whyForeign(copy)
      const why = await guard.whyNeeded(copy)
      if (why === null) this.#confirmed.add(copy.directory)
      return why
    }
  }

  async #neededIn(aside: string, judge: Judge): Promise<readonly KeptCopy[]> {
    const names = await listCopiesIn(aside)
    const read = cachingReader()
    const copies = names.map(async (partition) => {
      const directory = join(aside, partition)
      try {
        const why = this.#ports.isRepairing(partition)
          ? `partition ${partition} is still being repaired`
          : await judge({ partition, directory, ...readCopyOrigin(directory, read) })
        if (why === null) return []
        const isOnlyReplica = obstacleToPutBack(directory, read) === null
        return [{ partition, directory, why, isOnlyReplica }]
      } catch (error) {
        return [{ partition, directory, why: messageOf(error) }]
      }
    })
    return (await Promise.all(copies)).flat()
  }
}

/** A repair sets each partition aside in a directory of its own, so there may be thousands. It ends when all the work has.
 *  @returns the results in the order of the directories. @throws the first failure. */
async function forEachAside<Result>(
  dataDir: string,
  work: (aside: string) => Promise<Result>,
): Promise<Result[]> {
  const slots = new Semaphore(asidesMax)
  const results = (await listAside(dataDir)).map((aside) => slots.run(() => work(aside)))
  await Promise.allSettled(results)
  return Promise.all(results)
}

async function measure(directory: string): Promise<DamagedFiles> {
  const sizes = await Promise.all((await withVolumes(directory)).map(directoryBytes))
  return { directory, bytes: sizes.reduce((sum, bytes) => sum + bytes) }
}

const shown = <Copy extends { readonly directory: string }>(copy: Copy): Copy => ({
  ...copy,
  directory: readablePaths(copy.directory),
})

function stillNeeded(
  { partition, directory, why }: KeptCopy,
  otherCount: number,
  removedCount: number,
): ClustorError {
  const others = otherCount > 0 ? `, as are ${otherCount} more` : ''
  const message = `${directory} is kept${others}, because it may be the last copy: ${why}. Removed ${removedCount} other directories; repeat the command once clustor why shows no problem with ${partition}`
  return new ClustorError('ERR_BUSY', message, { fields: { partition, path: directory } })
}
