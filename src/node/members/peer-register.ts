import { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { memberIds } from '../../raft/membership.js'
import type { MembershipConfiguration } from '../../raft/membership.js'
import type { ChannelGreeting, PeerAdmission } from '../../transport/peer/transport.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import { firstEpoch, newestForcedOf, provenEpoch } from './log-epoch.js'
import { peersFileOf, readPeersFile, writePeersFile } from './peers-file.js'
import type { KnownPeer, PeersFile } from './peers-file.js'

/** How to open a register. */
export interface PeerRegisterOptions {
  readonly partition: string
  readonly replica: ReplicaId
  /** Of the partition; its log is open, so nobody else is in it. */
  readonly directory: string
  readonly log: ReplicaLog
  /** Whether this replica is one of the voters with which the partition began. */
  readonly isFounder: boolean
  /** The epoch of an empty log that takes the place of a released one: it must not adopt another. */
  readonly epochOfRelease?: number | undefined
  /** Hears every refusal that is about this replica's own log. */
  readonly onRefused?: (error: ClustorError) => void
}

/** Which logs a replica's peers have, and the epoch of the partition (docs/explanation/replica-loss.md, "A lost disk").
 *
 *  A peer is known by the incarnation of its log from its first channel on. With another log it has lost what it voted and
 *  acknowledged, and nothing of it is heard until it was removed from the partition. What is known is durable before anything of
 *  a peer is heard; it is written once in the life of a peer. */
export class PeerRegister implements PeerAdmission {
  readonly #file: string
  readonly #partition: string
  readonly #replica: ReplicaId
  readonly #incarnation: number
  readonly #onRefused: PeerRegisterOptions['onRefused']
  #epoch: number
  #peers: ReadonlyMap<ReplicaId, KnownPeer>
  /** Those that were removed, and have not been in contact as members since. */
  readonly #released = new Set<ReplicaId>()
  #members: readonly ReplicaId[] = []
  /** Of what is known, and of what the file holds. */
  #version = 0
  #durableVersion = 0
  #writing: Promise<void> = Promise.resolve()
  #isClosed = false
  #reopen: (peer: ReplicaId) => void = () => undefined
  #isRepaired: () => boolean = () => false
  /** The newest change that is applied here. */
  #membershipIndex = asIndex(0)

  /** @throws ERR_LOG_CORRUPT when the file cannot be read; as newestForcedOf. */
  static async open(options: PeerRegisterOptions): Promise<PeerRegister> {
    const forced = await newestForcedOf(options.log)
    const { directory, log, epochOfRelease = 0 } = options
    const found = readPeersFile(peersFileOf(directory))
    const known = { epoch: provenEpoch(found, log.recovered.entries, forced), peers: found.peers }
    const register = new PeerRegister(options, known, Math.max(forced?.epoch ?? 0, epochOfRelease))
    if (register.#epoch > Math.max(known.epoch, firstEpoch)) register.#learn()
    if (epochOfRelease > known.epoch) {
      register.#learn()
      await register.save()
    } else if (found.lacksChecksum) {
      // It can wait for the next start if the disk is full.
      await writePeersFile(register.#file, known).catch(() => undefined)
    }
    return register
  }

  private constructor(
    { partition, replica, directory, log, isFounder, onRefused }: PeerRegisterOptions,
    { epoch, peers }: PeersFile,
    logEpoch: number,
  ) {
    this.#file = peersFileOf(directory)
    this.#partition = partition
    this.#onRefused = onRefused
    this.#replica = replica
    this.#incarnation = log.recovered.incarnation
    const hasJoined = isFounder || log.recovered.entries.lastIndex > 0
    this.#epoch = Math.max(epoch, logEpoch, hasJoined ? firstEpoch : 0)
    this.#peers = peers
    for (const [id, { isReleased }] of peers) if (isReleased) this.#released.add(id)
  }

  /** Of the partition; 0 while this replica has not joined it. */
  get epoch(): number {
    return this.#epoch
  }

  /** Names of the log of this replica and of those of its peers. */
  get logs(): readonly string[] {
    const ofPeers = [...this.#peers].map(
      ([replica, { incarnation }]) => `${replica}/${incarnation}`,
    )
    return [`${this.#replica}/${this.#incarnation}`, ...ofPeers]
  }

  /** A peer that may come back with another log is known by none. */
  greeting(peer: ReplicaId): ChannelGreeting {
    const known = this.#released.has(peer) ? 0 : (this.#peers.get(peer)?.incarnation ?? 0)
    const greeting = { epoch: this.#epoch, incarnation: this.#incarnation, known }
    return this.#isRepaired() ? { ...greeting, repaired: true } : greeting
  }

  /** The log of this replica took the place of a damaged one. Once it is whole it tells its peers so: one that was away meanwhile
   *  has not seen the removal, and could never learn of it while this replica leads. */
  noteRepair(isWhole: () => boolean): void {
    this.#isRepaired = isWhole
  }

  /** @throws ERR_EPOCH_MISMATCH, ERR_REPLICA_REPLACED, ERR_PARTITION_UNKNOWN after `close`; rejects with what the file system says when the peer cannot be
   *  remembered. */
  admit(replica: ReplicaId, greeting: ChannelGreeting): Promise<void> | undefined {
    const { epoch, incarnation, known } = greeting
    if (this.#isClosed) throw this.#leaving()
    try {
      this.#assertSameEpoch(replica, epoch)
      this.#assertSameLog(replica, greeting)
      this.#assertKnown(replica, known)
    } catch (error) {
      this.refused(error as ClustorError)
      throw error
    }
    if (this.#epoch === 0 && epoch > 0) this.#learn(() => (this.#epoch = epoch))
    if (this.#isNews(replica, incarnation)) this.#learn(() => this.#know(replica, incarnation))
    return this.isSaved ? undefined : this.#write()
  }

  refused(error: ClustorError): void {
    if (!this.#isClosed && error.fields['replica'] === this.#replica) this.#onRefused?.(error)
  }

  get isSaved(): boolean {
    return this.#version === this.#durableVersion
  }

  /** Resolves when all that is known is in the file: the log that told it may be cut. */
  async save(): Promise<void> {
    if (!this.isSaved) await this.#write()
  }

  /** Admits nobody any more; resolves when nothing is being written. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#writing.catch(() => undefined)
  }

  /** How a peer is made to open its channel again, and to be admitted anew. */
  onReadmission(reopen: (peer: ReplicaId) => void): void {
    this.#reopen = reopen
  }

  /** A configuration is in force from `index` on. Who is not in it may come back with another log, once: as a member again, it
   *  is known by the one with which it is in contact first. A replay of the log comes to the same result. */
  noteMembership(configuration: MembershipConfiguration, index: LogIndex): void {
    const before = this.#members
    this.#membershipIndex = index
    this.#members = memberIds(configuration)
    for (const [replica, { sinceIndex }] of this.#peers) {
      const isMember = this.#members.includes(replica)
      if (!isMember && index > sinceIndex) this.#release(replica)
      const isBack = isMember && !before.includes(replica) && this.#released.has(replica)
      if (isBack) this.#reopen(replica)
    }
  }

  #learn(change: () => void = () => undefined): void {
    change()
    this.#version += 1
  }

  #release(replica: ReplicaId): void {
    if (!this.#released.has(replica)) this.#learn(() => this.#released.add(replica))
  }

  #know(replica: ReplicaId, incarnation: number): void {
    const known = { incarnation, sinceIndex: this.#membershipIndex, isReleased: false }
    this.#peers = new Map(this.#peers).set(replica, known)
    this.#released.delete(replica)
  }

  /** One write at a time; those who come meanwhile wait for the one after it, which has all that is known by then. */
  #write(): Promise<void> {
    const again = (): Promise<void> => this.#writeWhatIsKnown()
    this.#writing = this.#writing.then(again, again)
    return this.#writing
  }

  async #writeWhatIsKnown(): Promise<void> {
    const version = this.#version
    if (version === this.#durableVersion) return
    const rows = [...this.#peers].map(
      ([id, peer]) => [id, { ...peer, isReleased: this.#released.has(id) }] as const,
    )
    await writePeersFile(this.#file, { epoch: this.#epoch, peers: new Map(rows) })
    this.#durableVersion = version
  }

  #isNews(replica: ReplicaId, incarnation: number): boolean {
    if (this.#peers.get(replica)?.incarnation !== incarnation) return true
    return this.#released.has(replica) && this.#members.includes(replica)
  }

  #leaving(): ClustorError {
    const message = `partition ${this.#partition} is being closed`
    return new ClustorError('ERR_PARTITION_UNKNOWN', message)
  }

  #assertSameEpoch(replica: ReplicaId, epoch: number): void {
    const own = this.#epoch
    if (own === epoch || own === 0 || epoch === 0) return
    const what = `partition ${this.#partition} was recovered by force and is in epoch ${Math.max(own, epoch)}`
    const older = own < epoch ? this.#replica : replica
    const message = `${what}; replica ${older} is of epoch ${Math.min(own, epoch)}, and its log may conflict with the recovered one. A node with a control plane replaces that copy by itself; any other must move it aside and join with an empty one (docs/explanation/replica-loss.md)`
    throw new ClustorError('ERR_EPOCH_MISMATCH', message, {
      fields: { replica: older, epoch: Math.min(own, epoch), epochNow: Math.max(own, epoch) },
    })
  }

  #assertSameLog(replica: ReplicaId, { incarnation, repaired }: ChannelGreeting): void {
    const known = this.#peers.get(replica)?.incarnation ?? incarnation
    if (known === incarnation) return
    if (incarnation > known && (repaired === true || this.#released.has(replica))) return
    throw this.#replaced(replica, { incarnation, known })
  }

  /** A peer knew this replica before it began anew: it must not hear that peer either, which counts on what is lost. */
  #assertKnown(replica: ReplicaId, known: number): void {
    const incarnation = this.#incarnation
    if (known === 0 || known === incarnation) return
    if (known < incarnation && this.#isRepaired()) return
    throw this.#replaced(this.#replica, { incarnation, known })
  }

  #replaced(replica: ReplicaId, { incarnation, known }: { incarnation: number; known: number }) {
    const what =
      incarnation > known
        ? 'its log was recreated, so its votes and acknowledgements are lost'
        : 'an older directory was restored'
    const message = `replica ${replica} has log ${incarnation} in partition ${this.#partition}, expected ${known}: ${what}. If the partition has a leader without it, remove the replica, move its directory aside, and add it as a learner; otherwise keep its files (docs/explanation/replica-loss.md)`
    return new ClustorError('ERR_REPLICA_REPLACED', message, {
      fields: { partition: this.#partition, replica, incarnation, known },
    })
  }
}
