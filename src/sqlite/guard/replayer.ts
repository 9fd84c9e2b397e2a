import { loadAddon } from '../../native/addon.js'
import { cursorFields } from '../../native/sqlite.js'
import type { NativeConnection, NativeReplayer } from '../../native/sqlite.js'
import type { ReplayRun, Replayer, WriteScope } from '../../machine/storage/storage.js'
import type { SqliteConnection } from '../driver/database-types.js'
import type { GuardedDatabase } from './guarded-database.js'

export interface ReplayerPorts {
  readonly writer: SqliteConnection
  readonly commands: GuardedDatabase
  /** Gives the clock and the random source of SQL a scope. */
  readonly within: (scope: WriteScope, run: () => void) => void
  readonly mayHaveVirtualTables: () => boolean
}

/** The native statements of the writing connection. They are freed before it is closed. */
export class StatementReplayer implements Replayer {
  readonly #ports: ReplayerPorts
  readonly #native = loadAddon().sqlite
  readonly #handle: NativeReplayer
  readonly #learned = new Set<number>()

  constructor(connection: NativeConnection, ports: ReplayerPorts) {
    this.#ports = ports
    this.#handle = this.#native.newReplayer(connection)
  }

  learn(number: number, sql: string): void {
    if (this.#learned.has(number)) return
    const statement = this.#ports.commands.cached(sql)
    if (statement?.countsRows !== true || statement.changesStatistics) return
    if (statement.parsed.length > 1) return
    this.#learned.add(number)
    this.#native.learn(this.#handle, number, sql)
  }

  forget(): void {
    if (this.#learned.size === 0) return
    this.#learned.clear()
    this.#native.forget(this.#handle)
  }

  run({ entries, cursor, replayed }: ReplayRun, scope: WriteScope): boolean {
    const { commands, within, mayHaveVirtualTables } = this.#ports
    const { bytes, ranges, indexes, count } = entries
    cursor[cursorFields.statement] = -1
    within(scope, () =>
      commands.withPreparedWriter(scope, () => {
        const flag = mayHaveVirtualTables()
        try {
          this.#native.replay(this.#handle, bytes, ranges, indexes, count, cursor, replayed, flag)
        } catch (error) {
          if (cursor[cursorFields.statement] === -1) throw error
          this.#clearDriverError()
        }
      }),
    )
    return cursor[cursorFields.statement] === -1
  }

  /** After one of its JavaScript functions has thrown, a driver ignores the next error of SQLite, which it expects to see itself. */
  #clearDriverError(): void {
    try {
      this.#ports.writer.exec('no statement')
    } catch {
      // It had no such expectation.
    }
  }
}
