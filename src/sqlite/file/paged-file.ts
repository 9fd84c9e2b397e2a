import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import { scanModes } from '../../native/pages.js'
import type { NativePageStore, SealedFormat } from '../../native/pages.js'
import type { FileHost, FileKind } from '../../machine/storage/file-host.js'
import { Checkpoints } from './checkpoints.js'
import { inodeOf, replacedDamage } from './database-file.js'
import type { DatabaseFile, ReadTransaction } from './database-file.js'
import type { SqliteConnection } from '../driver/connection.js'
import type { Driver } from '../driver/extension.js'
import { reloadSchemaSql } from '../guard/writer-state.js'
import { PageLog } from '../page-log/page-log.js'
import { OpenDatabase } from './open-database.js'

export interface PagedFilePorts {
  readonly driver: Driver
  readonly host: FileHost
  readonly path: string
  readonly kind: FileKind
  readonly onFullDisk: () => void
}

const scanBytes = 1024 * 1024
/** Re-encrypted pages wait in a temporary file until a checkpoint takes them. */
const reencryptedBytesMax = 64 * 1024 * 1024

/** A file of the page store (native/pages/page_store.h). */
export class PagedFile implements DatabaseFile {
  readonly format: SealedFormat
  database: OpenDatabase
  readonly checkpoints: Checkpoints
  readonly log: PageLog
  readonly #ports: PagedFilePorts
  readonly #native = loadAddon().pages
  readonly #store: NativePageStore
  readonly #inode: bigint | undefined
  /** Each holds the file's lock until it ends. */
  readonly #reads = new Set<Promise<unknown>>()
  #scrubbedPage = 0

  /** @param format that of the file, or for an empty one, the format that it gets. @throws as the addon and the driver. */
  constructor(ports: PagedFilePorts, format: SealedFormat) {
    const { driver, host, path, kind, onFullDisk } = ports
    const store = this.#native.open(host.pages, path, format)
    this.#ports = ports
    this.#store = store
    this.format = format
    this.log = new PageLog(store, this)
    try {
      this.#inode = inodeOf(path)
      this.database = new OpenDatabase(
        (each) => (each === path ? this.connect() : driver.connect(each)),
        path,
        kind,
      )
    } catch (error) {
      this.#native.close(store)
      throw error
    }
    const assertInPlace = (): void => {
      if (!this.#isInPlace) throw new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', replacedDamage(path))
    }
    this.checkpoints = new Checkpoints({ store, host, path, assertInPlace, onFullDisk })
    this.checkpoints.noteCommit()
  }

  get keyEpoch(): number {
    return this.#native.status(this.#store).oldestEpoch
  }

  get temporaryBytes(): number {
    return this.#native.status(this.#store).temporaryBytes
  }

  get unstoredBytes(): number {
    return this.#native.unstoredBytes(this.#store)
  }

  get #isInPlace(): boolean {
    return inodeOf(this.#ports.path) === this.#inode
  }

  connect(): SqliteConnection {
    const connection = this.#ports.driver.connectPaged(this.#ports.path, this.#store)
    if (this.log.position === null) return connection
    try {
      // The store has discarded whatever `connect` has committed, so the connection must forget it too.
      connection.exec(`PRAGMA shrink_memory; ${reloadSchemaSql}`)
      return connection
    } catch (error) {
      connection.close()
      throw error
    }
  }

  connectToMemory(): SqliteConnection {
    return this.#ports.driver.connect(':memory:')
  }

  noteCommit(): void {
    this.checkpoints.noteCommit()
  }

  flush(): Promise<void> {
    return this.checkpoints.flush()
  }

  inspect(): ReturnType<DatabaseFile['inspect']> {
    const { path } = this.#ports
    if (!this.#isInPlace) return { damage: replacedDamage(path) }
    const { damage } = this.#native.status(this.#store)
    return damage === undefined ? null : { damage: `${path} is damaged (${damage})` }
  }

  async verify(_reader: unknown, signal: AbortSignal): Promise<void> {
    for (let page = 0; ;) {
      signal.throwIfAborted()
      page = await this.#scan(page, scanBytes, 'verify')
      if (page === 0) return
    }
  }

  /** The checksum of the last commit, as of the first chunk, which is empty. It is computed again from all pages. */
  async *checksum(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const { pageBytes, pageCount, checksum } = this.#native.status(this.#store)
    const view = this.#native.openView(this.#store, true)
    const close = (): void => this.#native.closeView(view)
    signal.addEventListener('abort', close)
    try {
      yield new Uint8Array(0)
      const step = Math.ceil(scanBytes / pageBytes)
      let sum = 0n
      for (let page = 0; page < pageCount; page += step) {
        const hash = await this.#ports.host.inTurn(() => {
          signal.throwIfAborted()
          return this.#tracked(this.#native.hashView(view, page, step))
        })
        sum = BigInt.asUintN(64, sum + hash.readBigUInt64LE())
      }
      if (sum !== checksum) this.#native.noteDamage(this.#store, 'its pages differ from the log')
      yield Buffer.from(sum.toString(16))
    } finally {
      signal.removeEventListener('abort', close)
      close()
    }
  }

