import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import type { InstallSnapshot } from '../../raft/messages.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import type { PieceSource } from '../../transport/pull.js'
import { Installation, piecesOf, unavailable } from './installation.js'
import type { InstallationPorts, TransferStatus } from './installation.js'
import { Offers } from './offers.js'
import { SendRate } from './send-rate.js'
import type { ReplicaSettings } from '../settings.js'

/** What the transfers of a replica need of it. */
export interface TransferPorts extends InstallationPorts {
  /** A follower does not come for the snapshot that it was offered. */
  failed(replica: ReplicaId): void
}

/** Snapshots on their way: to this replica, and from it to others. */
export class SnapshotTransfers {
  readonly #store: SnapshotStore
  readonly #ports: TransferPorts
  readonly #installation: Installation
  readonly #offers: Offers
  readonly #rate: SendRate
  /** The last entry of each snapshot that somebody pulls. */
  readonly #served = new Map<PieceSource, LogIndex>()
  #nowMs = 0

  constructor(
    store: SnapshotStore,
    {
      snapshotStallMs,
      snapshotBytesPerSecondMax,
    }: Pick<ReplicaSettings, 'snapshotStallMs' | 'snapshotBytesPerSecondMax'>,
    ports: TransferPorts,
  ) {
    this.#store = store
    this.#ports = ports
    this.#installation = new Installation(store, ports)
    this.#offers = new Offers(snapshotStallMs)
    this.#rate = new SendRate(snapshotBytesPerSecondMax)
  }

  /** How far the transfer to this replica is; null while there is none. */
  get incoming(): TransferStatus | null {
    return this.#installation.status()
  }

  /** Who pulls a snapshot needs the entries behind it: the log is not cut beyond this one. */
  get neededFrom(): LogIndex {
    return asIndex(Math.min(Number.MAX_SAFE_INTEGER, ...this.#served.values()))
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    this.#rate.tick(nowMs)
    this.#installation.tick(nowMs)
    for (const replica of this.#offers.takeStalled(nowMs)) this.#ports.failed(replica)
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
    const release = this.#store.pin(found)
    this.#offers.progressed(to, this.#nowMs, 1)
    const pieces = piecesOf(found, {
      damaged: () => {
        this.#store.noteDamage(found)
      },
      ended: () => {
        this.#served.delete(pieces)
        this.#offers.progressed(to, this.#nowMs, -1)
        release()
      },
    })
    this.#served.set(pieces, found.index)
    return {
      close: () => pieces.close(),
      piece: async (position) => {
        this.#offers.progressed(to, this.#nowMs)
        const bytes = await pieces.piece(position)
        await this.#rate.take(bytes.length)
        return bytes
      },
    }
  }

  close(): void {
    this.#rate.close()
    this.#installation.close()
  }

  async #find(contentHash: string | null): Promise<StoredSnapshot> {
    if (contentHash === null && this.#store.newest !== null) return this.#store.newest
    const all = await this.#store.list()
    const found = all.find(({ manifest }) => manifest.content_hash === contentHash)
    if (found !== undefined) return found
    throw unavailable(contentHash === null ? 'at all' : `with the hash ${contentHash}`)
  }
}
