/** The pages of one replica that are on their way through the Raft log (native/pages/page_log.h): its own writes as layers, and those
 *  of another node while they are staged. */
import { randomBytes } from 'node:crypto'

import { messageOf } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import { invariant } from '../../base/invariant.js'
import { loadAddon } from '../../native/addon.js'
import type { NativePageLog, NativePages, NativePageStore } from '../../native/pages.js'
import { databaseFailed, StorageFault } from '../../machine/storage/storage.js'
import type { FaultKind, LogPosition } from '../../machine/storage/storage.js'
import { discardRules } from './discard-rules.js'
import type { DiscardRule, PageEvent } from './discard-rules.js'
import { PageWriter } from './page-writer.js'
import type { ConnectionGuard } from './page-writer.js'
import { decodePosition, encodePosition, fileIdIn } from './position.js'
import { Rehearser } from './rehearser.js'
import type { ConnectionSource } from './writing-connection.js'

/** What some calls have changed. It takes effect as a whole. */
export interface Write {
  /** Identifies the write, so that the node that ran it can skip decoding it. */
  readonly id: number
  /** See `changeFlags`. */
  readonly flags: number
  /** False if no page has changed. */
  readonly hasPages: boolean
}

const idCount = 2 ** 48
const noPosition = new Uint8Array(0)

const faultKinds: Readonly<Record<string, FaultKind>> = {
  ERR_DISK_FULL: 'full',
  ERR_QUOTA_EXCEEDED: 'full',
  ERR_TOO_MANY_FILES: 'locked',
  ERR_OUT_OF_MEMORY: 'locked',
  ERR_CLOSED: 'locked',
  ERR_SNAPSHOT_CORRUPT: 'damaged',
  // Changes that do not fit the pages.
  ERR_INVALID_ARGUMENT: 'damaged',
}

/** Its methods throw a StorageFault. */
export class PageLog {
  /** Null while the log carries statements. */
  position: LogPosition | null
  /** Changes when layers are dropped or invalidated. */
  generation = 0
  readonly rehearser: Rehearser
  readonly #native = loadAddon().pages
  readonly #store: NativePageStore
  readonly #log: NativePageLog
  readonly #writer: PageWriter
  /** The ids of the layers, oldest first. */
  readonly #layers = new Fifo<number>()
  #fileId: string | undefined
  #lastId = randomBytes(6).readUIntLE(0, 6)
  #isInvalidated = false
  /** The last write whose pieces were not decoded, because they are a layer. */
  #skippedId = -1
  /** The index of the last piece that the log has brought, while its write is staged. */
  #receivedIndex: number | null = null
  #onLayersGone: (() => void) | null = null

  constructor(store: NativePageStore, source: ConnectionSource) {
    const { position } = this.#native.status(store)
    this.#store = store
    this.#log = this.#native.openLog(store)
    this.#writer = new PageWriter(this.#log, source)
    this.rehearser = new Rehearser(source)
    this.position = decodePosition(position)
    this.#fileId = fileIdIn(position)
  }

  /** For mounted connections, which read its commits from other threads. */
  get store(): NativePageStore {
    return this.#store
  }

  get pageBytes(): number {
    return this.#native.status(this.#store).pageBytes
  }

  /** Of the newest layer, or else of the committed pages. Null if further writes cannot build on them. */
  get newestChecksum(): bigint | null {
    return this.#isInvalidated ? null : this.#native.newestChecksum(this.#log)
  }

  /** Whether some of its changes will never be in the log. That lasts until they are dropped. */
  get isInvalidated(): boolean {
    return this.#isInvalidated
  }

  /** Whether the writer sees anything that is not committed, apart from its open call. */
  get isAhead(): boolean {
    return this.#layers.length > 0 || this.#writer.hasKeptCalls || this.#isInvalidated
  }

  /** The size of the pages that the open call has committed. */
  get callBytes(): number {
    return this.#native.callBytes(this.#log)
  }

  /** Whether the log has brought some pieces of another node's write, but not the last one. */
  get isReceiving(): boolean {
    return this.#receivedIndex !== null
  }

  /** The most disk space that the pages of that write still need. */
  get unstagedBytesMax(): number {
    return this.#native.unstagedBytesMax(this.#log)
  }

  takeSlowReadCount(): number {
    return this.#native.takeSlowReadCount(this.#store)
  }

  /** Measures some pages of the open call. @returns null if they cannot be read. */
  tryMeasureCall(firstPage: number): ReturnType<NativePages['measureCall']> | null {
    try {
      return this.#native.measureCall(this.#log, firstPage)
    } catch {
      return null
    }
  }

