import type { ClustorError } from '../base/errors.js'
import type { LogIndex, Term } from '../base/ids.js'
import type { Ownership } from '../os/lent-bytes.js'
import type { EntryKind } from '../raft/entry-range.js'
import type { HardState } from '../raft/ready.js'
import type { KeyRing } from './key-ring.js'
import type { LogListener } from './log-driver.js'
import type { LogStatus } from './log-report.js'
import type { TimeCount } from '../native/log-stats.js'
import type { BlankFrames, FrameBatch, LogWrite, RecoveredLog, ReplicaLog } from './replica-log.js'

/** Makes the log that takes the place of another: empty, beginning at an index, with its hard state durable. It counts when the
 *  promise resolves; until then the one before it does. */
export type BeginLog = (at: LogIndex, hardState: HardState) => Promise<ReplicaLog>

interface Held {
  readonly write: LogWrite
  readonly done: (error: ClustorError | null) => void
}

/** A log that can begin anew behind a snapshot while it is in use (`LogWrite.beginAt`). Writes that come meanwhile wait.
 *  As in any log, a write that fails takes those behind it along, so that the caller can repeat them all in their order. */
export class RenewableLog implements ReplicaLog {
  readonly recovered: RecoveredLog
  readonly writeBytesMax: number
  readonly #begin: BeginLog
  readonly #listeners: LogListener[] = []
  readonly #held: Held[] = []
  #log: ReplicaLog
  #renewing: Promise<void> | null = null
  #durability: 'strict' | 'group' | null = null
  #closed = false
  #unsettledCount = 0
  /** Set while a renewal waits for the writes before it. */
  #onSettled: Held['done'] | null = null

  constructor(log: ReplicaLog, begin: BeginLog) {
    this.#log = log
    this.#begin = begin
    this.recovered = log.recovered
    this.writeBytesMax = log.writeBytesMax
  }

  storablePayloadBytes(term: number, entriesAhead: number): number {
    return this.#log.storablePayloadBytes(term, entriesAhead)
  }

  encode(
    term: Term,
    firstIndex: LogIndex,
    kind: EntryKind,
    payloads: readonly Uint8Array[] | BlankFrames,
  ): FrameBatch {
    return this.#log.encode(term, firstIndex, kind, payloads)
  }

  decode(bytes: Uint8Array): FrameBatch {
    return this.#log.decode(bytes)
  }

  payload(batch: FrameBatch, position: number): Uint8Array {
    return this.#log.payload(batch, position)
  }

  persist(write: LogWrite, done: Held['done']): void {
    if (this.#renewing !== null) this.#held.push({ write, done })
    else if (write.beginAt === undefined || write.hardState === undefined || this.#closed) {
      this.#unsettledCount += 1
      this.#log.persist(write, (error) => {
        this.#unsettledCount -= 1
        this.#onSettled?.(error)
        done(error)
      })
    } else this.#renewing = this.#renew(write.beginAt, write.hardState, done)
  }

  cached(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): FrameBatch | null {
    return this.#renewing === null ? this.#log.cached(firstIndex, lastIndex, bytesMax) : null
  }

  releaseCached(firstNeeded: () => LogIndex, keptBytes: number): void {
    if (this.#renewing === null) this.#log.releaseCached(firstNeeded, keptBytes)
  }

  async read(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership?: Ownership,
  ): Promise<FrameBatch> {
    await this.#renewing
    return await this.#log.read(firstIndex, lastIndex, bytesMax, ownership)
  }

  async truncatePrefix(before: LogIndex): Promise<void> {
    await this.#renewing
    if (before > this.#log.status().firstIndex) await this.#log.truncatePrefix(before)
  }

  listen(listener: LogListener): void {
    this.#listeners.push(listener)
    this.#log.listen(listener)
  }

  async rotateKeys(ring: KeyRing): Promise<void> {
    await this.#renewing
    await this.#log.rotateKeys(ring)
  }

  setDurability(durability: 'strict' | 'group'): void {
    this.#durability = durability
    this.#log.setDurability(durability)
  }

  economize(keptFreeBytes: number | null): void {
    this.#log.economize?.(keptFreeBytes)
  }

  trimOnClose(): void {
    this.#log.trimOnClose?.()
  }

  endSegment(): void {
    this.#log.endSegment?.()
  }

  async releaseUnused(keptBytes: number): Promise<void> {
    await this.#log.releaseUnused?.(keptBytes)
  }

  tailFreeBytes(): number {
    return this.#log.tailFreeBytes?.() ?? 0
  }

  status(): LogStatus {
    return this.#log.status()
  }

  syncTimes(): readonly TimeCount[] {
    return this.#log.syncTimes()
  }

  async close(): Promise<void> {
    this.#closed = true
    await this.#renewing
    await this.#log.close()
  }

  async #renew(at: LogIndex, hardState: HardState, done: Held['done']): Promise<void> {
    let failure: ClustorError | null = null
    try {
      // A write that fails is repeated, which needs the old log.
      if (this.#unsettledCount > 0) await this.#earlierWrites()
      // Nobody else holds the lock of the directory then.
      await this.#log.close()
      this.#log = await this.#begin(at, hardState)
      if (this.#durability !== null) this.#log.setDurability(this.#durability)
      for (const listener of this.#listeners) this.#log.listen(listener)
    } catch (error) {
      failure = error as ClustorError
    }
    this.#renewing = null
    const held = this.#held.splice(0)
    done(failure)
    for (const each of held) {
      if (failure === null) this.persist(each.write, each.done)
      else each.done(failure)
    }
  }

  /** @throws the error of the first that fails, once all of them have settled. */
  #earlierWrites(): Promise<void> {
    return new Promise((resolve, reject) => {
      let failure: ClustorError | null = null
      this.#onSettled = (error) => {
        failure ??= error
        if (this.#unsettledCount > 0) return
        this.#onSettled = null
        if (failure === null) resolve()
        else reject(failure)
      }
    })
  }
}
