/** The file `state.db` of one replica: opens it in its format, and replaces it with a copy or with another format. */
import { randomUUID } from 'node:crypto'
import { readdirSync, rmSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import { pageFormats } from '../../native/pages.js'
import { renameWhenFree, syncDirectory } from '../../os/replace-file.js'
import type { FileCare, FileFormat, FileKind, FilePlace } from '../../machine/storage/file-host.js'
import { cuttingOffReaders } from '../../machine/storage/outside-readers.js'
import { inMemoryDirectory, StorageFault } from '../../machine/storage/storage.js'
import { freeBytesBeside } from './checkpoints.js'
import { sizeOf } from './database-file.js'
import type { DatabaseFile, ReadTransaction } from './database-file.js'
import { closeConnection, Driver } from '../driver/extension.js'
import type { ConnectionSource } from '../page-log/writing-connection.js'
import type { Connect } from '../driver/extension.js'
import {
  copySealed,
  kindOfStart,
  peekHeader,
  removal,
  removeSideFiles,
  sealInPlace,
  writePlain,
  writeSealed,
  writeSealedWithRoom,
} from './file-writer.js'
import { assertOwnId, idPathOf } from './file-identity.js'
import type { Chunks, Sealing } from './file-writer.js'
import { PagedFile, pageStoreProblem } from './paged-file.js'
import type { PagedFilePorts } from './paged-file.js'
import { asFault, outcomeOf } from '../driver/sql-errors.js'
import { IncomingDatabase } from '../page-log/incoming-database.js'
import type { PageLog } from '../page-log/page-log.js'
import { hasPositionPage } from '../page-log/position.js'
import { WalFile } from './wal-file.js'

const incomingPrefix = 'state.db.incoming'
const chunkBytes = 1024 * 1024
/** A conversion must leave room for the log. */
const conversionHeadroom = 1.25

export class ReplicaFile implements FileCare {
  readonly path: string
  format: FileFormat = 'wal'
  writesThrough = false
  readonly #place: FilePlace
  readonly #driver: Driver
  /** Ends the read transactions of copies and digests. Each has the number of commits before it began. */
  readonly #releases = new Map<() => void, number>()
  #commitCount = 0
  #file: DatabaseFile | null = null
  /** Undefined until the driver has been tried. */
  #driverProblem: string | null | undefined
  #damage: string | null = null
  /** Why a conversion has left it without an open file. */
  #conversionFailure: ClustorError | null = null
  #isClosed = false

  /** @throws ERR_SNAPSHOT_CORRUPT, ERR_KEY_UNKNOWN_EPOCH, ERR_LOCKED, ERR_DISK_FULL, ERR_IO; what `connect` throws. */
  constructor(connect: Connect, place: FilePlace) {
    const isInMemory = place.directory === inMemoryDirectory
    this.path = isInMemory ? ':memory:' : join(place.directory, 'state.db')
    this.#place = place
    this.#driver = new Driver(connect)
    if (!isInMemory) removeIncomingFiles(place.directory)
    this.#reopen()
  }

  /** @throws StorageFault while it is being replaced; ERR_CLOSED */
  get open(): DatabaseFile {
    if (this.#file !== null) return this.#file
    if (!this.#isClosed) throw new StorageFault('locked', 'its database is being replaced')
    throw new ClustorError('ERR_CLOSED', 'the database of the partition is closed')
  }

  get isOpen(): boolean {
    return this.#file !== null
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get bytes(): number {
    return this.#file?.database.size().bytes ?? 0
  }

  get freeBytes(): number {
    return freeBytesBeside(this.path)
  }

  /** Of the file on the disk; 0 if that cannot be told. */
  get storedBytes(): number {
    try {
      return statSync(this.path).size
    } catch {
      return 0
    }
  }

  get wantedFormat(): FileFormat {
    const wanted = this.#formatFor(this.format)
    return wanted === 'wal' && this.logsPages ? this.format : wanted
  }

  get needsStatements(): boolean {
    return this.#formatFor(this.format) === 'wal'
  }

  /** Null for a plain file, and while the file is being replaced. */
  get pageLog(): PageLog | null {
    return this.#paged?.log ?? null
  }

  /** @throws StorageFault without one. */
  get openPageLog(): PageLog {
    const { open } = this
    if (open instanceof PagedFile) return open.log
    throw new StorageFault('failure', `${this.path} is not a file of the page store`)
  }

  get hasUserFunctions(): boolean {
    return this.open.database.hasUserFunctions
  }

  get logsPages(): boolean {
    return (this.pageLog?.position ?? null) !== null
  }

  get #kind(): FileKind {
    return this.#place.kind ?? 'machine'
  }

  get driverProblem(): string | null {
    return this.#driverProblem ?? null
  }

  get keyEpoch(): number {
    return this.#paged?.keyEpoch ?? 0
  }

  get blockedMs(): number {
    return this.#paged?.checkpoints.blockedMs ?? 0
  }

  get failure(): ClustorError | null {
    return this.#conversionFailure ?? this.#paged?.checkpoints.failure ?? null
  }

  get temporaryBytes(): number {
    return this.#paged?.temporaryBytes ?? 0
  }

  /** What the checkpoint of the committed pages may still take of the disk. */
  get unstoredBytes(): number {
    return this.#paged?.unstoredBytes ?? sizeOf(`${this.path}-wal`)
  }

  /** Frees the space of SQLite's write-ahead log, if there is one. */
  emptyWriteAheadLog(): void {
    try {
      if (this.#file?.format === 'wal') this.open.database.checkpoint()
    } catch {
      // A transaction is open, or the disk is too full. The next write reports a fault that lasts.
    }
  }

  /** Whether a checkpoint waits for disk space. */
  get lacksSpace(): boolean {
    return this.#paged?.checkpoints.lacksSpace ?? false
  }

  get #paged(): PagedFile | null {
    return this.#file instanceof PagedFile ? this.#file : null
  }

  noteCommit(): void {
    this.#commitCount += 1
    this.open.noteCommit()
    if (this.writesThrough) this.#paged?.checkpoints.tryFlushNow()
  }

  /** Remembers the damage that an error shows. @returns the error. */
  noted<Thrown>(error: Thrown): Thrown {
    if (error instanceof StorageFault && error.kind === 'damaged') {
      const found = this.#file?.inspect()
      const damage = typeof found === 'object' ? found?.damage : undefined
      // Intact pages of a page log are those of every replica, so a copy would not help.
      if (damage !== undefined || !this.logsPages)
        this.#damage ??= damage ?? `${this.path} is damaged (${messageOf(error.cause)})`
    }
    return error
  }

  /** See DiskStore.inspect. */
  inspect(): string | null {
    if (this.#file === null || this.#damage !== null) return this.#damage
    const found = this.#file.inspect()
    if (found === 'side-file') this.#rescueWriteAheadLog()
    else this.#damage = found?.damage ?? null
    return this.#damage
  }

  assertIntact(): void {
    const damage = this.inspect()
    if (damage !== null) throw new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', damage)
  }

  get connectionSource(): ConnectionSource {
    return {
      connect: () => this.open.connect(),
      connectToMemory: () => this.#driver.connect(':memory:'),
    }
  }

  /** A read transaction on a connection of its own. It also ends with the signal, since its reader may never come back. */
  beginRead(outer: AbortSignal): ReadTransaction {
    outer.throwIfAborted()
    const reader = this.open.connect()
    const released = new AbortController()
    const release = (): void => {
      if (!this.#releases.delete(release)) return
      released.abort(new ClustorError('ERR_ABORTED', 'the read of the database was ended'))
      closeConnection(reader)
    }
    this.#releases.set(release, this.#commitCount)
    outer.addEventListener('abort', release, { signal: released.signal })
    try {
      reader.exec('PRAGMA cache_size = -2000; BEGIN; SELECT count(*) FROM _clustor_header')
    } catch (error) {
      release()
      throw error
    }
    return { reader, signal: released.signal, [Symbol.dispose]: release }
  }

  endReads(): void {
    for (const release of this.#releases.keys()) release()
  }

  /** Ends the copies and digests that keep old pages on the disk. In a page store, a read of the newest commit keeps none. */
  endOutdatedReads(): void {
    for (const [release, commitCount] of this.#releases) {
      if (this.#paged === null || commitCount < this.#commitCount) release()
    }
  }

  pin(outer: AbortSignal): PinnedState {
    const pinned = this.open.pin(() => this.beginRead(outer))
    const { signal } = pinned
    return {
      ...pinned,
      verify: () => this.#checked(pinned.verify()),
      read: async (offset, byteCount) => {
        signal.throwIfAborted()
        this.assertIntact()
        return this.#checked(pinned.read(offset, byteCount)).finally(() => signal.throwIfAborted())
      },
    }
  }

  async verify(signal: AbortSignal): Promise<void> {
    using read = this.beginRead(signal)
    await this.#checked(this.open.verify(read.reader, read.signal))
  }

  /** See PagedFile.checksum. */
  async *checksum(outer: AbortSignal): AsyncGenerator<Uint8Array, void> {
    using read = this.beginRead(outer)
    read.reader.exec('ROLLBACK')
    try {
      yield* this.#paged?.checksum(read.signal) ?? []
    } finally {
      this.assertIntact()
    }
  }

  /** @throws StorageFault if this replica cannot hold a database whose log carries pages. It then needs a copy of a later state. */
  openIncoming(): IncomingDatabase {
    const ports = this.#pagedPorts()
    if (ports !== null) return new IncomingDatabase(ports.host.pages, this.path)
    this.#damage ??= this.#unusableDriver('needs the page store').message
    throw new StorageFault('damaged', this.#damage)
  }

  /** Call it when the log has begun or ceased to carry pages. What the connections have cached may then look current by chance. */
  reconnect(): void {
    const file = this.open
    this.endReads()
    this.pageLog?.report('log-switch')
    file.database = file.database.reopen()
    this.#assertOwnId(file)
  }

  async verifySeals(signal: AbortSignal): Promise<void> {
    try {
      await this.#paged?.verify(null, signal)
    } catch (error) {
      if (this.inspect() === null) throw error
    }
  }

  async scrub(byteCount: number): Promise<void> {
    await this.#paged?.scrub(byteCount)
  }

  async reencrypt(): Promise<void> {
    await this.#paged?.reencrypt()
  }

  /** See DiskStore.replace. */
  async replace(chunks: Chunks): Promise<void> {
    const incoming = this.#newIncomingPath()
    const sealing = this.#sealingFor(this.#formatFor(null))
    await this.#writeIncoming(incoming, async () => {
      const { start, all } = await peekHeader(chunks)
      const kind = kindOfStart(start)
      if (kind === 'unknown') return writePlain(incoming, all)
      if (sealing === null) return this.#writePlainIfPossible(incoming, all)
      if (kind === 'has-room') return writeSealed(incoming, all, sealing)
      return writeSealedWithRoom(incoming, all, this.#driver, sealing)
    })
    await this.#disconnect(0)
    await cuttingOffReaders(this.path, async () => {
      // A journal beside the new file would be played into it. Without any file, it is discarded.
      await rm(this.path, removal)
      await rm(idPathOf(this.path), removal)
      await syncDirectory(dirname(this.path))
      await this.#install(incoming)
    })
    this.#reopen()
  }

  async convert(format: FileFormat, signal: AbortSignal): Promise<void> {
    const incoming = this.#newIncomingPath()
    const sealing = this.#sealingFor(format)
    const ending = new AbortController()
    await this.#writeIncoming(incoming, async () => {
      this.#assertRoomToConvert()
      const pinned = this.pin(AbortSignal.any([signal, ending.signal]))
      const { start, all } = await peekHeader(chunksOf(pinned))
      if (sealing === null) await writePlain(incoming, all)
      else if (kindOfStart(start) === 'has-room') await writeSealed(incoming, all, sealing)
      else await copySealed({ from: this.path, to: incoming }, this.#driver, sealing)
      // After the pin and this, the old file is whole without its side files.
      await this.open.flush()
      pinned.signal.throwIfAborted()
    }).finally(() => ending.abort())
    try {
      await this.#disconnect(0)
      await cuttingOffReaders(this.path, () => this.#install(incoming))
      this.#reopen()
    } catch (error) {
      this.#reopenAfterConversion()
      throw error
    }
  }

  close(): Promise<void> | null {
    this.#isClosed = true
    return this.#disconnect(this.#place.host?.closeMs ?? 0)
  }

  abandon(): void {
    this.#isClosed = true
    this.endReads()
    this.#file?.abandon()
    this.#file = null
  }

  #formatFor(current: FileFormat | null): FileFormat {
    const wanted = this.#place.host?.wantedFormat(current, this.#kind) ?? 'wal'
    return wanted === 'wal' || this.#pagedPorts() === null ? 'wal' : wanted
  }

  /** A log that carries pages needs a page store, until its leader has switched it back to statements. */
  async #writePlainIfPossible(incoming: string, chunks: Chunks): Promise<void> {
    await writePlain(incoming, chunks)
    if (!hasPositionPage(incoming)) return
    const sealing = this.#pagedPorts() && this.#sealingFor('checksummed')
    if (sealing === null) throw this.#unusableDriver('needs the page store')
    await sealInPlace(incoming, sealing)
  }

  #unusableDriver(need: string): ClustorError {
    const { path } = this
    const problem = this.#driverProblem ?? 'its machine was opened without a node'
    const message = `${path} ${need}, but ${problem}; use better-sqlite3 or node:sqlite`
    return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path } })
  }

  #sealingFor(format: FileFormat): Sealing | null {
    const { host } = this.#place
    if (host === undefined || format === 'wal') return null
    return { pages: host.pages, format, assertWanted: () => this.#assertNotClosed() }
  }

  /** Null if the page store cannot be used. */
  #pagedPorts(): PagedFilePorts | null {
    const { host } = this.#place
    if (host === undefined) return null
    const onFullDisk = (): void => this.endOutdatedReads()
    const ports = { driver: this.#driver, host, path: this.path, kind: this.#kind, onFullDisk }
    if (this.#driverProblem === undefined) this.#driverProblem = pageStoreProblem(ports)
    return this.#driverProblem === null ? ports : null
  }

  #reopen(): void {
    this.#assertNotClosed()
    this.#file = namingDamage(this.path, () => this.#identified(this.#openFile()))
    this.format = this.#file.format
    this.#damage = null
  }

  /** A copy is installed again until it opens. Nothing repeats a conversion without an open file, so its replica has to stop. */
  #reopenAfterConversion(): void {
    try {
      this.#reopen()
    } catch (cause) {
      if (this.#isClosed) throw cause
      const message = `${this.path} could not be opened after its conversion: ${messageOf(cause)}`
      this.#conversionFailure =
        cause instanceof ClustorError ? cause : new ClustorError('ERR_IO', message, { cause })
      throw cause
    }
  }

  #identified(file: DatabaseFile): DatabaseFile {
    try {
      this.#assertOwnId(file)
      return file
    } catch (error) {
      file.abandon()
      throw error
    }
  }

  #assertOwnId(file: DatabaseFile): void {
    const { host } = this.#place
    // The pages of a page log are those of every replica.
    const row = file instanceof PagedFile && file.log.position !== null ? file.log : file.database
    if (host !== undefined) assertOwnId(row, this.path, { mayWrite: host.marksFiles() })
  }

  #openFile(): DatabaseFile {
    const { path } = this
    const found = this.#place.host && pageFormats[loadAddon().pages.inspect(path)]
    // The log of a deleted plain file has readable rows, and other programs would take it for that of the new file.
    if (found === 'empty') for (const suffix of ['-wal', '-shm']) rmSync(path + suffix, removal)
    const format = found === 'empty' ? this.#formatFor(null) : found
    if (format === 'checksummed' || format === 'encrypted') {
      const ports = this.#pagedPorts()
      if (ports !== null) return new PagedFile(ports, format)
    }
    if (format === 'encrypted') throw this.#unusableDriver('is encrypted')
    if (format === 'checksummed' && hasPositionPage(path))
      throw this.#unusableDriver(
        'needs the page store until its node has run with databaseFormat wal',
      )
    return new WalFile((each) => this.#driver.connect(each), path, this.#kind)
  }

  #disconnect(checkpointMs: number): Promise<void> | null {
    const file = this.#file
    this.endReads()
    this.#file = null
    return file?.close(checkpointMs) ?? null
  }

  /** Work that was begun before the partition was closed may still write to an earlier one. */
  #newIncomingPath(): string {
    return join(this.#place.directory, `${incomingPrefix}-${randomUUID()}`)
  }

  async #writeIncoming(incoming: string, write: () => Promise<void>): Promise<void> {
    try {
      await write()
      this.#assertNotClosed()
    } catch (error) {
      await rm(incoming, removal)
      throw error
    }
  }

  async #install(incoming: string): Promise<void> {
    this.#assertNotClosed()
    await removeSideFiles(this.path)
    await syncDirectory(dirname(this.path))
    this.#assertNotClosed()
    await renameWhenFree(incoming, this.path)
    await syncDirectory(dirname(this.path))
  }

  #assertRoomToConvert(): void {
    const neededBytes = Math.ceil(conversionHeadroom * this.bytes)
    if (this.freeBytes >= neededBytes) return
    const message = `converting ${this.path} needs ${neededBytes} bytes of free disk space`
    throw new ClustorError('ERR_DISK_FULL', message, { fields: { path: this.path } })
  }

  #assertNotClosed(): void {
    if (this.#isClosed) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
  }

  /** Reports damage as such, however the read has failed. */
  async #checked<Value>(read: Promise<Value>): Promise<Value> {
    try {
      return await read
    } catch (error) {
      this.noted(asFault(error))
      this.assertIntact()
      throw error
    }
  }

  /** The open connection can still read a deleted write-ahead log, and a checkpoint moves its commits into the main file. */
  #rescueWriteAheadLog(): void {
    const file = this.open
    this.endReads()
    if (!file.database.checkpoint()) {
      const message = `${this.path}-wal was deleted, and its commits cannot be saved while another program reads the database`
      throw new ClustorError('ERR_BUSY', message)
    }
    file.abandon()
    this.#file = null
    this.#damage = `${this.path} could not be opened again after its write-ahead log was deleted`
    this.#reopen()
  }
}

