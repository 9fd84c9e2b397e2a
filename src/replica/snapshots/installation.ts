import { ClustorError, errorCodes, isNoSpaceCode } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { holdDuring } from '../../os/lent-bytes.js'
import { memberIds } from '../../raft/membership.js'
import type { InstallSnapshot } from '../../raft/messages.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import type { IncomingSnapshot } from '../../snapshot/incoming-snapshot.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import type { PieceSource } from '../../transport/peer/pull-frames.js'
import { fetchManifest, manifestPiece } from './manifest-pieces.js'
import { decodeReplicaState } from './replica-state.js'
import { asClustorError } from '../stop-errors.js'

/** What an installation needs of the replica. */
export interface InstallationPorts {
  /** Opens the snapshot of another replica: its manifest is piece 0, its chunks follow.
   *  @param contentHash the one that is wanted; null for the newest. */
  pull(replica: ReplicaId, contentHash: string | null): Promise<PieceSource>
  appliedIndex(): LogIndex
  /** All of it is here, verified and durable: the core may take it. */
  received(message: InstallSnapshot): void
  /** Something that the status shows has changed. */
  changed(): void
}

/** How far the transfer of a snapshot to this replica is. */
export interface TransferStatus {
  /** The last entry that it covers. */
  readonly index: number
  /** The id of the replica that sends the snapshot. */
  readonly from: ReplicaId
  /** How much of the snapshot has arrived, measured before encryption. */
  readonly bytes: number
  /** The size of the whole snapshot, before encryption. */
  readonly totalBytes: number
  /** Why it pauses; null while chunks come. */
  readonly lastError: string | null
  /** Present if that error is one of this node's disk. */
  readonly isDiskError?: true
}

/** Chunks under way: enough to fill a long link, few enough that a broken one costs little. */
const chunksUnderWay = 4
const retryMs = 200

/** Gets a snapshot that this replica needs, because its leader has cut the entries that it lacks.
 *
 *  The leader offers; this side pulls, and finishes what it has begun, also when the next offer is a newer one or comes from another
 *  leader: any member that has the same snapshot may give the rest. What is here survives a broken link and a restart. */
export class Installation {
  readonly #store: SnapshotStore
  readonly #ports: InstallationPorts
  #offer: InstallSnapshot | null = null
  #incoming: IncomingSnapshot | null = null
  #source: PieceSource | null = null
  /** Whom that came from. */
  #from: ReplicaId | null = null
  #running = false
  #nextTryMs = 0
  #lastError: ClustorError | null = null
  #isDiskError = false
  #closed = false

  constructor(store: SnapshotStore, ports: InstallationPorts) {
    this.#store = store
    this.#ports = ports
  }

