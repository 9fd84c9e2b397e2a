import type { SnapshotMoment } from './state-machine.js'

/** The keys of `Pinning`. */
export const pinState = Symbol('pin state')
export const stageState = Symbol('stage state')
export const flushState = Symbol('flush state')

/** A machine of clustor's own whose files can be sent without a local copy. */
export interface Pinning {
  /** Called between two batches. The state stays pinned until the signal aborts. @returns null if it is not on disk. */
  [pinState]?(at: SnapshotMoment): PinnedState | null
  /** The first half of `syncState`, which is called between two batches. */
  [stageState]?(at: SnapshotMoment): boolean
  /** The second half, during which the machine applies later entries. */
  [flushState]?(): Promise<void>
}

/** The bytes of a machine's snapshot, readable in any order while the machine applies later entries. */
export interface PinnedState {
  /** Aborts when the pin ends. The machine may end it early, for example to free disk space. */
  readonly signal: AbortSignal
  /** Looks for damage, without blocking the event loop. @throws if it finds any. */
  verify(): Promise<void>
  /** Returns fewer bytes only at the end. */
  read(offset: number, byteCount: number): Promise<Uint8Array>
  /** Whether keeping the pin has taken more disk space than a copy would. */
  isOutgrown(): boolean
}
