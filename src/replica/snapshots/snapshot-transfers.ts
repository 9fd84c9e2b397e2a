import { messageOf } from '../../base/errors.js'
import type { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { holdDuring } from '../../os/lent-bytes.js'
import type { CoreStatus } from '../../raft/core-status.js'
import type { InstallSnapshot } from '../../raft/messages.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import type { PieceSource } from '../../transport/peer/pull-frames.js'
import { Installation, piecesOf, unavailable } from './installation.js'
import type { InstallationPorts, TransferStatus } from './installation.js'
import { Offers } from './offers.js'
import { SendRate } from './send-rate.js'
import type { StateCopies } from './state-copies.js'
import type { ReplicaSettings } from '../settings.js'

/** What the transfers of a replica need of it. */
export interface TransferPorts extends InstallationPorts {
  /** A follower does not come for the snapshot that it was offered. */
  failed(replica: ReplicaId): void
  replication(): Pick<CoreStatus, 'commitIndex' | 'progress' | 'role'>
}

/** Keeps a snapshot and the log behind it for a replica that pulls it, whatever becomes of the connection. The snapshot is released
 *  when no piece was asked for during `snapshotStallMs`; the log when the replica has caught up, too. */
interface Hold {
  readonly replica: ReplicaId
  index: LogIndex
  /** Entries that the replica may lack while it catches up; null during the transfer. */
  lagMax: number | null
  untilMs: number
  release: (() => void) | null
}

/** A piece that is being read for another replica. */
interface Read {
  readonly sinceMs: number
  reject(error: unknown): void
}

/** A disk that had no room for a copy is not filled again at once. */
const copyRetryMs = 10_000

/** Snapshots on their way: to this replica, and from it to others. */
export class SnapshotTransfers {
  readonly #store: SnapshotStore
  readonly #ports: TransferPorts
  readonly #installation: Installation
  readonly #offers = new Offers()
  /** Limits all outgoing transfers of this replica together (option snapshotBytesPerSecondMax). */
  readonly rate: SendRate
  readonly #stallMs: number
  readonly #readMsMax: number
  readonly #reads = new Set<Read>()
  readonly #holds = new Set<Hold>()
  readonly #copies: StateCopies
  #nextCopyMs = 0
  #copyFailure: string | null = null
  #nowMs = 0

  constructor(
    store: SnapshotStore,
    {
      snapshotStallMs,
      snapshotBytesPerSecondMax,
      syncStallMs,
    }: Pick<ReplicaSettings, 'snapshotStallMs' | 'snapshotBytesPerSecondMax' | 'syncStallMs'>,
    ports: TransferPorts,
    copies: StateCopies,
  ) {
    this.#copies = copies
    this.#store = store
    this.#ports = ports
    this.#installation = new Installation(store, ports)
    this.#stallMs = snapshotStallMs
    this.#readMsMax = syncStallMs
    this.rate = new SendRate(snapshotBytesPerSecondMax)
  }

  /** How far the transfer to this replica is; null while there is none. */
  get incoming(): TransferStatus | null {
    return this.#installation.status()
  }

  /** Whether that transfer found the disk full. */
  get lacksSpace(): boolean {
    return this.#installation.lacksSpace
  }

  /** @internal See Installation.diskError. */
  get diskError(): ClustorError | null {
    return this.#installation.diskError
  }

  /** Who pulls a snapshot needs the entries behind it: the log is not cut beyond this one. */
  get neededFrom(): LogIndex {
    return asIndex(
      Math.min(
        this.#copies.streamed?.index ?? Number.MAX_SAFE_INTEGER,
        ...[...this.#holds].map(({ index }) => index),
      ),
    )
  }

  /** Advances the rate limit and the timeouts of transfers; the replica calls it. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs
    this.rate.tick(nowMs)
    this.#installation.tick(nowMs)
    for (const hold of this.#holds) {
      if (nowMs < hold.untilMs) continue
      hold.release?.()
      hold.release = null
      if (!this.#extend(hold)) this.#holds.delete(hold)
    }
    for (const replica of this.#offers.takeStalled(nowMs)) this.#ports.failed(replica)
    this.#giveUpHungReads()
  }

  /** The leader offers a snapshot to this replica. */
  offered(offer: InstallSnapshot): void {
    this.#installation.offered(offer)
  }

  /** What was received is of no use: the log does not begin behind it. */
  passedOver(): void {
    this.#store.expect(null)
  }

  /** This replica offers one. */
  offering(to: ReplicaId): void {
    this.#offers.offered(to, this.#nowMs)
  }

  /** Gives a snapshot to another replica, piece by piece.
   *  @param contentHash the one that it has begun with; null for the newest.
   *  @throws ERR_SNAPSHOT_UNAVAILABLE when it is not here any more, or there is none. */
  async serve(to: ReplicaId, contentHash: string | null): Promise<PieceSource> {
    const found = await this.#find(contentHash)
    const hold: Hold = {
      replica: to,
      lagMax: null,
      index: found.index,
      untilMs: this.#nowMs + this.#stallMs,
      release: this.#copies.retain(found),
    }
    this.#holds.add(hold)
    this.#offers.progressed(to, this.#nowMs)
    let hasSentAll = false
    const pieces = piecesOf(found, {
      damaged: () => {
        this.#copies.noteDamage(found)
      },
      ended: () => {
        this.#offers.progressed(to, this.#nowMs)
        // A pinned database takes more disk space with every write.
        if (!hasSentAll || found !== this.#copies.streamed) return
        hold.release?.()
        hold.release = null
      },
    })
    return {
      close: () => pieces.close(),
      piece: async (position) => {
        this.#offers.progressed(to, this.#nowMs)
        hold.untilMs = this.#nowMs + this.#stallMs
        const bytes = await this.#watchRead(pieces.piece(position))
        await holdDuring(bytes, () => this.rate.take(bytes.length))
        hasSentAll ||= position === found.manifest.chunks.length
        return bytes
      },
    }
  }

  /** Ends the incoming transfer, and releases senders that wait for the rate limit. */
  close(): void {
    this.rate.close()
    this.#installation.close()
  }

  #watchRead(piece: Promise<Uint8Array>): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const read = { sinceMs: this.#nowMs, reject }
      this.#reads.add(read)
      void piece.then(resolve, reject).finally(() => this.#reads.delete(read))
    })
  }

  /** The receiver finishes what it has begun, so it would wait for a hung disk although the leader has a snapshot for it.
   *  A leader goes on: nobody else would send one. */
  #giveUpHungReads(): void {
    for (const read of this.#reads) {
      if (this.#nowMs - read.sinceMs < this.#readMsMax) continue
      if (this.#ports.replication().role === 'leader') return
      this.#reads.delete(read)
      read.reject(unavailable(`that the disk delivers within ${this.#readMsMax} ms`))
    }
  }

  /** What was written during a long transfer takes long to send, too. Cutting it would start the next transfer, and so on for ever.
   *  A replica whose lag doubles is slower than the writes, and must not fill the disk.
   *  @returns whether the replica is still catching up. */
  #extend(hold: Hold): boolean {
    const { commitIndex, progress } = this.#ports.replication()
    const member = progress.find(({ id }) => id === hold.replica)
    if (member === undefined || !(member.recentActive || member.previouslyActive)) return false
    hold.index = asIndex(Math.max(hold.index, member.matchIndex))
    hold.untilMs = this.#nowMs + this.#stallMs
    const lag = commitIndex - hold.index
    hold.lagMax ??= 2 * lag
    return lag > 0 && lag <= hold.lagMax
  }

  /** A copy takes longer than a request may, so the replica asks again. It is told of a failure then. */
  #beginCopy(): void {
    if (this.#nowMs < this.#nextCopyMs) return
    this.#copyFailure = null
    this.#copies.make().catch((error: unknown) => {
      this.#copyFailure = messageOf(error)
      this.#nextCopyMs = this.#nowMs + copyRetryMs
    })
  }

  async #find(contentHash: string | null): Promise<StoredSnapshot> {
    const newest = this.#copies.available
    if (contentHash === null && newest === null && this.#store.newest !== null) {
      this.#beginCopy()
      throw unavailable(`with the machine's state (${this.#copyFailure ?? 'one is being taken'})`)
    }
    // Listing checks every manifest again, which holds up the event loop for a large state.
    if (newest !== null && [null, newest.manifest.content_hash].includes(contentHash)) return newest
    const all = await this.#store.list()
    const found = all.find(({ manifest }) => manifest.content_hash === contentHash)
    if (found !== undefined) return found
    throw unavailable(contentHash === null ? 'at all' : `with the hash ${contentHash}`)
  }
}
