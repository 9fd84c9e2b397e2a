import { newestRules } from '../../machine/storage/rules.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { loadAddon } from '../../native/addon.js'
import { activities, guardModes } from '../../native/sqlite.js'
import type { NativeConnection } from '../../native/sqlite.js'
import type { SqliteConnection } from '../driver/connection.js'
import { handleOf } from '../driver/extension.js'
import { own } from '../driver/sql-errors.js'
import { setSwitch } from '../driver/switches.js'
import { withWatchdog } from '../driver/watchdog.js'
import { Authorizer } from './authorizer.js'
import { GuardedDatabase } from './guarded-database.js'

const scope = {
  context: { now: 0, random: Math.random },
  rules: newestRules,
  runsOnce: true,
  ownsTransactions: true,
} as const

/** A connection of a page store on which one caller reads, with its own transactions and pragmas. */
export class ReadingConnection {
  readonly #native = loadAddon().sqlite
  readonly #connection: SqliteConnection
  readonly #handle: NativeConnection
  readonly #caller: GuardedDatabase

  /** @throws what the driver throws. */
  constructor(connection: SqliteConnection) {
    connection.exec('PRAGMA busy_timeout = 0; PRAGMA query_only = ON')
    this.#connection = connection
    this.#handle = handleOf(connection) as NativeConnection
    this.#caller = new GuardedDatabase(connection, { authorizer: Authorizer.of(connection) })
    this.#native.watchWriteAttempts(this.#handle)
    this.#native.setGuard(this.#handle, guardModes.query, 0)
  }

  get isInTransaction(): boolean {
    return this.#native.isInTransaction(this.#handle)
  }

  /** Whether a statement has tried to write since the last call of this. */
  takeWriteAttempt(): boolean {
    return (this.#native.takeActivity(this.#handle) & activities.triedToWrite) !== 0
  }

  /** @throws what the callback throws; StorageFault */
  call<Value>(callback: (database: SqlDatabase) => Value, timeoutMs: number): Value {
    return withWatchdog(this.#connection, timeoutMs, () =>
      this.#caller.withConnection(callback, scope),
    )
  }

  /** @throws StorageFault */
  setSwitch(name: string, isOn: boolean): void {
    this.#native.setGuard(this.#handle, guardModes.off, 0)
    try {
      own(() => setSwitch(this.#connection, name, isOn))
    } finally {
      this.#native.setGuard(this.#handle, guardModes.query, 0)
    }
  }
}
