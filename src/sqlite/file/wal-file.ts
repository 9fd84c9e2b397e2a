import { closeSync, openSync, read } from 'node:fs'

import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError } from '../../base/errors.js'
import type { FileKind } from '../../machine/storage/file-host.js'
import { inodeOf, replacedDamage, sizeOf } from './database-file.js'
import type { DatabaseFile, ReadTransaction } from './database-file.js'
import type { SqliteConnection } from '../driver/connection.js'
import type { Connect } from '../driver/extension.js'
import { OpenDatabase } from './open-database.js'
import { verifyDatabase } from './verify-database.js'

/** The write-ahead log of a pinned database may grow to the database's size, and at least to this. */
const pinnedWalBytesMin = 64 * 1024 * 1024

/** A plain file with SQLite's own write-ahead log. */
export class WalFile implements DatabaseFile {
  readonly format = 'wal'
  database: OpenDatabase
  readonly verify = verifyDatabase
  readonly #connect: Connect
  readonly #path: string
  readonly #inodes: Record<'main' | 'wal', bigint | undefined>
  /** Closing any descriptor of a file drops all POSIX locks that this process has on it, so this one outlives the connections. */
  #descriptor: number | null = null

  /** @throws what the driver throws. */
  constructor(connect: Connect, path: string, kind: FileKind) {
    this.#connect = connect
    this.#path = path
    this.database = new OpenDatabase(connect, path, kind)
    this.#inodes = { main: inodeOf(path), wal: inodeOf(`${path}-wal`) }
  }

  connect(): SqliteConnection {
    return this.#connect(this.#path)
  }

  noteCommit(): void {
    // SQLite makes its own checkpoints.
  }

  flush(): null {
    return null
  }

  inspect(): ReturnType<DatabaseFile['inspect']> {
    if (inodeOf(this.#path) !== this.#inodes.main) return { damage: replacedDamage(this.#path) }
    return inodeOf(`${this.#path}-wal`) === this.#inodes.wal ? null : 'side-file'
  }

  /** While a reader that began with an empty write-ahead log is open, SQLite does not write to the main file. So that file is the
   *  copy, and no temporary one is needed. */
  pin(beginRead: () => ReadTransaction): PinnedState {
    const path = this.#path
    if (!this.database.checkpoint())
      throw new ClustorError('ERR_BUSY', `${path} cannot be copied while another reader has it`)
    const { reader, signal } = beginRead()
    const walBytesMax = Math.max(pinnedWalBytesMin, sizeOf(path))
    return {
      signal,
      isOutgrown: () => sizeOf(`${path}-wal`) > walBytesMax,
      verify: () => verifyDatabase(reader, signal),
      read: (offset, byteCount) =>
        readChunk((this.#descriptor ??= openSync(path, 'r')), offset, byteCount),
    }
  }

  close(): null {
    this.abandon()
    return null
  }

  abandon(): void {
    this.database.close()
    if (this.#descriptor !== null) closeSync(this.#descriptor)
    this.#descriptor = null
  }
}

const readChunk = (descriptor: number, position: number, byteCount: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    const buffer = Buffer.allocUnsafe(byteCount)
    read(descriptor, buffer, 0, byteCount, position, (error, count) => {
      if (error === null) resolve(buffer.subarray(0, count))
      else reject(error)
    })
  })