  /** The leader has told that this replica needs a snapshot. */
  offered(offer: InstallSnapshot): void {
    // The log may go on from the snapshot that has just arrived. If not, the leader repeats its offer.
    if (this.#store.isExpecting) return
    this.#offer = offer
    this.#nextTryMs = 0
  }

  /** Whether the last attempt found the disk full. */
  get lacksSpace(): boolean {
    return this.#offer !== null && isNoSpaceCode(this.#lastError?.code)
  }

  /** Why this node's disk has refused the snapshot; null once it stores a chunk again. */
  get diskError(): ClustorError | null {
    return this.#isDiskError ? this.#lastError : null
  }

  /** Null while none is under way. */
  status(): TransferStatus | null {
    if (this.#offer === null) return null
    const { snapshot } = this.#offer
    const from = this.#from ?? this.#offer.from
    const { bytes, totalBytes } = this.#incoming?.progress ?? { bytes: 0, totalBytes: 0 }
    const index = this.#incoming?.snapshot.index ?? snapshot.index
    const lastError = this.#lastError?.message ?? null
    const isDiskError = this.diskError !== null
    return { index, from, bytes, totalBytes, lastError, ...(isDiskError && { isDiskError }) }
  }

  /** Begins, or goes on after a failure. Call it on every tick. */
  tick(nowMs: number): void {
    if (this.#offer === null || this.#running || this.#closed) return
    // Another leader may have had the entries in its log.
    const isNeeded = this.#offer.snapshot.index > this.#ports.appliedIndex()
    if (isNeeded && nowMs < this.#nextTryMs) return
    this.#running = true
    this.#nextTryMs = nowMs + retryMs
    const ended = (): void => {
      this.#running = false
      this.#ports.changed()
    }
    const work = isNeeded ? this.#attempt(this.#offer) : this.#abandon()
    work.then(ended, ended)
  }

  close(): void {
    this.#closed = true
    this.#source?.close()
  }

  async #attempt(offer: InstallSnapshot): Promise<void> {
    try {
      const received = await this.#receive(offer)
      await this.#handOver(received)
    } catch (error) {
      const coded = withDiskCode(error)
      this.#isDiskError = coded !== error
      this.#lastError = asClustorError(coded)
      const { code } = this.#lastError
      // The files of the transfer may be gone, so the next attempt looks at the disk again.
      if (this.#isDiskError && !isNoSpaceCode(code)) this.#incoming = null
      // Nobody has the rest: the leader's newest one is asked for, also after a restart.
      if (code === 'ERR_SNAPSHOT_UNAVAILABLE') {
        this.#incoming = null
        await this.#store.forgetTransfer()
      }
      // What is refused is refused again: the next offer may be of another snapshot.
      if (errorCodes[code].effect === 'refused') this.#nextTryMs = Infinity
    }
  }

  async #abandon(): Promise<void> {
    this.#reset()
    await this.#store.forgetTransfer()
  }

  #reset(): void {
    this.#offer = null
    this.#incoming = null
    this.#from = null
    this.#lastError = null
  }

  /** Asks the leader, and for a snapshot that was begun the other members after it. @throws why the leader does not give it. */
  async #connect({ from: leader, to: self, snapshot }: InstallSnapshot, begun: string | null) {
    const others = begun === null ? [] : memberIds(snapshot.configuration)
    const failures: unknown[] = []
    for (const from of new Set([leader, ...others.filter((id) => id !== self)])) {
      try {
        return { from, source: await this.#ports.pull(from, begun) }
      } catch (error) {
        failures.push(error)
      }
    }
    throw failures[0]
  }

  async #receive(offer: InstallSnapshot): Promise<StoredSnapshot> {
    this.#incoming ??= await this.#store.unfinished()
    const begun = this.#incoming?.snapshot.manifest.content_hash ?? null
    const { from, source } = await this.#connect(offer, begun)
    this.#from = from
    this.#source = source
    try {
      if (this.#closed) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
      const manifest = await fetchManifest(source, from)
      const known = manifest.content_hash === begun ? this.#incoming : null
      const incoming = known ?? (await this.#store.receive(manifest))
      this.#incoming = incoming
      // A connection that works says nothing about the disk.
      if (!this.#isDiskError) this.#lastError = null
      return await fetchMissing(source, incoming, () => (this.#lastError = null))
    } finally {
      source.close()
    }
  }

  /** The newest offer speaks for the leader of now; the snapshot is the one that is here. */
  async #handOver(received: StoredSnapshot): Promise<void> {
    const { configuration } = decodeReplicaState(await received.replicaState())
    const offer = this.#offer
    this.#reset()
    if (offer === null || this.#closed) return
    this.#store.expect(received)
    const { index, term } = received
    this.#ports.received({ ...offer, snapshot: { index, term, configuration } })
  }
}

/** @param onStored is called after each chunk. */
export async function fetchMissing(
  source: PieceSource,
  incoming: IncomingSnapshot,
  onStored?: () => void,
): Promise<StoredSnapshot> {
  const missing = [...incoming.missing]
  const fetching = Array.from({ length: chunksUnderWay }, () =>
    fetch(source, incoming, missing, onStored),
  )
  // Nothing writes any more when the next attempt begins.
  const failed = (await Promise.allSettled(fetching)).find(isRejected)
  if (failed !== undefined) throw failed.reason
  return await incoming.complete()
}

const isRejected = (result: PromiseSettledResult<void>): result is PromiseRejectedResult =>
  result.status === 'rejected'

async function fetch(
  source: PieceSource,
  incoming: IncomingSnapshot,
  missing: number[],
  onStored: (() => void) | undefined,
): Promise<void> {
  // The next chunk travels while this one is written.
  let writing = Promise.resolve()
  try {
    for (let next = missing.shift(); next !== undefined; next = missing.shift()) {
      const bytes = await source.piece(next + 1)
      await holdDuring(bytes, () => writing)
      writing = incoming.put(next, bytes).then(onStored)
      writing.catch(() => undefined)
    }
  } finally {
    await writing
  }
}

/** What a replica gives to those that pull: only what verifies. A receiver that found the damage would wait for another offer.
 *  @param damaged hears that something does not. */
export function piecesOf(
  snapshot: StoredSnapshot,
  { ended, damaged }: { readonly ended: () => void; readonly damaged: () => void },
): PieceSource {
  const manifest = Buffer.from(JSON.stringify(snapshot.manifest))
  return {
    async piece(position) {
      const part = manifestPiece(manifest, position)
      if (part !== null) return part
      try {
        return await snapshot.borrowChunk(position - 1)
      } catch (error) {
        const { code } = asClustorError(error)
        if (code === 'ERR_ABORTED') throw unavailable(`of entry ${snapshot.index} any more`)
        if (code !== 'ERR_SNAPSHOT_CORRUPT') throw error
        damaged()
        throw unavailable(`that is whole: another one of entry ${snapshot.index} is being made`)
      }
    },
    close: ended,
  }
}

export const unavailable = (what: string): ClustorError =>
  new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', `there is no snapshot ${what} here`)
