/** What a store needs from its open file, which is a `WalFile` or a `PagedFile`. */
import { statSync } from 'node:fs'

import type { PinnedState } from '../../apply/pinned-state.js'
import type { FileFormat } from '../../machine/storage/file-host.js'
import type { SqliteConnection } from '../driver/connection.js'
import type { OpenDatabase } from './open-database.js'

export interface DatabaseFile {
  readonly format: FileFormat
  database: OpenDatabase
  /** A further connection. It must be closed before the file. */
  connect(): SqliteConnection
  noteCommit(): void
  /** Resolves when the commits up to the last `OpenDatabase.sync` are durable; null if they are. */
  flush(): Promise<void> | null
  /** `side-file`: commits are in a file that was deleted, and must be moved into the database. */
  inspect(): { readonly damage: string } | 'side-file' | null
  /** Looks for damage. @param reader is in a read transaction. @throws if it finds any. */
  verify(reader: SqliteConnection, signal: AbortSignal): Promise<void>
  /** The bytes of the last commit, as a plain SQLite file. @param beginRead opens a read transaction. */
  pin(beginRead: () => ReadTransaction): PinnedState
  /** @param checkpointMs how long a last checkpoint may take. @returns null if the file is closed already. */
  close(checkpointMs: number): Promise<void> | null
  /** Closes it without waiting for anything. */
  abandon(): void
}

export interface ReadTransaction extends Disposable {
  readonly reader: SqliteConnection
  /** Aborts just before the connection is closed. */
  readonly signal: AbortSignal
}

/** A process can write to a deleted file, and sync it, without any error. So a file's identity is checked. */
export const inodeOf = (path: string): bigint | undefined =>
  path === ':memory:' ? undefined : statSync(path, { bigint: true, throwIfNoEntry: false })?.ino

export const replacedDamage = (path: string): string =>
  `${path} was deleted or replaced while it was in use`

export const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0
