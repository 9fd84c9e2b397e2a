import type { PinnedState } from '../apply/pinned-state.js'
import { ClustorError } from '../base/errors.js'
import { invariant } from '../base/invariant.js'
import { invalidArgument } from '../base/values.js'
import type { BackgroundConnection, BackgroundOptions } from '../machine/storage/background.js'
import type { FilePlace } from '../machine/storage/file-host.js'
import type { RecordChange } from '../machine/storage/records.js'
import type { Rules } from '../machine/storage/rules.js'
import { diskStorages, StorageFault } from '../machine/storage/storage.js'
import type { DiskStore, SavedState, SqliteStorage } from '../machine/storage/storage.js'
import type { DriverStatement } from './driver/compiled-statement.js'
import type { SqliteConnection } from './driver/connection.js'
import type { Connect } from './driver/extension.js'
import type { Chunks } from './file/file-writer.js'
import type { OpenDatabase } from './file/open-database.js'
import { chunksOf, namingDamage, ReplicaFile } from './file/replica-file.js'
import { rowChunks } from './file/row-digest.js'
import { vacuumNeedsSpace } from './file/vacuum.js'
import type { Runner, SqlWriteScope } from './guard/write-scope.js'
import { WritingConnection } from './page-log/writing-connection.js'
import { asFault } from './driver/sql-errors.js'

/** Keeps the state of a typed machine in a SQLite database, in the partition's directory. Commands are transactions, and queries
 *  cannot write.
 *  @param connect opens a connection to the given path, such as `(path) => new Database(path)`. It is called several times.
 *  @throws ERR_INVALID_ARGUMENT */
export function sqlite<Connection extends SqliteConnection>(
  connect: (path: string) => Connection,
): SqliteStorage<Connection> {
  if (typeof connect !== 'function') {
    throw invalidArgument('connect', connect, 'a function such as (path) => new Database(path)')
  }
  const storage = Object.freeze({ kind: 'sqlite' } as const)
  diskStorages.set(storage, (place) => new SqliteStore(connect, place))
  return storage
}

/** The store of a state that is on disk. */
export function sqliteStoreOf({ disk }: { readonly disk: DiskStore }): SqliteStore {
  invariant(disk instanceof SqliteStore, 'P5')
  return disk
}

const noBytes = new Uint8Array(0)

/** The database of one replica. */
export class SqliteStore implements DiskStore {
  readonly file: ReplicaFile
  readonly engine: string
  readonly bytesMax: number
  vacuumFailure = vacuumNeedsSpace
  #lacksSpace = false

  constructor(connect: Connect, place: FilePlace) {
    this.file = new ReplicaFile(connect, place)
    this.engine = this.#open.engine
    this.bytesMax = this.#open.bytesMax
  }

