/** The page store (native/binding/page_functions.cc). */
import type { NativeKeys } from './keys.js'

/** An object that only the addon can look into. */
export interface Handle<Kind extends string> {
  readonly kind?: Kind
}

/** The keys and the memory that the stores of a node share. */
export type NativePageHost = Handle<'page-host'>
export type NativePageStore = Handle<'page-store'>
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
  /** Of the keys that the file needs; 0 unless it is encrypted. */
  readonly oldestEpoch: number
  readonly damage?: string
}

/** See native/pages/page_store.h. */
export interface NativePages {
  newHost(memoryBytes: number): NativePageHost
  setKeys(host: NativePageHost, keys: NativeKeys | null): void
  /** Recovers the file if that is needed. Closing a descriptor drops SQLite's locks, so no connection may be open. */
  inspect(path: string): number
  /** @param mode the format of a new file. A probe is empty, and touches no file. */
  open(host: NativePageHost, path: string, mode: SealedFormat | 'probe'): NativePageStore
  status(store: NativePageStore): NativePageStatus
  beginCheckpoint(store: NativePageStore): boolean
  /** Other programs can read again when its work ends, without any help from the event loop. */
  continueCheckpoint(store: NativePageStore, bytesMax: number): Promise<number>
  continueCheckpointSync(store: NativePageStore, bytesMax: number): number
  /** @returns the page to go on with; 0 at the end. */
  scan(store: NativePageStore, firstPage: number, bytesMax: number, mode: number): Promise<number>
  close(store: NativePageStore): void
  /** The last commit, as the bytes of a plain SQLite file. */
  openView(store: NativePageStore): NativeView
  readView(view: NativeView, offset: number, byteCount: number): Promise<Uint8Array>
  closeView(view: NativeView): void
  /** See native/pages/page_file_writer.h. */
  openWriter(host: NativePageHost, path: string, format: SealedFormat): NativeWriter
  /** One call at a time. Null finishes and syncs the file. */
  write(writer: NativeWriter, bytes: Uint8Array | null): Promise<unknown>
  closeWriter(writer: NativeWriter): void
}
