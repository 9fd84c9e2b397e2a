/** The page store (native/binding/page_functions.cc). */
import type { NativeKeys } from './keys.js'

/** An object that only the addon can look into. */
export interface Handle<Kind extends string> {
  readonly kind?: Kind
}

/** The keys and the memory that the stores of a node share. */
export type NativePageHost = Handle<'page-host'>
export type NativePageStore = Handle<'page-store'>
export type NativePageLog = Handle<'page-log'>
type NativeView = Handle<'view'>
type NativeWriter = Handle<'writer'>

/** By the result of `inspect`. */
export const pageFormats = ['empty', 'plain', 'foreign', 'checksummed', 'encrypted'] as const
/** By the result of `continueCheckpoint`. */
export const checkpointProgress = ['done', 'more', 'reader-in-the-way'] as const
export const scanModes = { verify: 0, scrub: 1, reencrypt: 2 } as const

export type SealedFormat = 'checksummed' | 'encrypted'

export interface NativePageStatus {
  /** Of the pages that the next checkpoint has to write. */
  readonly changedBytes: number
  /** The length of all its temporary files. */
  readonly temporaryBytes: number
  /** Of the keys that the file needs; 0 unless it is encrypted. */
  readonly oldestEpoch: number
  readonly pageBytes: number
  readonly pageCount: number
  /** Empty unless the log carries pages. */
  readonly position: Buffer
  /** The checksum of all pages; meaningless while `position` is empty. */
  readonly checksum: bigint
  readonly damage?: string
  /** Of a salvage: the numbers of the pages whose bytes mean nothing, from 0, as the bytes of a Uint32Array. */
  readonly lostPages?: Buffer
}

/** The disk space that a write takes on a replica. */
export interface WriteSize {
  /** Of the pages that it changes. */
  readonly pageBytes: number
  /** Of their changes in the log. */
  readonly logBytes: number
  /** Of the pages that are not in a temporary file of that replica yet. */
  readonly unstoredBytes: number
  /** Of the pages by which the database grows. */
  readonly addedBytes: number
}

/** See native/pages/page_log.h. */
interface NativePageLogs {
  openLog(store: NativePageStore): NativePageLog
  keepCall(log: NativePageLog): void
  /** @returns whether the call had committed anything. */
  undoCall(log: NativePageLog): boolean
  /** @returns false if there was nothing to make a layer of. */
  cutLayer(log: NativePageLog, isWhole: boolean): boolean
  callBytes(log: NativePageLog): number
  /** `nextPage` is 0 at the end. */
  measureCall(log: NativePageLog, firstPage: number): WriteSize & { readonly nextPage: number }
  unstagedBytesMax(log: NativePageLog): number
  dropLayers(log: NativePageLog): void
  /** @returns twice the byte count of the piece, plus one for the last piece. */
  encodeLayer(log: NativePageLog, into: Uint8Array): number
  promoteLayer(log: NativePageLog, position: Uint8Array): void
  stage(log: NativePageLog, piece: Uint8Array, isFirst: boolean): void
  publishStaged(log: NativePageLog, position: Uint8Array): void
  adoptStaged(log: NativePageLog): void
  discardStaged(log: NativePageLog): void
  movePosition(log: NativePageLog, position: Uint8Array): void
  newestChecksum(log: NativePageLog): bigint | null
}

/** See native/pages/page_store.h. */
export interface NativePages extends NativePageLogs {
  /** Takes the memory for whole pages, and that for patches, which is the same by default. */
  newHost(pageBytesMax: number, patchBytesMax?: number): NativePageHost
  setKeys(host: NativePageHost, keys: NativeKeys | null): void
  /** Recovers the file if that is needed. Closing a descriptor drops SQLite's locks, so no connection may be open. */
  inspect(path: string): number
  /** @param mode the format of a new file. A probe is empty, and touches no file. So is a scratch store, which keeps its pages secret.
   *  A salvage reads a copy of a damaged file. */
  open(
    host: NativePageHost,
    path: string,
    mode: SealedFormat | 'probe' | 'scratch' | 'salvage',
  ): NativePageStore
  status(store: NativePageStore): NativePageStatus
  unstoredBytes(store: NativePageStore): number
  /** How many reads of the writer have waited long for the disk since the last call. */
  takeSlowReadCount(store: NativePageStore): number
  /** What this process can still write to the volume. */
  freeBytes(directory: string): number
  /** See Env::SyncFileSystem (native/os/env.h). */
  syncFileSystem(directory: string): Promise<unknown>
  beginCheckpoint(store: NativePageStore): boolean
  /** Other programs can read again when its work ends, without any help from the event loop. */
  continueCheckpoint(store: NativePageStore, bytesMax: number): Promise<number>
  continueCheckpointSync(store: NativePageStore, bytesMax: number): number
  /** @returns the page to go on with; 0 at the end. */
  scan(store: NativePageStore, firstPage: number, bytesMax: number, mode: number): Promise<number>
  noteDamage(store: NativePageStore, why: string): void
  close(store: NativePageStore): void
  /** The last commit, as the bytes of a plain SQLite file, followed by the position page. */
  openView(store: NativePageStore, omitsPosition?: boolean): NativeView
  /** @returns the sum of these pages' hashes, as a u64. */
  hashView(view: NativeView, firstPage: number, pageCount: number): Promise<Buffer>
  readView(view: NativeView, offset: number, byteCount: number): Promise<Uint8Array>
  closeView(view: NativeView): void
  /** See native/pages/page_file_writer.h. */
  openWriter(host: NativePageHost, path: string, format: SealedFormat): NativeWriter
  /** One call at a time. Null finishes and syncs the file. */
  write(writer: NativeWriter, bytes: Uint8Array | null): Promise<unknown>
  closeWriter(writer: NativeWriter): void
}
