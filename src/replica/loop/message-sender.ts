import { ClustorError } from '../../base/errors.js'
import type { ReplicaId, Term } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { InvariantError } from '../../base/invariant.js'
import { assertOwned, drop, hold, lendJoined } from '../../os/lent-bytes.js'
import type { EntryRange } from '../../raft/entry-range.js'
import type { AppendEntries, Message } from '../../raft/messages.js'
import type { PeerMessage } from '../../transport/wire/message-codec.js'
import { joinBatches } from '../../wal/frames.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import type { FrameSource } from './frame-source.js'

export interface SenderPorts {
  /** Puts a message on the network. Never blocks. */
  transmit(message: PeerMessage): void
  /** A follower did not get what was meant for it: the core probes it again. */
  unreachable(replica: ReplicaId): void
  /** The term in which this replica leads right now; null when it does not. */
  leadingTerm(): Term | null
  /** Takes care of a promise that handles its own failures. */
  track(promise: Promise<void>): void
}

/** Appends that may wait for one follower's disk read; beyond it the follower is probed again. The core's own window is
 *  of this order. */
const waitingAppendsMax = 256

/** Puts the frame bytes beside append messages. Bytes come from this turn, from memory, and for a follower that is far
 *  behind from disk: one read at a time for each follower, its later appends wait in order.
 *
 *  An append without entries mostly tells a commit index, and the next append with entries tells it as well: it waits for
 *  that one, at most until the next tick, which saves two messages and their answers for every committed batch. */
export class MessageSender {
  readonly #source: FrameSource
  readonly #ports: SenderPorts
  /** Appends that wait for a read, by follower; present while one is in flight. */
  readonly #waiting = new Map<ReplicaId, AppendEntries[]>()
  /** The newest append without entries, by follower. */
  readonly #deferred = new Map<ReplicaId, AppendEntries>()
  #latest: FrameBatch | null = null
  /** The term of the last read, if it has failed. */
  #failedReadTerm: Term | null = null

  constructor(source: FrameSource, ports: SenderPorts) {
    this.#source = source
    this.#ports = ports
  }

  get hasDeferred(): boolean {
    return this.#deferred.size > 0
  }

  /** Whether entries for a follower wait for this replica's disk. */
  get waitsForDisk(): boolean {
    return this.#waiting.size > 0
  }

  /** Whether this leader's last read of entries for a follower has failed, as it does without a free file descriptor. */
  get cannotRead(): boolean {
    return this.#failedReadTerm !== null && this.#failedReadTerm === this.#ports.leadingTerm()
  }

  /** The frames that were persisted in this turn: most appends carry exactly those. */
  offerLatest(batch: FrameBatch | null): void {
    if (batch !== null) hold(batch.bytes)
    if (this.#latest !== null) drop(this.#latest.bytes)
    this.#latest = batch
  }

  send(message: Message): void {
    if (message.kind !== 'append-entries') {
      this.#ports.transmit({ message, frames: null })
      return
    }
    if (message.entries === null) {
      this.#deferred.set(message.to, message)
      return
    }
    // An append names its entries by index. Once its leadership is over, a successor may have replaced them in this log.
    if (message.term !== this.#ports.leadingTerm()) return
    this.#deferred.delete(message.to)
    const waiting = this.#waiting.get(message.to)
    if (waiting !== undefined) this.#wait(waiting, message)
    else if (!this.#sendFromMemory(message, message.entries)) this.#startRead(message)
  }

  /** Sends the appends without entries that no later append has made needless. Call it on every tick. */
  sendDeferred(): void {
    for (const message of this.#deferred.values()) {
      // Ahead of the appends that wait for a read it would be rejected, and all of them read and sent again.
      if (this.#waiting.has(message.to)) continue
      this.#deferred.delete(message.to)
      if (message.term === this.#ports.leadingTerm())
        this.#ports.transmit({ message, frames: null })
    }
  }

  #sendFromMemory(message: AppendEntries, entries: EntryRange): boolean {
    const { firstIndex, lastIndex } = entries
    const latest = this.#latest?.range
    const batch =
      latest?.firstIndex === firstIndex && latest.lastIndex === lastIndex
        ? this.#latest
        : this.#recent(entries)
    if (batch === null) return false
    this.offerLatest(batch)
    this.#transmit(message, batch.bytes)
    return true
  }

  /** Null unless all of the entries are in memory. */
  #recent({ firstIndex, lastIndex }: EntryRange): FrameBatch | null {
    const parts: FrameBatch[] = []
    for (let next = firstIndex; next <= lastIndex;) {
      const part = this.#source.recent(next, lastIndex, Number.MAX_SAFE_INTEGER, 'borrow')
      if (part === null) return null
      parts.push(part)
      next = asIndex(part.range.lastIndex + 1)
    }
    return joinBatches(parts)
  }

  #transmit(message: AppendEntries, frames: Uint8Array): void {
    assertOwned(frames)
    this.#ports.transmit({ message, frames })
  }

  #wait(waiting: AppendEntries[], message: AppendEntries): void {
    // The core has started over from another entry, as it does with every probe. On a slow disk, reading what it has given up would
    // hold back the appends that count.
    if (waiting.at(-1)?.entries?.lastIndex !== message.prevIndex) waiting.length = 0
    if (waiting.length < waitingAppendsMax) {
      waiting.push(message)
      return
    }
    waiting.length = 0
    this.#ports.unreachable(message.to)
  }

  #startRead(message: AppendEntries): void {
    this.#waiting.set(message.to, [])
    this.#ports.track(this.#readAndSend(message))
  }

  async #readAndSend(message: AppendEntries): Promise<void> {
    try {
      const { entries } = message
      if (entries === null) return
      const bytes = await this.#readAll(entries)
      this.#failedReadTerm = null
      // The read took a while: what is not this leadership's own is not sent any more.
      if (this.#ports.leadingTerm() !== message.term) this.#waiting.delete(message.to)
      else {
        this.#transmit(message, bytes)
        this.#sendWaiting(message.to)
      }
    } catch (error) {
      if (error instanceof InvariantError) throw error
      const isCompacted = error instanceof ClustorError && error.code === 'ERR_INDEX_COMPACTED'
      this.#failedReadTerm = isCompacted ? null : message.term
      this.#giveUp(message.to)
    }
  }

  async #readAll({ firstIndex, lastIndex, byteLengths }: EntryRange): Promise<Uint8Array> {
    // The core bounds an append (appendBytesMax), so this fits in memory.
    const bytesMax = byteLengths.reduce((sum, byteLength) => sum + byteLength, 0)
    const parts: Uint8Array[] = []
    for (let next = firstIndex; next <= lastIndex;) {
      const batch =
        this.#source.recent(next, lastIndex, bytesMax, 'borrow') ??
        (await this.#source.read(next, lastIndex, bytesMax, 'borrow'))
      hold(batch.bytes)
      parts.push(batch.bytes)
      next = asIndex(batch.range.lastIndex + 1)
    }
    parts.forEach(drop)
    return parts.length === 1 && parts[0] !== undefined ? parts[0] : lendJoined(parts)
  }

  #sendWaiting(replica: ReplicaId): void {
    const waiting = this.#waiting.get(replica) ?? []
    this.#waiting.delete(replica)
    for (const message of waiting) {
      if (message.term === this.#ports.leadingTerm()) this.send(message)
    }
  }

  #giveUp(replica: ReplicaId): void {
    this.#waiting.delete(replica)
    this.#ports.unreachable(replica)
  }
}
