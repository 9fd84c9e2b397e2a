import { closeSync, openSync, read, statSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import path from 'node:path'

import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { invalidArgument } from '../../base/values.js'
import { renameWhenFree, syncDirectory } from '../../os/replace-file.js'
import type { BackgroundConnection, BackgroundOptions } from '../storage/background.js'
import type { RecordChange } from '../storage/records.js'
import type { Rules } from '../storage/rules.js'
import { diskStorages, inMemoryDirectory, StorageFault } from '../storage/storage.js'
import type {
  DiskStore,
  LoggedWrite,
  SavedState,
  SqliteStorage,
  WriteScope,
} from '../storage/storage.js'
import type { SqliteConnection } from './database-types.js'
import { OpenDatabase } from './open-database.js'
import { rowChunks } from './row-digest.js'
import { asFault, outcomeOf } from './sql-errors.js'
import { verifyDatabase } from './verify-database.js'

type Connect = (path: string) => SqliteConnection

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
  diskStorages.set(storage, (directory) => new SqliteStore(connect, directory))
  return storage
}

const chunkBytes = 1024 * 1024
/** The write-ahead log of a pinned database may grow to the database's size, and at least to this. */
const pinnedWalBytesMin = 64 * 1024 * 1024
/** Windows refuses while a virus scanner has the file open. */
const removal = { force: true, recursive: true, maxRetries: 6 }
const noBytes = new Uint8Array(0)

/** The database file of one replica. */
class SqliteStore implements DiskStore {
  engine = ''
  bytesMax = Infinity
  readonly #connect: Connect
  readonly #file: string
  /** Ends the read transactions of copies and digests. */
  readonly #releases = new Set<() => void>()
  #database: OpenDatabase | null = null
  /** The inodes of the files that the connections have open. */
  #inodes: Inodes = { main: undefined, wal: undefined }
  #damage: string | null = null
  /** Closing any descriptor of a file drops all POSIX locks that this process has on it, so this one outlives the connections. */
  #descriptor: number | null = null
  #lacksSpace = false
  #isClosed = false

  constructor(connect: Connect, directory: string) {
    this.#connect = connect
    this.#file = directory === inMemoryDirectory ? ':memory:' : path.join(directory, 'state.db')
    this.#reconnect()
  }