  get #open(): OpenDatabase {
    return this.file.open.database
  }

  load(): SavedState | null {
    const saved = namingDamage(this.file.path, () => this.#open.load())
    return saved && { ...saved, position: this.file.pageLog?.position ?? null }
  }

  read<Value>(query: (state: unknown) => Value, timeoutMs?: number): Value {
    if (this.file.isClosed) throw new StorageFault('locked', 'its database is closed')
    try {
      return this.#open.read(query, timeoutMs)
    } catch (error) {
      throw this.callerError(error)
    }
  }

  /** Whether a statement of the last `read` has tried to write. */
  get hasQueryTriedToWrite(): boolean {
    return this.#open.hasQueryTriedToWrite
  }

  /** Runs a query of the engine on the last commit. @throws StorageFault */
  readOwn<Value>(sql: string, use: (statement: DriverStatement) => Value): Value {
    return this.#own((database) => use(database.ownQuery(sql)))
  }

  /** Notes a fault. @returns what the caller of the SQL gets: an inconsistency in intact pages is an error of its statement. */
  callerError(error: unknown): unknown {
    this.#noted(error)
    const isShared =
      error instanceof StorageFault &&
      error.kind === 'damaged' &&
      this.file.logsPages &&
      this.file.inspect() === null
    return isShared ? error.cause : error
  }

  /** A write from the log has been committed. */
  notePages({ hasChangedSchema }: { readonly hasChangedSchema: boolean }): void {
    if (hasChangedSchema) this.#open.forgetSchema()
    this.file.noteCommit()
  }

  /** For a trial of a migration where the log carries pages. Close it afterwards. @throws StorageFault */
  openTrial(): WritingConnection {
    return this.#own(() => new WritingConnection(this.file.connectionSource, 'discarded'))
  }

  /** Call it after a full disk, before the next attempt. Copies and digests keep old pages on the disk, so they give way to writes. */
  freeSpace(): void {
    if (!this.#lacksSpace) return
    this.#lacksSpace = false
    this.file.endOutdatedReads()
    try {
      this.#open.checkpoint()
    } catch {
      // The checkpoint may need more room than the transaction, which reports its own failure.
    }
  }

  begin(): void {
    this.file.pageLog?.report('statement-write')
    this.freeSpace()
    this.#own((database) => database.begin())
  }

  openBackground(options: BackgroundOptions): BackgroundConnection | null {
    const { open } = this.file
    return open.database.openBackground(options, () => open.noteCommit())
  }

  adopt(connection: BackgroundConnection): void {
    this.#open.adopt(connection)
  }

  vacuum(): void {
    this.vacuumFailure = this.#own((database) => database.vacuum()) ?? vacuumNeedsSpace
    this.file.noteCommit()
  }

  size(): ReturnType<DiskStore['size']> {
    return this.#own((database) => database.size())
  }

  beginMigration(migrate: () => void, foreignKeys?: 'ON' | 'IGNORED' | 'UNCHECKED'): void {
    try {
      this.#open.beginMigration(migrate, foreignKeys)
    } catch (error) {
      throw this.#noted(error)
    }
  }

  write<Value>(command: (state: unknown) => Value, scope: SqlWriteScope): Value {
    try {
      return this.#open.write(command, scope)
    } catch (error) {
      throw this.#noted(error)
    }
  }

  /** Runs statements within the callback of `write`. */
  get runner(): Runner {
    return this.#open.runner
  }

  save(change: RecordChange): void {
    this.#own((database) => database.save(change))
  }

  commit(header: Uint8Array): void {
    this.#own((database) => database.commit(header))
    this.file.noteCommit()
  }

  rollback(): void {
    if (!this.file.isOpen || this.#open.rollback()) return
    this.file.open.database = this.#own((database) => database.reopen())
  }

  /** The log is compacted afterwards, and a copy begins with it, so a damaged database must not get past it. */
  sync(header: Uint8Array, index: number): void {
    this.file.assertIntact()
    if (this.file.logsPages) this.file.pageLog?.moveTo(index)
    else {
      this.file.pageLog?.report('statement-write')
      this.#own((database) => database.sync(header))
    }
    this.file.noteCommit()
  }

  flush(): Promise<void> | null {
    return this.file.open.flush()?.then(() => this.file.assertIntact()) ?? null
  }

  inspect(): string | null {
    return this.file.inspect()
  }

  pin(signal: AbortSignal): PinnedState {
    try {
      return this.file.pin(signal)
    } catch (error) {
      throw error instanceof ClustorError ? error : this.#noted(asFault(error))
    }
  }

  async *copy(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const ending = new AbortController()
    try {
      const pinned = this.pin(AbortSignal.any([signal, ending.signal]))
      yield noBytes
      await pinned.verify()
      yield* chunksOf(pinned)
    } finally {
      ending.abort()
    }
  }

  async *digest(signal: AbortSignal, rules: Rules): AsyncGenerator<Uint8Array, void> {
    this.file.assertIntact()
    if (this.file.logsPages) return yield* this.file.checksum(signal)
    using read = this.file.beginRead(signal)
    yield noBytes
    read.signal.throwIfAborted()
    try {
      await this.file.open.verify(read.reader, read.signal)
      yield* rowChunks(read.reader, read.signal, rules)
    } catch (error) {
      this.#noted(asFault(error))
      throw error
    }
  }

  replace(chunks: Chunks): Promise<void> {
    return this.file.replace(chunks)
  }

  close(): Promise<void> | null {
    return this.file.close()
  }

  abandon(): void {
    this.file.abandon()
  }

  /** Runs statements of the engine. @throws StorageFault */
  #own<Value>(use: (database: OpenDatabase) => Value): Value {
    const database = this.#open
    try {
      return use(database)
    } catch (error) {
      throw this.#noted(asFault(error))
    }
  }

  #noted(error: unknown): unknown {
    if (error instanceof StorageFault && error.kind === 'full') this.#lacksSpace = true
    return this.file.noted(error)
  }
}