/** A crash may have left some, which take space and may be readable. */
function removeIncomingFiles(directory: string): void {
  for (const name of readdirSync(directory || '.')) {
    if (name.startsWith(incomingPrefix)) rmSync(join(directory, name), removal)
  }
}

export async function* chunksOf(pinned: PinnedState): AsyncGenerator<Uint8Array, void> {
  for (let offset = 0; ;) {
    const chunk = await pinned.read(offset, chunkBytes)
    if (chunk.length === 0) return
    offset += chunk.length
    yield chunk
  }
}

const diskCodes: Readonly<Record<string, ErrorCode>> = { full: 'ERR_DISK_FULL', failure: 'ERR_IO' }

/** Gives the errors of opening or loading a file their codes. */
export function namingDamage<Value>(path: string, use: () => Value): Value {
  try {
    return use()
  } catch (cause) {
    if (cause instanceof ClustorError && cause.fields['isForeign'] === true) throw cause
    const { code } = cause as { code?: unknown }
    if (outcomeOf(cause) === 'damaged' || code === 'ERR_SNAPSHOT_CORRUPT') {
      const message = `${path} is damaged (${messageOf(cause)}); the replica needs a copy from a peer or a backup, or else run clustor sql salvage`
      throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { cause, fields: { path } })
    }
    const diskCode = diskCodes[outcomeOf(cause)]
    if (diskCode !== undefined) {
      const message = `cannot open ${path}: ${messageOf(cause)}`
      throw new ClustorError(diskCode, message, { cause, fields: { path } })
    }
    const known = toClustorError(cause)
    throw known.code === 'ERR_INTERNAL' ? cause : known
  }
}