  get #open(): OpenDatabase {
    if (this.#database !== null) return this.#database
    if (!this.#isClosed) throw new StorageFault('locked', 'its database is being replaced')
    throw new ClustorError('ERR_CLOSED', 'the database of the partition is closed')
  }

  load(): SavedState | null {
    return this.#namingDamage(() => this.#open.load())
  }

  read<Value>(query: (state: unknown) => Value, timeoutMs?: number): Value {
    if (this.#isClosed) throw new StorageFault('locked', 'its database is closed')
    try {
      return this.#open.read(query, timeoutMs)
    } catch (error) {
      throw this.#noted(error)
    }
  }

  begin(): void {
    if (this.#lacksSpace) this.#freeSpace()
    this.#own((database) => database.begin())
  }

  openBackground(options: BackgroundOptions): BackgroundConnection | null {
    return this.#open.openBackground(options)
  }

  adopt(connection: BackgroundConnection): void {
    this.#open.adopt(connection)
  }

  vacuum(): void {
    this.#own((database) => database.vacuum())
  }

  size(): ReturnType<DiskStore['size']> {
    return this.#own((database) => database.size())
  }

  beginMigration(migrate: () => void, foreignKeys?: 'ON' | 'UNCHECKED'): void {
    try {
      this.#open.beginMigration(migrate, foreignKeys)
    } catch (error) {
      throw this.#noted(error)
    }
  }

  write<Value>(command: (state: unknown) => Value, scope: WriteScope): Value {
    try {
      return this.#open.write(command, scope)
    } catch (error) {
      throw this.#noted(error)
    }
  }

  replay(sql: string, write: LoggedWrite): boolean {
    return this.#open.replay(sql, write)
  }

  save(change: RecordChange): void {
    this.#own((database) => database.save(change))
  }

  commit(header: Uint8Array): void {
    this.#own((database) => database.commit(header))
  }

  rollback(): void {
    this.#database?.rollback()
  }

  /** The log is compacted afterwards, and a copy begins with it, so a damaged database must not get past it. */
  sync(header: Uint8Array): void {
    this.#assertIntact()
    this.#own((database) => database.sync(header))
  }

  /** A process can write to a deleted file, and sync it, without any error. */
  inspect(): string | null {
    if (this.#database === null || this.#damage !== null) return this.#damage
    const { main, wal } = inodesOf(this.#file)
    if (main !== this.#inodes.main) {
      this.#damage = `${this.#file} was deleted or replaced while it was in use`
    } else if (wal !== this.#inodes.wal) {
      this.#rescueWriteAheadLog()
    }
    return this.#damage
  }

  /** While a reader that began with an empty write-ahead log is open, SQLite does not write to the main file. So that file is the
   *  copy, and no temporary one is needed. */
  pin(outer: AbortSignal): PinnedState {
    if (!this.#own((database) => database.checkpoint())) {
      throw new ClustorError(
        'ERR_BUSY',
        `${this.#file} cannot be copied while another reader has it`,
      )
    }
    const { reader, signal } = this.#pin(outer)
    const walBytesMax = Math.max(pinnedWalBytesMin, sizeOf(this.#file))
    return {
      signal,
      isOutgrown: () => sizeOf(`${this.#file}-wal`) > walBytesMax,
      verify: () =>
        verifyDatabase(reader, signal).catch((error: unknown) => {
          this.#noted(asFault(error))
          this.#assertIntact()
          throw error
        }),
      read: async (offset, byteCount) => {
        signal.throwIfAborted()
        this.#assertIntact()
        return readChunk(this.#openDescriptor(), offset, byteCount).finally(() =>
          signal.throwIfAborted(),
        )
      },
    }
  }

  async *copy(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const ending = new AbortController()
    try {
      const pinned = this.pin(AbortSignal.any([signal, ending.signal]))
      yield noBytes
      await pinned.verify()
      for (let offset = 0; ;) {
        const chunk = await pinned.read(offset, chunkBytes)
        if (chunk.length === 0) return
        offset += chunk.length
        yield chunk
      }
    } finally {
      ending.abort()
    }
  }

  async *digest(signal: AbortSignal, rules: Rules): AsyncGenerator<Uint8Array, void> {
    this.#assertIntact()
    using pin = this.#pin(signal)
    yield noBytes
    pin.signal.throwIfAborted()
    try {
      await verifyDatabase(pin.reader, pin.signal)
      yield* rowChunks(pin.reader, pin.signal, rules)
    } catch (error) {
      this.#noted(asFault(error))
      throw error
    }
  }

  async replace(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    const file = this.#file
    const incoming = `${file}.incoming`
    try {
      await using handle = await open(incoming, 'w', 0o600)
      for await (const chunk of chunks) await handle.appendFile(chunk)
      await handle.sync()
    } catch (error) {
      await rm(incoming, { force: true })
      throw error
    }
    this.#assertNotClosed()
    this.#disconnect()
    // A write-ahead log beside the new file would be replayed into it. Without any file, SQLite discards it.
    for (const suffixes of [[''], ['-wal', '-shm']]) {
      for (const suffix of suffixes) await rm(file + suffix, removal)
      await syncDirectory(path.dirname(file))
      this.#assertNotClosed()
    }
    await renameWhenFree(incoming, file)
    await syncDirectory(path.dirname(file))
    this.#reconnect()
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #reconnect(): void {
    this.#assertNotClosed()
    this.#database = this.#namingDamage(() => new OpenDatabase(this.#connect, this.#file))
    this.engine = this.#database.engine
    this.bytesMax = this.#database.bytesMax
    this.#inodes = inodesOf(this.#file)
    this.#damage = null
  }

  #openDescriptor(): number {
    return (this.#descriptor ??= openSync(this.#file, 'r'))
  }

  #assertNotClosed(): void {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
  }

  #assertIntact(): void {
    const damage = this.inspect()
    if (damage !== null) throw new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', damage)
  }

  /** The open connection can still read a deleted write-ahead log, and a checkpoint moves its commits into the main file. */
  #rescueWriteAheadLog(): void {
    for (const release of this.#releases) release()
    if (!this.#own((database) => database.checkpoint())) {
      const message = `${this.#file}-wal was deleted, and its commits cannot be saved while another program reads the database`
      throw new ClustorError('ERR_BUSY', message)
    }
    this.#disconnect()
    this.#damage = `${this.#file} could not be opened again after its write-ahead log was deleted`
    this.#reconnect()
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

  /** The write-ahead log cannot be reused while a copy or a digest reads the database, so they give way to commands. */
  #freeSpace(): void {
    this.#lacksSpace = false
    for (const release of this.#releases) release()
    try {
      this.#open.checkpoint()
    } catch {
      // The checkpoint may need more room than the transaction, which reports its own failure.
    }
  }

  #noted(error: unknown): unknown {
    if (error instanceof StorageFault && error.kind === 'full') this.#lacksSpace = true
    if (error instanceof StorageFault && error.kind === 'damaged') {
      this.#damage ??= `${this.#file} is damaged (${messageOf(error.cause)})`
    }
    return error
  }

  #disconnect(): void {
    for (const release of this.#releases) release()
    this.#database?.close()
    this.#database = null
    if (this.#descriptor !== null) closeSync(this.#descriptor)
    this.#descriptor = null
  }

  /** A read transaction on a connection of its own. It also ends with the signal, since its reader may never come back. */
  #pin(outer: AbortSignal): Pin {
    outer.throwIfAborted()
    const reader = this.#connect(this.#file)
    const released = new AbortController()
    const release = (): void => {
      if (!this.#releases.delete(release)) return
      released.abort(new ClustorError('ERR_ABORTED', 'the read of the database was ended'))
      reader.close()
    }
    this.#releases.add(release)
    outer.addEventListener('abort', release, { signal: released.signal })
    try {
      reader.exec('PRAGMA cache_size = -2000; BEGIN; SELECT count(*) FROM _clustor_header')
    } catch (error) {
      release()
      throw error
    }
    return { reader, signal: released.signal, [Symbol.dispose]: release }
  }

  #namingDamage<Value>(use: () => Value): Value {
    try {
      return use()
    } catch (cause) {
      if (outcomeOf(cause) !== 'damaged') throw cause
      const message = `${this.#file} is damaged (${messageOf(cause)}); the replica needs a copy from a peer or a backup`
      throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, {
        cause,
        fields: { path: this.#file },
      })
    }
  }
}

type Inodes = Record<'main' | 'wal', bigint | undefined>

function inodesOf(file: string): Inodes {
  const inodeOf = (name: string): bigint | undefined =>
    file === ':memory:' ? undefined : statSync(name, { bigint: true, throwIfNoEntry: false })?.ino
  return { main: inodeOf(file), wal: inodeOf(`${file}-wal`) }
}

const sizeOf = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0

interface Pin extends Disposable {
  readonly reader: SqliteConnection
  /** Aborts just before the connection is closed. */
  readonly signal: AbortSignal
}

const readChunk = (descriptor: number, position: number, byteCount: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    read(
      descriptor,
      Buffer.allocUnsafe(byteCount),
      0,
      byteCount,
      position,
      (error, count, chunk) => {
        if (error === null) resolve(chunk.subarray(0, count))
        else reject(error)
      },
    )
  })
