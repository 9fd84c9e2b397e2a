import { closeSync, fsyncSync, openSync, read, renameSync, rmSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { invalidArgument } from '../../base/values.js'
import type { RecordChange } from '../records.js'
import { diskStorages, inMemoryDirectory } from '../storage.js'
import type { DiskStore, SavedState, SqliteStorage, WriteScope } from '../storage.js'
import type { SqliteConnection } from './database-types.js'
import { OpenDatabase } from './open-database.js'
import { rowChunks } from './row-digest.js'
import { isDamage } from './sql-errors.js'

type Connect = (path: string) => SqliteConnection

/** Keeps the state of a typed machine in a SQLite database, in the partition's directory. Commands are transactions, and queries
 *  cannot write.
 *  @param connect opens a connection to the given path, such as `(path) => new Database(path)`. It is called several times.
 *  @throws ERR_INVALID_ARGUMENT */
export function sqlite(connect: (path: string) => SqliteConnection): SqliteStorage {
  if (typeof connect !== 'function') {
    throw invalidArgument('connect', connect, 'a function such as (path) => new Database(path)')
  }
  const storage = Object.freeze({ kind: 'sqlite' } as const)
  diskStorages.set(storage, (directory) => new SqliteStore(connect, directory))
  return storage
}

const chunkBytes = 1024 * 1024
const noBytes = new Uint8Array(0)

/** The database file of one replica. */
class SqliteStore implements DiskStore {
  readonly #connect: Connect
  readonly #file: string
  /** Ends the read transactions of copies and digests. */
  readonly #releases = new Set<() => void>()
  #database: OpenDatabase | null
  /** Closing any descriptor of a file drops all POSIX locks that this process has on it, so this one outlives the connections. */
  #descriptor: number | null = null
  #isClosed = false

  constructor(connect: Connect, directory: string) {
    this.#connect = connect
    this.#file = directory === inMemoryDirectory ? ':memory:' : path.join(directory, 'state.db')
    this.#database = this.#namingDamage(() => new OpenDatabase(connect, this.#file))
  }

  get #open(): OpenDatabase {
    if (this.#database !== null) return this.#database
    throw new ClustorError('ERR_CLOSED', 'the database of the partition is closed')
  }

  load(): SavedState | null {
    return this.#namingDamage(() => this.#open.load())
  }

  read<Value>(query: (state: unknown) => Value): Value {
    return this.#open.read(query)
  }

  begin(): void {
    this.#open.begin()
  }

  write<Value>(command: (state: unknown) => Value, scope: WriteScope): Value {
    return this.#open.write(command, scope)
  }

  save(change: RecordChange): void {
    this.#open.save(change)
  }

  commit(header: Uint8Array): void {
    this.#open.commit(header)
  }

  rollback(): void {
    this.#database?.rollback()
  }

  sync(header: Uint8Array): void {
    this.#open.sync(header)
  }

  /** While a reader that began with an empty write-ahead log is open, SQLite does not write to the main file. So that file is the
   *  copy, and no temporary one is needed. */
  async *copy(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    if (!this.#open.checkpoint()) {
      throw new ClustorError(
        'ERR_BUSY',
        `${this.#file} cannot be copied while another reader has it`,
      )
    }
    using pin = this.#pin(signal)
    yield noBytes
    for (let position = 0; ;) {
      pin.signal.throwIfAborted()
      this.#descriptor ??= openSync(this.#file, 'r')
      const chunk = await readChunk(this.#descriptor, position)
      pin.signal.throwIfAborted()
      if (chunk.length === 0) return
      position += chunk.length
      yield chunk
    }
  }

  async *digest(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    using pin = this.#pin(signal)
    yield noBytes
    pin.signal.throwIfAborted()
    yield* rowChunks(pin.reader, pin.signal)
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
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
    // From here on nothing is awaited, so no query finds the database closed.
    this.#disconnect()
    // A write-ahead log beside the new file would be replayed into it. Without any file, SQLite discards it.
    rmSync(file, { force: true })
    syncDirectoryOf(file)
    for (const suffix of ['-wal', '-shm']) rmSync(file + suffix, { force: true })
    syncDirectoryOf(file)
    renameSync(incoming, file)
    syncDirectoryOf(file)
    this.#database = this.#namingDamage(() => new OpenDatabase(this.#connect, file))
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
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
      if (!isDamage(cause)) throw cause
      const message = `${this.#file} is damaged (${messageOf(cause)}); the replica needs a copy from a peer or a backup`
      throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, {
        cause,
        fields: { path: this.#file },
      })
    }
  }
}

interface Pin extends Disposable {
  readonly reader: SqliteConnection
  /** Aborts just before the connection is closed. */
  readonly signal: AbortSignal
}

const readChunk = (descriptor: number, position: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    read(
      descriptor,
      Buffer.allocUnsafe(chunkBytes),
      0,
      chunkBytes,
      position,
      (error, count, chunk) => {
        if (error === null) resolve(chunk.subarray(0, count))
        else reject(error)
      },
    )
  })

function syncDirectoryOf(file: string): void {
  // Windows cannot open a directory, and journals its entries.
  if (process.platform === 'win32') return
  const descriptor = openSync(path.dirname(file), 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
