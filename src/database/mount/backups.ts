/** Makes the `backup()` of each driver end on a mount, whatever other nodes write.
 *
 *  SQLite copies a few pages in each step. It adds the writes of the same connection to the copy, but restarts whenever another one has
 *  written. After several restarts, the backup copies all pages in one step, which reads one commit. So the copy has every write up
 *  to its last step, as that of a file does. */
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'

import { absolutePath } from '../../os/absolute-paths.js'
import { wrap } from './wrap.js'

/** @param connection the driver's native one. @param database the one with the public `prepare`. */
type IsMounted = (connection: unknown, database: unknown) => boolean

interface Progress {
  readonly totalPages: number
  readonly remainingPages: number
}

const restartsMax = 10
const allPages = 2 ** 31 - 1
/** The pages that `node:sqlite` copies in a step. */
const nodeRateDefault = 100
const nodeOptionNames = ['source', 'target', 'rate', 'progress']
/** SQLITE_OK, which `node:sqlite` reports if the first step finds its connection in a write transaction, and SQLITE_BUSY. */
const busyCodes: readonly unknown[] = [0, 5]
const busyPauseMs = 5

/** @param sqlite the exports of `node:sqlite`. */
export function guardNodeBackups(sqlite: object, isMounted: IsMounted): void {
  wrap(sqlite, 'backup', (method, self, values) => {
    const [database, path, given = {}] = values
    // The driver reports invalid options itself.
    if (typeof given !== 'object' || given === null || !isMounted(database, database))
      return method.apply(self, values)
    const options = copyOptions(given)
    const { rate = nodeRateDefault, progress = (): void => undefined } = options
    if (typeof progress !== 'function') return method.apply(self, values)
    const restarts = new Restarts()
    // The rate cannot be changed, and throwing from `progress` is the only way to cancel a backup.
    const cancellation = new Error('the backup has restarted too often')
    const onProgress = (step: Progress): void => {
      Reflect.apply(progress, null, [step])
      restarts.noteStep(Number(rate), step)
      if (restarts.areTooMany) throw cancellation
    }
    // The working directory may change before the second attempt.
    const samePath = isFileName(path) ? absolutePath(path) : path
    const copying = method.call(self, database, path, { ...options, progress: onProgress })
    return (copying as Promise<unknown>).catch((error: unknown) => {
      if (error !== cancellation) throw error
      return untilNotBusy(() =>
        method.call(self, database, samePath, { ...options, rate: allPages }),
      )
    })
  })
  syncBuiltinESMExports()
}

/** @param prototype of the native connections of better-sqlite3, whose `backup` returns an object that makes the steps. */
export function guardBetterBackups(prototype: object, isMounted: IsMounted): void {
  wrap(prototype, 'backup', (method, connection, values) => {
    if (!isMounted(connection, values[0])) return method.apply(connection, values)
    const backup = method.apply(connection, values) as object
    const restarts = new Restarts()
    wrap(backup, 'transfer', (transfer, self, [pageCount]) => {
      // A step of no pages is how a caller pauses a backup.
      const isLast = restarts.areTooMany && pageCount !== 0
      const step = transfer.call(self, isLast ? allPages : pageCount) as Progress
      restarts.noteStep(Number(pageCount), step)
      return step
    })
    return backup
  })
}

/** `node:sqlite` waits for its connection's write transaction in every step but the first. The caller's backup is past that step. */
async function untilNotBusy(copy: () => unknown): Promise<unknown> {
  for (;;) {
    try {
      return await copy()
    } catch (error) {
      if (!busyCodes.includes((error as { readonly errcode?: unknown } | null)?.errcode))
        throw error
    }
    await pause(busyPauseMs)
  }
}

/** Counts the restarts of a backup, which SQLite does not report. A second step that has to wait looks like a restart too. */
class Restarts {
  #copiedCount = 0
  #count = 0

  get areTooMany(): boolean {
    return this.#count >= restartsMax
  }

  /** @param pageCount how many pages the step was to copy. After a restart, the copy has only those. */
  noteStep(pageCount: number, { totalPages, remainingPages }: Progress): void {
    const copiedCount = totalPages - remainingPages
    if (this.#copiedCount > 0 && copiedCount === pageCount) this.#count += 1
    this.#copiedCount = copiedCount
  }
}

/** Unlike a spread, this includes inherited properties, as the driver does. */
function copyOptions(given: object): Readonly<Record<string, unknown>> {
  const names = nodeOptionNames.filter((name) => name in given)
  return Object.fromEntries(names.map((name) => [name, Reflect.get(given, name) as unknown]))
}

const isFileName = (path: unknown): path is string =>
  typeof path === 'string' && !/^(file:|:memory:$|$)/.test(path)
