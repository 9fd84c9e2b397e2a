import { messageOf } from '../../base/errors.js'
import type { RecordChange, TableName } from '../records.js'
import { StorageFault } from '../storage.js'
import type { SavedState, WriteScope } from '../storage.js'
import type { SqliteConnection } from './database-types.js'
import { GuardedDatabase } from './guarded-database.js'
import { replaceAmbientFunctions } from './sql-functions.js'

/** A commit is not synced: the replica's log repeats what a power failure takes. A lock is never waited for, since that would block
 *  the event loop. */
const setUp = `
  PRAGMA busy_timeout = 0;
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  PRAGMA fullfsync = ON;
  PRAGMA journal_size_limit = ${16 * 1024 * 1024};
  PRAGMA foreign_keys = ON;
  PRAGMA trusted_schema = ON;
  BEGIN;
  CREATE TABLE IF NOT EXISTS _clustor_header (id INTEGER PRIMARY KEY, value BLOB);
  CREATE TABLE IF NOT EXISTS _clustor_records (
    id INTEGER PRIMARY KEY, kind TEXT, key BLOB, value BLOB, UNIQUE (kind, key));
  COMMIT;`

const statements = {
  begin: 'BEGIN IMMEDIATE',
  commit: 'COMMIT',
  savepoint: 'SAVEPOINT command',
  release: 'RELEASE command',
  undo: 'ROLLBACK TO command',
  // last_insert_rowid() and changes() belong to the connection, and would otherwise depend on when the node was started.
  reset: 'REPLACE INTO _clustor_header VALUES (0, NULL)',
  setHeader: 'REPLACE INTO _clustor_header VALUES (1, ?)',
  header: 'SELECT value FROM _clustor_header WHERE id = 1',
  records: 'SELECT kind, key, value FROM _clustor_records ORDER BY id',
  add: 'INSERT INTO _clustor_records (kind, key, value) VALUES (?, ?, ?)',
  delete: 'DELETE FROM _clustor_records WHERE kind = ? AND key = ?',
}

type Statements = Record<keyof typeof statements, ReturnType<SqliteConnection['prepare']>>

interface RecordRow {
  readonly kind: TableName
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** The connections to one database file, with the engine's tables in it. */
export class OpenDatabase {
  readonly #connections: SqliteConnection[] = []
  readonly #writer: SqliteConnection
  readonly #statements: Statements
  readonly #commands: GuardedDatabase
  readonly #queries: GuardedDatabase
  #scope: WriteScope | null = null

  /** @throws what the driver throws; nothing stays open then. */
  constructor(connect: (path: string) => SqliteConnection, file: string) {
    const open = (path: string): SqliteConnection => {
      const connection = connect(path)
      this.#connections.unshift(connection)
      return connection
    }
    try {
      const writer = open(file)
      replaceAmbientFunctions(writer, open(':memory:'), () => this.#context())
      writer.exec(setUp)
      const reader = open(file)
      reader.exec('PRAGMA busy_timeout = 0; PRAGMA query_only = ON')
      const prepared = Object.entries(statements).map(([name, sql]) => [name, writer.prepare(sql)])
      this.#writer = writer
      this.#statements = Object.fromEntries(prepared) as Statements
      this.#commands = new GuardedDatabase(writer)
      this.#queries = new GuardedDatabase(reader)
    } catch (error) {
      this.close()
      throw error
    }
  }

  load(): SavedState | null {
    const row = this.#statements.header.get() as { value: Uint8Array } | undefined
    if (row === undefined) return null
    const rows = this.#statements.records.all() as RecordRow[]
    const records = rows.map(({ kind, key, value }) => ({
      table: kind,
      key: Buffer.from(key).toString(),
      record: Buffer.from(value).toString('latin1'),
    }))
    return { header: Buffer.from(row.value), records }
  }

  read<Value>(query: (database: unknown) => Value): Value {
    return this.#queries.lend(query, null)
  }

  begin(): void {
    this.#statements.begin.run()
  }

  write<Value>(command: (database: unknown) => Value, scope: WriteScope): Value {
    const { reset, savepoint, release, undo } = this.#statements
    own(() => {
      reset.run()
      savepoint.run()
    })
    this.#scope = scope
    let value: Value
    try {
      value = this.#commands.lend(command, scope.fingerprint)
    } catch (error) {
      if (error instanceof StorageFault) throw error
      own(() => {
        undo.run()
        release.run()
      })
      throw error
    } finally {
      this.#scope = null
    }
    own(() => release.run())
    return value
  }

  save({ table, key, record }: RecordChange): void {
    if (record === null) this.#statements.delete.run(table, Buffer.from(key))
    else this.#statements.add.run(table, Buffer.from(key), Buffer.from(record, 'latin1'))
  }

  commit(header: Uint8Array): void {
    this.#statements.setHeader.run(header)
    this.#statements.commit.run()
  }

  rollback(): void {
    try {
      this.#writer.exec('ROLLBACK')
    } catch {
      // There is no transaction: none has begun, or SQLite has rolled it back after a failure of the disk.
    }
  }

  /** A commit in the mode FULL syncs the write-ahead log, and with it all commits since the last checkpoint. */
  sync(header: Uint8Array): void {
    this.#writer.exec('PRAGMA synchronous = FULL')
    try {
      // SQLite skips a write that changes no byte, and then has nothing to sync.
      this.#writer.exec('BEGIN IMMEDIATE; DELETE FROM _clustor_header')
      this.commit(header)
    } finally {
      this.rollback()
      this.#writer.exec('PRAGMA synchronous = NORMAL')
    }
  }

  /** Moves all commits into the main file. @returns false if a reader is in the way. */
  checkpoint(): boolean {
    const row = this.#writer.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get() as {
      busy: number | bigint
    }
    // The user's connection may read integers as BigInts.
    return Number(row.busy) === 0
  }

  close(): void {
    for (const connection of this.#connections.splice(0)) connection.close()
  }

  #context(): WriteScope['context'] {
    if (this.#scope !== null) return this.#scope.context
    throw new TypeError('the clock and the random source of SQL exist only within a command')
  }
}

/** A failure of the engine's own statements must not pass for a rejection by the command. */
function own(run: () => unknown): void {
  try {
    run()
  } catch (cause) {
    throw new StorageFault(`its database failed: ${messageOf(cause)}`, { cause })
  }
}
