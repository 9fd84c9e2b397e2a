import { randomUUID } from 'node:crypto'

import type { PinnedState } from '../../apply/pinned-state.js'
import type { MachineContext } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { copyingSmallValues, objectStamps } from '../codec/object-numbers.js'
import type { ObjectNumbers } from '../codec/object-numbers.js'
import { packTokens, unpackTokens } from '../codec/tokens.js'
import { readValue } from '../codec/value-reader.js'
import { writeValue } from '../codec/value-writer.js'
import { MemoryStore } from '../memory/store.js'
import { isDatabase } from '../metadata/machine-code.js'
import type { MachineCode } from '../metadata/machine-code.js'
import { emptyMetadata, MachineMetadata } from '../metadata/machine-metadata.js'
import type { MetadataContents, MetadataHeader } from '../metadata/machine-metadata.js'
import { placeOf } from '../storage/file-host.js'
import type { FileCare } from '../storage/file-host.js'
import { tableNames } from '../storage/records.js'
import type { RecordChange } from '../storage/records.js'
import type { DiskStore, LogPosition, SavedState, Store } from '../storage/storage.js'
import { metadataAfter, runMigration } from './migration.js'
import type { Migration } from './migration.js'
import {
  decodeContents,
  diskFormat,
  encodeContents,
  splitFormat,
  withDiskFormat,
} from './state-snapshot.js'

/** Uncommitted writes that stay on the writing connection between turns of the event loop. */
export interface OpenTrial {
  /** Frees the connection. The trial can go on later, because the state does not change. */
  suspend(): void
  abort(): void
}

/** The user's state and the metadata of one replica, in memory or on disk as the active version says. */
export class MachineState {
  readonly memory = new MemoryStore()
  openTrial: OpenTrial | null = null
  /** Open from the start if any version needs it, and empty until that version is active. */
  readonly #disk: DiskStore | null
  readonly #newNumbering = objectStamps()
  #encoding = Promise.resolve()
  #metadata = this.#metadataOf(emptyMetadata)
  #savedIndex = 0
  #stateId = randomUUID()
  /** `rolled-back`: the metadata differs from what the disk has. */
  #batch: 'none' | 'running' | 'rolled-back' = 'none'

