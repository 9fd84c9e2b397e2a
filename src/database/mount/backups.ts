/** Makes the `backup()` of each driver end on a mount, whatever other nodes write.
 *
 *  SQLite copies a few pages in each step. It adds the writes of the same connection to the copy, but restarts whenever another one has
 *  written. After a few restarts, the backup reads through a connection of its own instead, whose transaction stays open until the end.
 *  Readers block no writer of a mount, and the application's connection goes on seeing the newest commit. */
import { syncBuiltinESMExports } from 'node:module'

import { wrap } from './wrap.js'

export interface Reader {
  exec(sql: string): unknown
  close(): unknown
}

export interface BackupPorts {
  /** @param connection the driver's native one. @param database the one with the public `prepare`. @returns null unless it is mounted. */
  mountedPathOf(connection: unknown, database: unknown): string | null
  openReadOnly(path: string): Reader
}

interface Progress {
  readonly totalPages: number
  readonly remainingPages: number
}

interface NodeBackupOptions {
  readonly source?: unknown
  readonly rate?: unknown
  readonly progress?: unknown
}

/** The native backup object of better-sqlite3. */
interface BackupSteps {
  transfer(pageCount: number): Progress
  close(): unknown
}

const restartsMax = 3
/** The pages that `node:sqlite` copies in a step. */
const nodeRateDefault = 100

/** @param sqlite the exports of `node:sqlite`. */
export function guardNodeBackups(sqlite: object, ports: BackupPorts): void {
  wrap(sqlite, 'backup', (method, self, values) => {
    const [database, target, options = {}] = values
    const given = Object(options) as NodeBackupOptions
    const { source = 'main', rate = nodeRateDefault, progress = (): void => undefined } = given
    const path = isMain(source) ? ports.mountedPathOf(database, database) : null
    // The driver reports invalid options itself.
    if (path === null || given !== options || typeof progress !== 'function')
      return method.apply(self, values)
    const restarts = new Restarts(database)
    // Throwing from `progress` is the only way to cancel a backup.
    const cancellation = new Error('the backup has restarted too often')
    const onProgress = (step: Progress): void => {
      Reflect.apply(progress, null, [step])
      restarts.noteStep(Number(rate), step)
      if (restarts.areTooMany) throw cancellation
    }
    const watched: unknown = Object.create(given, { progress: { value: onProgress } })
    const copying = method.call(self, database, target, watched) as Promise<unknown>
    return copying.catch(async (error: unknown) => {
      if (error !== cancellation) throw error
      const reader = pin(ports.openReadOnly(path))
      try {
        return await method.call(self, reader, target, given)
      } finally {
        reader.close()
      }
    })
  })
  syncBuiltinESMExports()
}

/** @param prototype of the native connections of better-sqlite3, whose `backup` returns an object that makes the steps. */
export function guardBetterBackups(prototype: object, ports: BackupPorts): void {
  wrap(prototype, 'backup', (method, connection, values): BackupSteps => {
    const [database, source] = values
    const path = isMain(source) ? ports.mountedPathOf(connection, database) : null
    let steps = method.apply(connection, values) as BackupSteps
    if (path === null) return steps
    const restarts = new Restarts(database)
    let reader: Reader | null = null
    return {
      transfer(pageCount) {
        if (reader === null && restarts.areTooMany) {
          steps.close()
          reader = pin(ports.openReadOnly(path))
          steps = method.apply(reader, values) as BackupSteps
        }
        const step = steps.transfer(pageCount)
        restarts.noteStep(pageCount, step)
        return step
      },
      close() {
        steps.close()
        reader?.close()
      },
    }
  })
}

/** Counts the restarts of a backup, which SQLite does not report. */
class Restarts {
  /** Each driver has one of these properties. */
  readonly #database: { readonly inTransaction?: boolean; readonly isTransaction?: boolean }
  #copiedCount = 0
  #count = 0

  constructor(database: unknown) {
    this.#database = database as object
  }

  get areTooMany(): boolean {
    return this.#count >= restartsMax
  }

  /** @param pageCount how many pages the step was to copy. */
  noteStep(pageCount: number, { totalPages, remainingPages }: Progress): void {
    const copiedCount = totalPages - remainingPages
    // A step copies nothing while the connection is in a write transaction.
    const mayBeWaiting = this.#database.inTransaction ?? this.#database.isTransaction ?? false
    if (this.#copiedCount > 0 && copiedCount === pageCount && !mayBeWaiting) this.#count += 1
    this.#copiedCount = copiedCount
  }
}

const isMain = (schema: unknown): boolean =>
  typeof schema === 'string' && schema.toLowerCase() === 'main'

function pin(reader: Reader): Reader {
  try {
    reader.exec('BEGIN; PRAGMA schema_version')
    return reader
  } catch (error) {
    reader.close()
    throw error
  }
}