  /** The applied index passes the pieces of a write only when that is complete or abandoned. */
  noteApplied(appliedIndex: number): void {
    if (appliedIndex > (this.#receivedIndex ?? Infinity)) this.report('chunks-abandoned')
  }

  /** Resolves when all layers are committed or dropped, or after the timeout. Only the holder of the connection guard may call it. */
  whenLayersGone(timeoutMs: number): Promise<void> {
    if (this.#layers.length === 0) return Promise.resolve()
    this.#onLayersGone?.()
    return new Promise((resolve) => {
      this.#onLayersGone = () => {
        this.#onLayersGone = null
        clearTimeout(timer)
        resolve()
      }
      const timer = setTimeout(this.#onLayersGone, timeoutMs)
    })
  }

  /** See PageWriter. */
  guardConnection(): ConnectionGuard {
    invariant(!this.#isInvalidated, 'P8')
    return this.#writer.guardConnection()
  }

  /** Discards the uncommitted pages that an event has made useless. */
  report(event: PageEvent): void {
    const { own, endsGuard, dropsStaged } = discardRules[event]
    if (dropsStaged) {
      this.#native.discardStaged(this.#log)
      this.#receivedIndex = null
    }
    if (endsGuard) this.#writer.revoke()
    if (this.#mustDrop(own)) this.#drop()
    // Only the connection guard that has kept a call can make a layer of it.
    else if (own === 'invalidate' || (endsGuard && this.#writer.hasKeptCalls)) this.#invalidate()
  }

  /** Call it before the store is closed. */
  close(): void {
    this.report('closed')
  }

  /** Another connection has changed the schema. */
  forgetSchema(): void {
    this.rehearser.close()
    this.#writer.disconnect()
  }

  /** Makes a layer of the calls that were kept. @param isWhole whether its changes hold the whole database. */
  cut({ isWhole } = { isWhole: false }): Write {
    invariant(!this.#isInvalidated, 'P8')
    const id = (this.#lastId = (this.#lastId + 1) % idCount)
    const hasPages = this.#native.cutLayer(this.#log, isWhole)
    if (hasPages) this.#layers.push(id)
    return { id, flags: this.#writer.takeKept(), hasPages }
  }

  /** Writes the next piece of the oldest layer that has not been encoded. */
  encode(into: Uint8Array): { readonly byteCount: number; readonly isLast: boolean } {
    const result = this.#checked(() => this.#native.encodeLayer(this.#log, into))
    return { byteCount: result >>> 1, isLast: (result & 1) === 1 }
  }

  /** Takes a piece of a committed write. No reader sees it before `commit`. It can be repeated after a full disk. */
  receive(
    id: number,
    piece: Uint8Array,
    { isFirst, index }: { readonly isFirst: boolean; readonly index?: number },
  ): void {
    if (isFirst) this.#skippedId = this.isOwn(id) ? id : -1
    // A layer is dropped in the middle of its pieces only if the log will never get the last one, or they all come again.
    if (this.#skippedId === id) return
    this.report('other-write')
    this.#receivedIndex = index ?? null
    this.#checked(() => this.#native.stage(this.#log, piece, isFirst))
  }

  /** Makes a write visible whose pieces have all been received. @param position null if the log carries statements from here on. */
  commit({ id, hasPages }: Omit<Write, 'flags'>, position: LogPosition | null): void {
    const bytes = position === null ? noPosition : encodePosition(position, this.#fileId)
    const isOwn = this.isOwn(id)
    invariant(!hasPages || isOwn === (this.#skippedId === id), 'P9', { id, isOwn })
    this.#checked(() => {
      if (!hasPages) this.#native.movePosition(this.#log, bytes)
      else if (isOwn) this.#native.promoteLayer(this.#log, bytes)
      else this.#native.publishStaged(this.#log, bytes)
    })
    if (isOwn) this.#layers.shift()
    else if (hasPages) this.#receivedIndex = null
    this.position = position
    if (this.#layers.length === 0) this.#onLayersGone?.()
  }

  /** Whether the log's next write with pages is this node's own. */
  isOwn(id: number): boolean {
    return this.#layers.peek() === id
  }

  /** Takes a piece of what another node has written on top of the layers. With the last one it becomes a layer.
   *  @returns false if the changes do not fit. */
  adopt(
    id: number,
    piece: Uint8Array,
    { isFirst, isLast }: { readonly isFirst: boolean; readonly isLast: boolean },
  ): boolean {
    invariant(!this.#isInvalidated, 'P8', { id })
    invariant(!this.#writer.isGuarded, 'P10', { id })
    this.#receivedIndex = null
    try {
      this.#native.stage(this.#log, piece, isFirst)
      if (isLast) this.#native.adoptStaged(this.#log)
    } catch (error) {
      if ((error as { code?: unknown }).code === 'ERR_INVALID_ARGUMENT') return false
      throw this.#faultOf(error)
    }
    if (isLast) this.#layers.push(id)
    return true
  }

  /** Records that the entries up to an index have changed nothing more. */
  moveTo(index: number): void {
    invariant(this.position !== null, 'P8')
    this.commit({ id: -1, hasPages: false }, { ...this.position, index })
  }

  readId(): string | undefined {
    return this.#fileId
  }

  writeId(id: string): void {
    this.#fileId = id
    this.moveTo(this.position?.index ?? 0)
  }

  #mustDrop(own: DiscardRule['own']): boolean {
    if (own === 'drop-unless-applying') return this.isAhead && !this.isOwn(this.#skippedId)
    return own === 'reset' || (own === 'drop' && this.isAhead)
  }

  #invalidate(): void {
    this.#isInvalidated = true
    this.generation += 1
  }

  #drop(): void {
    this.#writer.revoke()
    this.#writer.disconnect()
    this.rehearser.close()
    this.#writer.takeKept()
    this.#native.dropLayers(this.#log)
    this.#layers.clear()
    this.#onLayersGone?.()
    this.#isInvalidated = false
    this.generation += 1
  }

  #checked<Value>(call: () => Value): Value {
    try {
      return call()
    } catch (error) {
      throw this.#faultOf(error)
    }
  }

  #faultOf(cause: unknown): StorageFault {
    const kind = faultKinds[String((cause as { code?: unknown }).code)] ?? 'failure'
    if (kind === 'damaged') this.#native.noteDamage(this.#store, messageOf(cause))
    return new StorageFault(kind, `${databaseFailed}: ${messageOf(cause)}`, cause)
  }
}
