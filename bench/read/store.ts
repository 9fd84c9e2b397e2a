/** Receives each entry of a replay, and returns false to end it. */
export type Visitor = (payload: Uint8Array) => boolean

/** A filled store whose entries are numbered from 1. */
export interface ReadStore {
  /** Reads the entries in order, in the way that is fastest for this store. */
  replay(visit: Visitor): Promise<void> | void
  /** The same in batches of `smallBatchBytes`, if the store has such a setting. */
  replayInSmallBatches?(visit: Visitor): Promise<void>
  get(index: number): Promise<Uint8Array | undefined> | Uint8Array | undefined
  close(): Promise<void> | void
}

/** An entry to store. Its payload begins with its index, as four bytes. */
export interface StoredEntry {
  readonly index: number
  readonly payload: Uint8Array
}

/** The entries to fill a store with, in groups that are written together. */
export type EntryGroups = Iterable<readonly StoredEntry[]>

export const smallBatchBytes = 64 * 1024

/** What a store with a setting for it reads at once in a replay: the log's default. */
export const replayBatchBytes = 1024 * 1024
