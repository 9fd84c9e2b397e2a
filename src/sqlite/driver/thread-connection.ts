/** A connection whose statements run on a thread of the addon, and behave like those of a driver's connection, or fail. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

import { backoffMs } from '../../base/backoff.js'
import { ClustorError } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import type { NativeSqlOutcome, NativeSqlThread } from '../../native/sql.js'
import type {
  BackgroundConnection,
  BackgroundOptions,
  BackgroundRows,
} from '../../machine/storage/background.js'
import type { SqliteConnection } from './connection.js'
import { prepareOwn } from './own-statement.js'
import { handleOf } from './extension.js'

/** The settings of a connection that can change what a statement does. */
const copiedPragmas = [
  'automatic_index',
  'ignore_check_constraints',
  'legacy_alter_table',
  'recursive_triggers',
  'reverse_unordered_selects',
  'secure_delete',
  'trusted_schema',
]
/** The final commit runs on the event loop, so it must neither sync nor checkpoint. */
const setUp = {
  read: 'PRAGMA query_only = ON',
  write:
    'PRAGMA synchronous = NORMAL; PRAGMA fullfsync = ON; PRAGMA wal_autocheckpoint = 0; PRAGMA cache_size = -8000',
}
/** 2048 is SQLITE_DETERMINISTIC. The engine changes that flag of `CURRENT_TIMESTAMP` from statement to statement. */
const definedFunctionsSql = `
  SELECT name, min(flags & 2048) AND name NOT GLOB 'current_*' AS isDeterministic
  FROM pragma_function_list WHERE NOT builtin GROUP BY name`
/** Their results depend on what the connection ran before. */
const counterFunctions = ['changes', 'last_insert_rowid']
/** A SQLite with ICU defines these on every connection, where they take precedence over a refusal. Its own are SQLITE_INNOCUOUS. */
const replacedIcuFunctionSql = `
  SELECT 1 FROM pragma_function_list
  WHERE name IN ('like', 'lower', 'regexp', 'upper') AND NOT builtin AND narg >= 0 AND NOT flags & 2097152
    AND sqlite_compileoption_used('ENABLE_ICU')`
const temporaryObjectSql = "SELECT 1 FROM temp.sqlite_schema WHERE name NOT GLOB '_clustor*'"
const pollPauses = { msMin: 1, msMax: 20 }

export class ThreadConnection implements BackgroundConnection {
  onClose: () => void = () => undefined
  readonly #thread: NativeSqlThread
  readonly #assertWanted: () => void
  #isClosed = false

  /** @param model the driver's connection that it stands in for. @returns null if it cannot. */
  static open(model: SqliteConnection, options: BackgroundOptions): ThreadConnection | null {
    const handle = handleOf(model)
    const thread = handle === undefined ? null : loadAddon().sql.open(handle)
    if (thread === null) return null
    const connection = new ThreadConnection(thread, options.assertWanted)
    try {
      if (connection.#imitate(model, options.access)) return connection
    } catch {
      // The event loop gets the same fault, and reports it.
    }
    connection.close()
    return null
  }

  private constructor(thread: NativeSqlThread, assertWanted: () => void) {
    this.#thread = thread
    this.#assertWanted = assertWanted
  }

  async run(sql: string, resultBytesMax = 0): Promise<BackgroundRows> {
    const native = loadAddon().sql
    this.#assertUsable()
    if (!native.start(this.#thread, sql, resultBytesMax)) throw new Error('there is no thread')
    await nextTurn()
    for (let count = 0; ; count++) {
      const outcome = native.poll(this.#thread)
      if (outcome !== null) return rowsOf(checked(outcome))
      this.#assertUsable()
      await pause(backoffMs(pollPauses, count))
    }
  }

  exec(sql: string): void {
    const outcome = loadAddon().sql.exec(this.#thread, sql)
    if (outcome === null) throw closed()
    checked(outcome)
  }

  /** For its next `VACUUM INTO`. */
  reserveRoomForSeals(): void {
    loadAddon().sql.reserveRoomForSeals(this.#thread)
  }

  close(): void {
    this.#isClosed = true
    loadAddon().sql.close(this.#thread)
    this.onClose()
  }

  #assertUsable(): void {
    if (this.#isClosed) throw closed()
    this.#assertWanted()
  }

  #imitate(model: SqliteConnection, access: BackgroundOptions['access']): boolean {
    for (const sql of [temporaryObjectSql, replacedIcuFunctionSql])
      if (prepareOwn(model, sql).get() !== undefined) return false
    const defined = prepareOwn(model, definedFunctionsSql).all() as {
      name: string
      isDeterministic: number | bigint
    }[]
    const refused = [...defined, ...counterFunctions.map((name) => ({ name, isDeterministic: 0 }))]
    const native = loadAddon().sql
    for (const { name, isDeterministic } of refused)
      if (!native.refuse(this.#thread, name, Boolean(isDeterministic))) return false
    for (const name of copiedPragmas) {
      const [value] = Object.values(
        prepareOwn(model, `PRAGMA ${name}`).get() as object,
      ) as unknown[]
      this.exec(`PRAGMA ${name} = ${Number(value)}`)
    }
    this.exec(setUp[access])
    return true
  }
}

/** The error has the form of one of `node:sqlite`. */
function checked(outcome: NativeSqlOutcome): NativeSqlOutcome {
  if (outcome.code === 0) return outcome
  throw Object.assign(new Error(outcome.message), { errcode: outcome.code })
}

function rowsOf({ columns, cells, isCut }: NativeSqlOutcome): BackgroundRows {
  const rows = []
  for (let start = 0; start < cells.length; start += columns.length)
    rows.push(cells.slice(start, start + columns.length))
  return { columns, rows, isCut }
}

const closed = (): ClustorError =>
  new ClustorError('ERR_CLOSED', 'the database was closed while a statement ran on a thread')