  /** @throws ERR_SNAPSHOT_CORRUPT for a damaged database; what the driver throws. */
  constructor({ newest }: MachineCode, context: MachineContext | undefined) {
    if (newest.openDisk !== null && context === undefined) {
      const message = 'a machine on SQLite needs a directory; call its definition with the context'
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    const place = {
      ...(context === undefined ? { directory: '' } : placeOf(context)),
      kind: isDatabase(newest) ? 'database' : 'machine',
    } as const
    this.#disk = newest.openDisk?.(place) ?? null
    try {
      this.#load()
    } catch (error) {
      this.abandon()
      throw error
    }
  }

  get metadata(): MachineMetadata {
    return this.#metadata
  }

  /** See StateReport. */
  get stateId(): string {
    return this.#stateId
  }

  get store(): Store {
    return this.#activeDisk ?? this.memory
  }

  /** The store on disk. Use it only while `isOnDisk` is true. */
  get disk(): DiskStore {
    invariant(this.#activeDisk !== null, 'P5')
    return this.#activeDisk
  }

  /** Null if no version of the machine is stored on disk. */
  get file(): FileCare | null {
    return this.#disk?.file ?? null
  }

  get isOnDisk(): boolean {
    return this.#activeDisk !== null
  }

  /** The index of the last entry that is committed on disk. */
  get savedIndex(): number {
    return this.#savedIndex
  }

  get #activeDisk(): DiskStore | null {
    return this.#metadata.activation.storage === 'sqlite' ? this.#disk : null
  }

  /** Whether the metadata differs from what has been applied, because a batch was rolled back. */
  get isStale(): boolean {
    return this.#batch === 'rolled-back'
  }

  /** Applies entries in one transaction. After a StorageFault, it can be repeated.
   *  @param apply returns the index of its last entry. */
  batch(apply: () => number, begin = (disk: DiskStore): void => disk.begin()): void {
    this.openTrial?.abort()
    const disk = this.#activeDisk
    if (disk === null) {
      apply()
      return
    }
    try {
      // First, so that waiting for a lock does not read the metadata each time.
      begin(disk)
      this.refresh()
      this.#batch = 'running'
      this.#commit(disk, apply())
      this.#batch = 'none'
    } catch (error) {
      if (this.#batch === 'running') this.#batch = 'rolled-back'
      disk.rollback()
      throw error
    }
  }

  /** The pages of the entries up to an index have been committed. @param hasChangedHeader whether the metadata must be read again. */
  notePages(
    { index, nowMs, base }: LogPosition,
    { hasChangedHeader }: { readonly hasChangedHeader: boolean },
  ): void {
    this.#savedIndex = index
    this.#metadata.nowMs = nowMs
    this.#metadata.database.lastIndex = base
    if (!hasChangedHeader) return
    this.#batch = 'rolled-back'
    this.tryRefresh()
  }

  /** Reads stale metadata from the disk again. @throws StorageFault */
  refresh(): void {
    if (this.isStale) this.#load()
  }

  /** Refreshes, and ignores a fault. The next batch or query gets the same fault, and reports it. */
  tryRefresh(): void {
    try {
      this.refresh()
    } catch {
      // `isStale` stays true.
    }
  }

  /** Makes the state of another version, in a transaction of its own. With the rule `isolatesMigrations`, nothing has changed if it throws. */
  migrate(migration: Migration, index: number): void {
    const metadata = this.#metadataOf(metadataAfter(migration, this.#metadata))
    metadata.results.restart()
    const disk = migration.to.storage === 'sqlite' ? this.#disk : null
    try {
      const state = runMigration(migration, this.memory.state, disk)
      if (disk !== null && !this.isOnDisk) saveRecords(disk, metadata)
      disk?.commit(headerOf(metadata, index))
      this.memory.state = state
    } finally {
      disk?.rollback()
    }
    this.#metadata = metadata
    if (disk !== null) this.#savedIndex = index
  }

  /** Runs a migration of a state on disk, and rolls it back. */
  rehearse(migration: Migration): void {
    this.refresh()
    try {
      runMigration(migration, null, this.#disk)
    } finally {
      this.#disk?.rollback()
    }
  }

  /** See DiskStore.inspect. */
  inspect(): string | null {
    this.openTrial?.suspend()
    this.tryRefresh()
    return this.#activeDisk?.inspect() ?? null
  }

  /** See DiskStore.flush. */
  flush(): Promise<void> | null {
    return this.#activeDisk?.flush() ?? null
  }

  /** Stores an entry's index, which may be later than the last command, with a state on disk. It is durable after `flush`. */
  sync(index: number): void {
    this.openTrial?.suspend()
    this.refresh()
    this.#activeDisk?.sync(headerOf(this.#metadata, index), index)
    if (this.isOnDisk) this.#savedIndex = index
  }

  /** The bytes of `snapshot`; null for a state in memory. */
  pin(index: number, signal: AbortSignal): PinnedState | null {
    const disk = this.#activeDisk
    if (disk === null) return null
    this.sync(index)
    return withDiskFormat(disk.pin(signal))
  }

  /** Streams a snapshot. No entry may be applied until the first chunk has been yielded. */
  async *snapshot(index: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const disk = this.#activeDisk
    if (disk === null) {
      const chunks = (await this.encode(signal)).reverse()
      for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) yield chunk
      return
    }
    this.sync(index)
    let isFirst = true
    for await (const chunk of disk.copy(signal)) {
      yield isFirst ? Uint8Array.of(diskFormat) : chunk
      isFirst = false
    }
  }

  /** Streams the bytes that replicas compare. No entry may be applied until the first chunk has been yielded. */
  async *digest(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    this.refresh()
    const { standing: _standing, ...shared } = this.#metadata.contents
    const inMemory = await this.encode(signal, copyingSmallValues, shared)
    if (this.#activeDisk !== null) yield* this.#activeDisk.digest(signal, this.#metadata.rules)
    yield* inMemory
  }

  /** The metadata and the state in memory, as chunks. No entry may be applied until they are there. */
  encode(
    signal?: AbortSignal,
    adapt = (numbers: ObjectNumbers): ObjectNumbers => numbers,
    metadata = this.#metadata.contents,
  ): Promise<Uint8Array[]> {
    const contents = { ...metadata, state: this.memory.state }
    const run = (): Promise<Uint8Array[]> =>
      encodeContents(contents, adapt(this.#newNumbering()), signal)
    // One at a time: the numbers are stored on the objects.
    const encoded = this.#encoding.then(run)
    this.#encoding = encoded.then(noop, noop)
    return encoded
  }

  /** Replaces the state with a snapshot. An empty snapshot gives the state of a new partition. */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.openTrial?.abort()
    this.#stateId = randomUUID()
    const { format, rest } = await splitFormat(chunks)
    if (format !== null && format !== diskFormat) {
      const { state, ...contents } = await decodeContents(format, rest)
      if (this.isOnDisk) await this.#disk?.replace([])
      this.#metadata = this.#metadataOf(contents)
      this.memory.state = state
      this.#savedIndex = 0
      this.#batch = 'none'
    } else if (this.#disk === null) {
      const message =
        "the partition's data is in SQLite, and this node's state machine has no such storage; deploy the version that the other nodes run"
      throw new ClustorError('ERR_APPLY_FAULT', message)
    } else {
      await this.#disk.replace(rest)
      this.#load()
    }
  }

  /** See DiskStore.close. */
  close(): Promise<void> | null {
    this.openTrial?.abort()
    return this.#disk?.close() ?? null
  }

  /** Closes a state that has applied nothing. */
  abandon(): void {
    this.#disk?.abandon()
  }

  #load(): void {
    const saved = this.#disk?.load() ?? null
    const { index, ...header } = saved === null ? { ...emptyMetadata, index: 0 } : headerIn(saved)
    const table = (): Map<string, string> => new Map()
    const tables = {
      keys: table(),
      timers: table(),
      events: table(),
      statements: table(),
      migrations: table(),
    }
    for (const { table, key, record } of saved?.records ?? []) tables[table].set(key, record ?? '')
    this.#metadata = this.#metadataOf({ ...header, ...tables })
    this.memory.state = null
    this.#savedIndex = index
    this.#batch = 'none'
  }

  #commit(disk: DiskStore, index: number): void {
    disk.commit(headerOf(this.#metadata, index))
    this.#savedIndex = index
  }

  #metadataOf(contents: MetadataContents): MachineMetadata {
    return new MachineMetadata(contents, (change: RecordChange) => this.#activeDisk?.save(change))
  }
}

const headerOf = (metadata: MachineMetadata, index: number): Uint8Array =>
  packTokens(writeValue([], { ...metadata.header, index }, 'header'))

/** @throws ERR_SNAPSHOT_CORRUPT */
function headerIn({
  header: bytes,
  position = null,
}: SavedState): MetadataHeader & { index: number } {
  const header = readValue(unpackTokens(bytes), 0, Infinity) as MetadataHeader & { index: number }
  if (header.database?.logsPages !== true) return header
  if (position === null) {
    const message =
      'state.db is damaged (the page with its position in the log is missing, or another program has written to it); the replica needs a copy from a peer or a backup'
    throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message)
  }
  const { index, nowMs, base } = position
  return { ...header, index, nowMs, database: { ...header.database, lastIndex: base } }
}

function saveRecords(disk: DiskStore, { contents }: MachineMetadata): void {
  for (const table of tableNames) {
    for (const [key, record] of contents[table] ?? []) disk.save({ table, key, record })
  }
}

const noop = (): void => undefined