  async scrub(byteCount: number): Promise<void> {
    this.#scrubbedPage = await this.#scan(this.#scrubbedPage, byteCount, 'scrub')
  }

  /** A pass that begins beside a checkpoint does not count, so `keyEpoch` says whether to call this again. */
  async reencrypt(): Promise<void> {
    await this.flush()
    for (let page = 0; ;) {
      page = await this.#scan(page, scanBytes, 'reencrypt')
      const { changedBytes } = this.#native.status(this.#store)
      if (page === 0 || changedBytes >= reencryptedBytesMax) await this.flush()
      if (page === 0) return
    }
  }

  /** A view keeps at most one old version of each page, so it never takes more space than a copy. */
  pin(beginRead: () => ReadTransaction): PinnedState {
    const { reader, signal } = beginRead()
    const view = this.#native.openView(this.#store)
    signal.addEventListener('abort', () => this.#native.closeView(view))
    // The view is enough, and the transaction would keep the same pages.
    reader.exec('ROLLBACK')
    return {
      signal,
      isOutgrown: () => false,
      verify: () => this.verify(reader, signal),
      read: (offset, byteCount) => this.#tracked(this.#native.readView(view, offset, byteCount)),
    }
  }

  close(checkpointMs: number): Promise<void> {
    this.log.close()
    this.database.close()
    return this.checkpoints.end(checkpointMs).then(async () => {
      this.#native.close(this.#store)
      await Promise.allSettled(this.#reads)
    })
  }

  abandon(): void {
    this.log.close()
    this.database.close()
    this.checkpoints.stop()
    this.#native.close(this.#store)
  }

  #scan(page: number, byteCount: number, mode: keyof typeof scanModes): Promise<number> {
    return this.#ports.host.inTurn(() =>
      this.#tracked(this.#native.scan(this.#store, page, byteCount, scanModes[mode])),
    )
  }

  async #tracked<Value>(read: Promise<Value>): Promise<Value> {
    this.#reads.add(read)
    try {
      return await read
    } catch (error) {
      throw toClustorError(error)
    } finally {
      this.#reads.delete(read)
    }
  }
}

/** Tries the driver on an empty store that has no file. @returns why it cannot use the page store; null if it can. */
export function pageStoreProblem({ driver, host, path }: PagedFilePorts): string | null {
  if (driver.library === null) return driver.problem
  const { pages } = loadAddon()
  const store = pages.open(host.pages, path, 'probe')
  try {
    const connection = driver.connectPaged(path, store)
    try {
      connection.exec('PRAGMA user_version = 1')
    } finally {
      connection.close()
    }
    return null
  } catch (error) {
    return `its SQLite driver encrypts by itself, or cannot use the page store (${messageOf(error)})`
  } finally {
    pages.close(store)
  }
}
