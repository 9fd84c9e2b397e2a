import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError } from '../../base/errors.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'

/** A snapshot that is read from the machine's own files. */
export interface StreamedCopy {
  readonly snapshot: StoredSnapshot
  readonly pinned: PinnedState
}

/** The two ways to make a copy. */
export interface CopyPorts {
  /** The copy is valid until the signal aborts. @returns null if the machine cannot pin its state. */
  stream(signal: AbortSignal): Promise<StreamedCopy | null>
  /** Takes a snapshot that holds the machine's state. */
  store(): Promise<StoredSnapshot>
  /** Takes an ordinary snapshot, which supersedes a stored copy. */
  renew(): Promise<unknown>
}

interface SharedCopy extends StreamedCopy {
  readonly ending: AbortController
  readonly expiresMs: number
  readerCount: number
}

/** How long a copy waits for the replica that has asked for it. */
const unclaimedMsMax = 10_000

/** Provides snapshots with the machine's state to peers and to the backup. Concurrent readers share one streamed copy. */
export class StateCopies {
  readonly #store: SnapshotStore
  readonly #ports: CopyPorts
  #shared: SharedCopy | null = null
  #making: Promise<StoredSnapshot> | null = null
  /** Set when writes have outpaced a transfer, which they would do again. */
  #shouldStore = false
  #nowMs = 0

  constructor(store: SnapshotStore, ports: CopyPorts) {
    this.#store = store
    this.#ports = ports
  }

  /** Null if a copy has to be made first. */
  get available(): StoredSnapshot | null {
    const { newest } = this.#store
    return newest?.hasMachineState === true ? newest : this.streamed
  }

  get streamed(): StoredSnapshot | null {
    return this.#shared?.pinned.signal.aborted === false ? this.#shared.snapshot : null
  }

  /** Resolves with the available copy, or a new one. */
  async make(): Promise<StoredSnapshot> {
    return this.available ?? (this.#making ??= this.#make().finally(() => (this.#making = null)))
  }

  /** As `make`, for a copy that includes an entry which has been applied. */
  async makeSince(index: number): Promise<StoredSnapshot> {
    let copy = await this.make()
    if (copy.index < index && copy !== this.streamed) {
      await this.#ports.renew()
      copy = await this.make()
    }
    if (copy.index >= index) return copy
    // Ending a streamed copy would restart the transfers that read it.
    const message = `a copy from before entry ${index} is still in use; a newer one follows`
    throw new ClustorError('ERR_BUSY', message)
  }

  /** Keeps a snapshot until the returned function is called. */
  retain(snapshot: StoredSnapshot): () => void {
    const shared = this.#shared
    if (shared?.snapshot !== snapshot) return this.#store.pin(snapshot)
    shared.readerCount += 1
    return () => {
      if (--shared.readerCount === 0) shared.ending.abort()
    }
  }

  /** A chunk does not match its manifest. */
  noteDamage(snapshot: StoredSnapshot): void {
    if (this.#shared?.snapshot === snapshot) this.unpin()
    else this.#store.noteDamage(snapshot)
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    if (this.#shared === null) return
    const { pinned, readerCount, expiresMs } = this.#shared
    const isOver = pinned.signal.aborted || (readerCount === 0 && nowMs > expiresMs)
    this.#shouldStore = !isOver && pinned.isOutgrown()
    if (isOver || this.#shouldStore) this.unpin()
  }

  /** Ends the streamed copy. Its readers start again with another one. */
  unpin(): void {
    this.#shared?.ending.abort()
    this.#shared = null
  }

  async #make(): Promise<StoredSnapshot> {
    const ending = new AbortController()
    try {
      const copy = this.#shouldStore ? null : await this.#ports.stream(ending.signal)
      this.#shouldStore = false
      if (copy === null) return await this.#ports.store()
      this.#shared = { ...copy, ending, readerCount: 0, expiresMs: this.#nowMs + unclaimedMsMax }
      return copy.snapshot
    } catch (error) {
      ending.abort()
      throw error
    }
  }
}
