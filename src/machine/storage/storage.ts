/** Where a typed machine keeps its state, and what the engine needs from such a place. */
import type { PinnedState } from '../../apply/pinned-state.js'
import type { Fingerprint } from '../codec/fingerprint.js'
import type { BackgroundConnection, BackgroundOptions } from './background.js'
import type { FileCare, FilePlace } from './file-host.js'
import type { RecordChange } from './records.js'
import type { Rules } from './rules.js'

export type StorageKind = 'memory' | 'sqlite'

/** What `memory()` returns. */
export interface MemoryStorage {
  /** Marks a state that is kept as plain data in memory. */
  readonly kind: 'memory'
}

/** What `sqlite()` returns. */
export interface SqliteStorage<Connection = unknown> {
  /** Marks a state that is kept in a SQLite database. */
  readonly kind: 'sqlite'
  /** Never set: it gives `db` the type of the driver's connection, which libraries expect. */
  readonly connection?: Connection
}

/** Keeps the state of a typed machine in memory, as plain data. Commands are transactions, and queries cannot write. */
export const memory = (): MemoryStorage => memoryStorage

const memoryStorage: MemoryStorage = Object.freeze({ kind: 'memory' })

/** How each result of `sqlite()` opens a partition's database. Programs without SQLite do not load that code. */
export const diskStorages = new WeakMap<object, (place: FilePlace) => DiskStore>()

/** Undefined for anything that neither `memory` nor `sqlite` returned. */
export function kindOfStorage(storage: unknown): StorageKind | undefined {
  if (storage === memoryStorage) return 'memory'
  return diskStorages.has(storage as object) ? 'sqlite' : undefined
}

/** What one transaction runs with. */
export interface WriteScope {
  readonly context: {
    readonly now: number
    readonly random: () => number
  }
  /** Receives the values that are written. */
  readonly fingerprint?: Fingerprint
  /** Saves the cost of a savepoint. If the function throws, its changes stay. */
  readonly hasNoUndo?: boolean
  /** With `hasNoUndo`, it joins several calls into one write, which keeps its savepoints and counters and is checked after the last. */
  readonly part?: 'first' | 'next' | 'last'
  /** Its SQL is interrupted after this long. Never set it for an entry of the log. */
  readonly timeoutMs?: number
  readonly rules: Rules
}

/** Why a store has rolled back its transaction. docs/reference/sqlite.md says what the replica does then. */
export type FaultKind =
  | 'locked'
  | 'full'
  | 'no-temporary-directory'
  | 'damaged'
  /** A table has no row id left. Every replica gets this, but it may have undone earlier commands of the batch. */
  | 'ids-exhausted'
  /** See CallStopped. */
  | 'stopped'
  | 'failure'

/** Begins the message of a fault that stops a replica. `why` then blames the node instead of the machine's code. */
export const databaseFailed = 'its database failed'

/** An error that a command cannot catch, because its batch must be repeated or its replica stopped. */
export class StorageFault extends Error {
  readonly kind: FaultKind

  constructor(kind: FaultKind, message: string, cause?: unknown) {
    super(message, { cause })
    this.kind = kind
  }
}

/** The engine has ended a query or a trial. That may have rolled the whole transaction back, so the call runs no more SQL. */
export class CallStopped extends StorageFault {
  readonly code: 'ERR_TIMEOUT' | 'ERR_TOO_LARGE' | 'ERR_INVALID_ARGUMENT'

  /** @param reason completes "it was stopped, because …". */
  constructor(code: CallStopped['code'], reason: string) {
    super('stopped', reason)
    this.code = code
  }

  sentenceFor(name: string): string {
    return `${name} was stopped and has changed nothing, because ${this.message}`
  }
}

export const outOfTime = (timeoutMs: number): CallStopped =>
  new CallStopped(
    'ERR_TIMEOUT',
    `its SQL was still running after ${Math.round(timeoutMs)} ms; make it faster with an index or a limit, or give it more time`,
  )

/** The state of one partition. What a function gets is valid only until it returns. */
export interface Store {
  /** @param timeoutMs after which its SQL is interrupted. */
  read<Value>(query: (state: unknown) => Value, timeoutMs?: number): Value
  /** Keeps the function's changes if it returns, and none of them if it throws. @throws what it throws; StorageFault */
  write<Value>(command: (state: unknown) => Value, scope: WriteScope): Value
}

/** How far a database has applied a log that carries pages. It alone differs between replicas, so it is not in the header. */
export interface LogPosition {
  readonly index: number
  readonly nowMs: number
  /** See `DatabaseHeader.lastIndex`. */
  readonly base: number
}

/** What the engine stores beside the user's tables. */
export interface SavedState {
  readonly header: Uint8Array
  /** In the order in which they were set. */
  readonly records: Iterable<RecordChange>
  readonly position?: LogPosition | null
}

/** A state in files of its own. `write` and `save` are called between `begin` and `commit`. */
export interface DiskStore extends Store {
  readonly file: FileCare
  /** The driver and the SQLite version, which may affect what a statement stores. */
  readonly engine: string
  /** The size limit that the user's connection has set, or Infinity. The store itself does not enforce it. */
  readonly bytesMax: number
  /** Reads the engine's header and records; null until the first commit. */
  load(): SavedState | null
  begin(): void
  /** Begins a transaction, in which `migrate` may rebuild tables. It may be rolled back and called again. @throws as `write`. */
  beginMigration(migrate: () => void, foreignKeys?: 'ON' | 'IGNORED' | 'UNCHECKED'): void
  /** Null where SQL cannot run on a thread. */
  openBackground(options: BackgroundOptions): BackgroundConnection | null
  /** In place of `begin`: `save`, `commit` and `rollback` continue the open transaction of that connection, and close it. */
  adopt(connection: BackgroundConnection): void
  /** Shrinks the file, outside a transaction. Does nothing if the disk lacks the space for that. */
  vacuum(): void
  /** What to report if a vacuum of a statement log has not shrunk the file. */
  readonly vacuumFailure: string
  size(): { readonly bytes: number; readonly freeBytes: number }
  /** Why the files can no longer be trusted; null if no damage is known. It also looks for deleted files. */
  inspect(): string | null
  save(change: RecordChange): void
  /** Atomic, but not durable. */
  commit(header: Uint8Array): void
  /** Does nothing outside a transaction. */
  rollback(): void
  /** Replaces the header, or the index in the position. That and all earlier commits are durable after `flush`. */
  sync(header: Uint8Array, index: number): void
  /** Commits may go on meanwhile. @returns null if there is nothing to wait for. */
  flush(): Promise<void> | null
  /** The bytes of `copy` as of now, until the signal aborts. */
  pin(signal: AbortSignal): PinnedState
  /** The files as of the first chunk, which is empty. */
  copy(signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Bytes that equal states have in common, as of the first chunk, which is empty. */
  digest(signal: AbortSignal, rules: Rules): AsyncIterable<Uint8Array>
  /** Replaces everything with a copy; without bytes, with an empty state. A crash leaves the old state, the new one, or none. */
  replace(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void>
  /** @returns null if the files are closed already. It never rejects. */
  close(): Promise<void> | null
  /** Closes the files at once, as a kill would. */
  abandon(): void
}

/** Passed as the directory, this opens a store in memory, which supports only `write`. */
export const inMemoryDirectory = ':memory:'
