/** Accounts for the disk space of a node's databases, typed machines and key-value stores (docs/explanation/databases.md, "Disk space").
 *
 *  Every write is admitted before it enters the log, so a refusal is certain, and needs no entry. No write may make a database grow
 *  into the reserve of a volume. That space is the way out of a full disk: for a deletion, a checkpoint, an election and a start. */
import { setTimeout as pause } from 'node:timers/promises'

import { asIndex } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { NodeConfig } from '../../config/node-config.js'
import { largeBytesMin } from '../../database/page-log/admission.js'
import type { Database } from '../../database/runtime/database.js'
import type { WriteSize } from '../../native/pages.js'
import { partBytesMax } from '../../replica/proposals/executed-entries.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { NodeVolumes } from '../common/node-volumes.js'
import { isInternal } from '../common/partition-settings.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import { reserveBytesMin, reserveStepBytes, startBytes } from '../common/volume.js'
import type { Volume } from '../common/volume.js'
import { WatchedReplicas } from '../common/watched-replicas.js'
import { MemoryAccount } from './memory-account.js'
import { UnusedLogs } from './unused-logs.js'
import { checkedBytes, creditShare, describeBytes, needOf } from './write-need.js'
import type { ClaimResult, ClaimSize, Need } from './write-need.js'

export interface BudgetPorts {
  readonly config: NodeConfig
  readonly volumes: NodeVolumes
  readonly tasks: TaskGroup
  /** Returns all running replicas of the node. */
  readonly replicas: () => readonly Replica[]
}

/** Space for the write that follows an index. It ends when that is applied, or when the log stands still. */
interface Claim extends Need {
  readonly index: number
  lastIndex: number
  untilMs: number
}

/** What a write needs, and what it must leave of each reserve. */
interface Demand extends Need {
  readonly keptReserveBytes: number
}

/** A typed machine on SQLite has the same kind of file as a database. */
export type StateFile = Database['file']

/** Of a partition whose state is in a SQLite file. */
interface Account {
  readonly replica: Replica
  readonly file: StateFile
}

const mebibyte = 1024 * 1024
const lookMs = 250
const claimMs = 10_000
/** The longest wait for earlier writes, and for space to be freed. */
const catchUpMs = 2_000
const reclaimMs = 6_000
/** A log leaves this much for a round of a checkpoint, and for a snapshot's manifest. A write leaves as much again to the log. */
const keptFreeBytes = 256 * 1024
/** Another program may take the free space, so it is measured again after so many bytes of small writes. */
const uncheckedBytesMax = 256 * 1024
/** With more spare space, neither the pages in memory nor what btrfs has not counted yet can matter. */
const plentyBytes = 1024 * mebibyte
/** A shorter log is not worth ending its segment early. */
const longLogBytes = 2 * mebibyte

export class DiskBudget {
  readonly #config: NodeConfig
  readonly #replicas: BudgetPorts['replicas']
  readonly #accounts: WatchedReplicas<Account>
  readonly #inMemory: WatchedReplicas<MemoryAccount>
  readonly #claims = new Map<Account, Claim>()
  readonly #unusedLogs = new UnusedLogs()
  readonly #dataVolume: Volume
  /** The same object as `#dataVolume`, unless `walDir` is on another file system. */
  readonly #logVolume: Volume
  readonly #logsShareWithSnapshots: boolean
  /** Null while logs keep their spares and their usual length. */
  #lowSpaceUntilMs: number | null = null
  /** Of the small writes since the last poll, and how many may come before the next measurement. */
  #small = { bytes: 0, uncheckedBytes: 0 }
  /** The values of `#progress` when the volumes were last refreshed, and when a reclaim last waited for the file system. */
  #refreshedAt = -1
  #waitedAt = -1

  constructor({ config, volumes, tasks, replicas }: BudgetPorts) {
    this.#config = config
    this.#replicas = replicas
    this.#dataVolume = volumes.data
    this.#logVolume = volumes.logs
    this.#logsShareWithSnapshots = volumes.logs.isSameAs(volumes.snapshots)
    let isPolling = false
    const poll = (): void => {
      if (!isPolling) tasks.every('account for its disk space', lookMs, () => this.#look())
      isPolling = true
    }
    this.#accounts = new WatchedReplicas(poll)
    this.#inMemory = new WatchedReplicas(poll)
  }

  get nodeId(): string {
    return this.#config.nodeId
  }

  /** On the volume of the database files. */
  get freeBytes(): number {
    return this.#dataVolume.freeBytes
  }

  /** What writes can take without any accounting. */
  get spareBytes(): number {
    const { dataBytes, logBytes } = this.#claimed()
    const freeBytes = Math.min(...this.#volumes.map((volume) => volume.freeBytes))
    const spareBytes = Math.floor(freeBytes - dataBytes - logBytes - this.#preallocatedBytesMax)
    return checkedBytes('spare', Math.max(0, spareBytes))
  }

  addFile(replica: Replica, file: StateFile): void {
    this.#accounts.add({ replica, file })
    this.#makeRoomToStart()
    // The next poll tries again.
    this.#refillReserves().catch(() => undefined)
  }

  /** Such a partition makes the reserve beside its log only when space gets short. */
  addMemory(replica: Replica): void {
    const volume = this.#logVolume
    this.#makeRoomToStart()
    this.#inMemory.add(
      new MemoryAccount(replica, {
        options: this.#config.options,
        volume,
        holdsSnapshots: this.#logsShareWithSnapshots,
        unusedLogs: this.#unusedLogs,
        wantedBytes: () => this.#wantedBytes(volume),
        gatherSpace: async () => {
          if (await this.#unusedLogs.shortenLedgers(this.#replicas())) await this.#refresh()
          if (!replica.snapshots.isLogFull) await this.#refillReserves()
        },
      }),
    )
  }

  /** Counts a small write. @returns whether this node has room for it without a claim. */
  takesSmallWrite(partition: string, pageBytes: number): boolean {
    const small = this.#small
    small.bytes += pageBytes
    if (small.bytes <= small.uncheckedBytes) return true
    const creditBytes = creditShare * this.#roomBytes(partition)
    small.uncheckedBytes = Math.min(creditBytes, small.bytes + uncheckedBytesMax)
    return small.bytes <= creditBytes
  }

  /** Claims space for the write after an index, instead of the partition's earlier claim. It frees space if that can be enough. */
  async claim(partition: string, index: number, size: ClaimSize): Promise<ClaimResult> {
    const account = this.#accounts.get(partition) ?? this.#inMemory.get(partition)
    if (account === undefined) return { kind: 'unknown' }
    if ('file' in account) this.#claims.delete(account)
    if (size.pageBytes === 0) return { kind: 'room' }
    const { replica } = account
    await replica.readAt(asIndex(index), () => null, { timeoutMs: catchUpMs }).catch(() => null)
    await this.#refresh()
    if (replica.isStopped) return { kind: 'unknown' }
    if ('file' in account) return this.#claimForFile(account, index, size)
    const late = pause(reclaimMs, { kind: 'unknown' } as const, { ref: false })
    return Promise.race([account.claim(size), late])
  }

  async #claimForFile(account: Account, index: number, size: WriteSize): Promise<ClaimResult> {
    const { replica } = account
    let demand = this.#demandOf(size, this.#tailFreeBytes(replica))
    if (this.#missingBytes(demand) > 0) await this.#releaseUnusedSpace()
    const heldBytes = Math.max(0, size.pageBytes - size.unstoredBytes)
    const hopelessBytes = this.#missingBytes(demand)
    if (hopelessBytes > Math.max(0, this.#reclaimableBytesMax() - heldBytes))
      return { kind: 'short', missingBytes: hopelessBytes }
    if (this.spareBytes < demand.dataBytes + demand.logBytes) this.#enterLowSpaceMode()
    const isSettled = await Promise.race([
      this.#reclaim(demand, heldBytes).then(() => true),
      pause(reclaimMs, false, { ref: false }),
    ])
    const missingBytes = isSettled ? this.#missingBytes(demand) : 0
    if (missingBytes > 0) {
      const borrowed = this.#borrowForRotation(replica, size)
      if (borrowed === null) return { kind: 'short', missingBytes }
      demand = borrowed
    }
    // The write may go ahead without evidence, so its space is claimed in that case too.
    const untilMs = performance.now() + claimMs
    this.#claims.set(account, { ...demand, index, lastIndex: index, untilMs })
    await this.#releaseReserves()
    return { kind: isSettled ? 'room' : 'unknown' }
  }

  peerHandlers(): PeerHandlers {
    return {
      'spare-space': () => Promise.resolve({ spareBytes: this.spareBytes }),
      'write-room': (request) =>
        Promise.resolve({ roomBytes: this.#roomBytes(readText(request, 'partition')) }),
      'claim-space': async (request) => {
        const partition = readText(request, 'partition')
        const pageBytes = readInteger(request, 'pageBytes')
        const logBytes = readInteger(request, 'logBytes')
        const addedBytes = 'addedBytes' in request ? readInteger(request, 'addedBytes') : pageBytes
        const isDeletion = request['isDeletion'] === true
        const size = { pageBytes, logBytes, unstoredBytes: pageBytes, addedBytes, isDeletion }
        const result = await this.claim(partition, readInteger(request, 'index'), size)
        // The protocol does not tell `room` from `unknown`.
        return { missingBytes: result.kind === 'short' ? result.missingBytes : 0 }
      },
    }
  }

  problems(): MachineProblemFacts[] {
    return this.#accounts
      .running()
      .filter(
        (account) =>
          lacksSpaceForPages(account) || (hasFullLog(account) && !lacksDescriptors(account)),
      )
      .map((account) => ({
        partition: account.replica.name,
        kind: 'lacks-space',
        error: describeBytes(this.#bytesToContinue(account)),
      }))
  }

  /** A node that starts on a full disk needs space for its own files, and for its elections. */
  #makeRoomToStart(): void {
    if (this.#logVolume.freeBytes >= startBytes) return
    this.#unusedLogs.shortenLedgers(this.#replicas()).catch(() => undefined)
  }

  get #sharesVolume(): boolean {
    return this.#logVolume === this.#dataVolume
  }

  get #volumes(): readonly Volume[] {
    return this.#sharesVolume ? [this.#dataVolume] : [this.#dataVolume, this.#logVolume]
  }

  /** What one log may take ahead of its entries: a new tail, and its spares. */
  get #preallocatedBytesMax(): number {
    const { segmentBytes, sparesMax } = this.#config.options
    return segmentBytes * (1 + Math.max(1, sparesMax))
  }

  /** Changes whenever a database applies an entry. */
  get #progress(): number {
    return this.#sum(
      ({ file, replica }) =>
        file.pageLog?.position?.index ?? replica.readLocal(() => null).appliedIndex,
    )
  }

  #sum(bytesOf: (account: Account) => number): number {
    return this.#accounts
      .running()
      .reduce((sum, account) => sum + checkedBytes(account.replica.name, bytesOf(account)), 0)
  }

  #claimed(): Need {
    const sum = { dataBytes: 0, logBytes: 0 }
    for (const [{ replica }, { dataBytes, logBytes }] of this.#claims) {
      if (replica.isStopped) continue
      sum.dataBytes += checkedBytes(replica.name, dataBytes)
      sum.logBytes += checkedBytes(replica.name, logBytes)
    }
    return sum
  }

  /** What the checkpoints of committed pages are going to take. */
  #owedBytes(): number {
    return keptFreeBytes + this.#sum((account) => account.file.unstoredBytes)
  }

  /** What must be free on a volume for the committed writes, the claimed ones, and one more. */
  #wantedBytes(volume: Volume, need: Need = { dataBytes: 0, logBytes: 0 }): number {
    const claimed = this.#claimed()
    const dataBytes =
      volume === this.#dataVolume ? need.dataBytes + claimed.dataBytes + this.#owedBytes() : 0
    const logBytes =
      volume === this.#logVolume ? need.logBytes + claimed.logBytes + keptFreeBytes : 0
    return dataBytes + logBytes
  }

  #missingBytes(demand: Demand): number {
    const missingOn = (volume: Volume): number => {
      // A log on a volume of its own needs nothing of it while its tail has room.
      if (volume !== this.#dataVolume && demand.logBytes === 0) return 0
      const usableBytes = volume.freeBytes + volume.reserveBytes - demand.keptReserveBytes
      return Math.max(0, this.#wantedBytes(volume, demand) - usableBytes)
    }
    return Math.ceil(this.#volumes.reduce((sum, volume) => sum + missingOn(volume), 0))
  }

  /** What small writes can take without touching a reserve. */
  #roomBytes(partition: string): number {
    const { spareBytes } = this
    if (spareBytes > plentyBytes) return spareBytes
    const inMemory = this.#inMemory.get(partition)
    if (inMemory !== undefined) return Math.floor(inMemory.roomBytes())
    const replica = this.#accounts.get(partition)?.replica
    const roomOn = (volume: Volume): number => {
      const lackingBytes = Math.max(0, reserveBytesMin - volume.reserveBytes)
      const roomBytes = Math.max(0, volume.freeBytes - lackingBytes - this.#wantedBytes(volume))
      const hasOnlyLogs = volume !== this.#dataVolume && replica !== undefined
      return hasOnlyLogs ? roomBytes + this.#tailFreeBytes(replica) : roomBytes
    }
    return Math.floor(Math.min(...this.#volumes.map(roomOn)))
  }

  #tailFreeBytes(replica: Replica): number {
    return this.#logVolume.isCopyOnWrite ? 0 : this.#unusedLogs.tailFreeBytes(replica)
  }

  /** A write that adds no page gives its space back with the next checkpoint and compaction, so it may borrow the reserve. */
  #demandOf(size: WriteSize, tailFreeBytes: number): Demand {
    const place = { options: this.#config.options, sharesVolume: this.#sharesVolume, tailFreeBytes }
    const keptReserveBytes = size.addedBytes === 0 ? startBytes : reserveBytesMin
    return { ...needOf(size, place), keptReserveBytes }
  }

  /** Compaction cannot remove the segment of the newest entry. So a small write may borrow a whole reserve, to begin another one.
   *  @returns null if it may not. */
  #borrowForRotation(replica: Replica, size: WriteSize): Demand | null {
    if (size.pageBytes >= largeBytesMin || replica.status().log.diskBytes < longLogBytes)
      return null
    const demand = { ...this.#demandOf(size, 0), keptReserveBytes: startBytes }
    const isWhole = (volume: Volume): boolean =>
      volume.freeBytes + volume.reserveBytes >= reserveBytesMin
    // Freeing a volume that has only logs makes no room for pages.
    const lacksDataSpace =
      !this.#sharesVolume && this.#missingBytes({ ...this.#demandOf(size, 0), logBytes: 0 }) > 0
    if (!isWhole(this.#logVolume) || lacksDataSpace || this.#missingBytes(demand) > 0) return null
    replica.snapshots.endSegment()
    return demand
  }

  /** An estimate for the entries that a replica knows to be committed, and for the rest of a write that it has begun to apply. */
  #bytesToContinue(account: Account): number {
    const { replica } = account
    const { commitIndex, appliedIndex, durableIndex } = replica.status()
    const log = account.file.pageLog
    const storedIndex = log?.isReceiving ? durableIndex : Math.min(appliedIndex, durableIndex)
    const waitingCount = Math.max(1, commitIndex - storedIndex)
    const { inflightBytesMax } = this.#config.options
    const waitingBytes = Math.min(waitingCount * partBytesMax, inflightBytesMax)
    const pageBytes = waitingBytes + (log?.unstagedBytesMax ?? 0)
    const size = { pageBytes, logBytes: pageBytes, unstoredBytes: pageBytes, addedBytes: pageBytes }
    return Math.max(1, this.#missingBytes(this.#demandOf(size, this.#tailFreeBytes(replica))))
  }

  #reclaimableBytesMax(): number {
    const { dataBytes, logBytes } = this.#claimed()
    const takenBy = (account: Account): number =>
      account.replica.status().log.diskBytes +
      this.#preallocatedBytesMax +
      account.file.temporaryBytes
    return dataBytes + logBytes + this.#owedBytes() + this.#sum(takenBy)
  }

  /** Frees space until there is enough, beginning with what costs least. @param heldBytes of the write's own temporary pages. */
  async #reclaim(demand: Demand, heldBytes: number): Promise<void> {
    const isShort = (): boolean => this.#missingBytes(demand) > 0
    // Space that another write has claimed and already taken counts twice.
    const endMs = performance.now() + catchUpMs
    while (isShort() && this.#claimed().dataBytes > 0 && performance.now() < endMs)
      await pause(lookMs, null, { ref: false })
    for (const { replica, file } of this.#accounts.running()) {
      if (!isShort()) return
      await this.#releaseReserves()
      if (!replica.isStopped) await replica.digests.yieldTo(() => replica.snapshots.reclaim())
      if (!replica.isStopped) file.emptyWriteAheadLog()
      await this.#refresh()
    }
    if (!isShort()) return
    // A spare may have been in the making, and a file system may count a removed file for a moment.
    if (this.#waitedAt !== this.#progress) await pause(2 * lookMs, null, { ref: false })
    this.#waitedAt = this.#progress
    const preservedBytes = this.#sum((account) => account.file.temporaryBytes) - heldBytes
    if (!isShort() || this.#missingBytes(demand) > preservedBytes) return
    for (const account of this.#accounts.running()) account.file.endOutdatedReads()
  }

  async #refresh(): Promise<void> {
    this.#refreshedAt = this.#progress
    for (const volume of this.#volumes) await volume.refresh()
  }

  /** Makes the space free that the committed and claimed writes were promised. */
  async #releaseReserves(): Promise<void> {
    for (const volume of this.#volumes) await volume.release(this.#wantedBytes(volume))
  }

  async #releaseUnusedSpace(): Promise<void> {
    for (const { file } of this.#accounts.running()) file.emptyWriteAheadLog()
    const databases = new Set(this.#accounts.running().map(({ replica }) => replica))
    const others = this.#replicas().filter((replica) => !databases.has(replica))
    const hasShortened = await this.#unusedLogs.shortenLedgers(this.#replicas())
    if ((await this.#unusedLogs.releaseSegments(others)) || hasShortened) await this.#refresh()
  }

  async #look(): Promise<void> {
    const hasPlenty = this.#logVolume.freeBytes >= plentyBytes
    if (!hasPlenty) this.#inMemory.markAll()
    for (const account of this.#inMemory.takeDue()) {
      if (!hasPlenty || account.isShort) await account.poll()
      if (account.isShort) this.#inMemory.mark(account)
    }
    for (const [account, claim] of this.#claims) {
      if (account.replica.isStopped || !renew(claim, account.replica)) this.#claims.delete(account)
    }
    // The checkpoint of a quiesced replica can run out of space too.
    if (this.spareBytes < plentyBytes) this.#accounts.markAll()
    const accounts = this.#accounts.takeDue()
    if (accounts.length > 0) await this.#lookAtFiles(accounts)
    else await this.#lookWithoutFiles()
  }

  async #lookWithoutFiles(): Promise<void> {
    this.#small = { bytes: 0, uncheckedBytes: 0 }
    // A start on a volume without logs can draw on nothing but the reserve.
    if (!this.#sharesVolume) await this.#dataVolume.refill(() => keptFreeBytes)
    for (const volume of this.#volumes)
      await volume.refillForSnapshot(() => this.#wantedBytes(volume))
  }

  async #lookAtFiles(accounts: readonly Account[]): Promise<void> {
    for (const account of accounts) {
      const { replica, file } = account
      // The index in a status also counts the chunks of an incomplete write, which may be staged a second time.
      if (file.pageLog?.isReceiving)
        file.pageLog.noteApplied(replica.readLocal(() => null).appliedIndex)
      if (isStuck(account)) this.#accounts.mark(account)
    }
    const { spareBytes } = this
    const isAnyStuck = accounts.some(isStuck) || (spareBytes === 0 && this.#isControlStuck)
    if (isAnyStuck || spareBytes === 0) this.#enterLowSpaceMode()
    else if (performance.now() < (this.#lowSpaceUntilMs ?? -Infinity)) this.#economize()
    else if (this.#lowSpaceUntilMs !== null) this.#leaveLowSpaceMode()
    if (spareBytes < plentyBytes && this.#refreshedAt !== this.#progress) await this.#refresh()
    this.#small = { bytes: 0, uncheckedBytes: 0 }
    await (isAnyStuck ? this.#makeWayOut() : this.#refillReserves())
  }

  get #isControlStuck(): boolean {
    return this.#replicas().some(({ name, snapshots }) => isInternal(name) && snapshots.isLogFull)
  }

  /** Another program has taken the space of a write, or a majority has admitted one for which this node has no room. */
  async #makeWayOut(): Promise<void> {
    await this.#releaseUnusedSpace()
    // A write that can still be given up must not use up the space that its queued entries need afterwards.
    const needsLogSpace = (account: Account): boolean =>
      hasFullLog(account) && !account.replica.snapshots.isAppending
    const isLogFull = this.#isControlStuck || this.#accounts.running().some(needsLogSpace)
    const lacksPageSpace = this.#accounts.running().some(lacksSpaceForPages)
    for (const volume of this.#volumes) {
      const isNeeded =
        (volume === this.#logVolume && isLogFull) || (volume === this.#dataVolume && lacksPageSpace)
      // Nobody knows exactly what the refused call needs, so each poll frees at least one more step.
      const wantedBytes = Math.max(this.#wantedBytes(volume), volume.freeBytes + reserveStepBytes)
      if (isNeeded) await volume.release(wantedBytes)
    }
  }

  async #refillReserves(): Promise<void> {
    for (const volume of this.#volumes) await volume.refill(() => this.#wantedBytes(volume))
  }

  #enterLowSpaceMode(): void {
    this.#lowSpaceUntilMs = performance.now() + claimMs
    this.#economize()
  }

  #economize(): void {
    invariant(this.#lowSpaceUntilMs !== null, 'P18')
    const accounts = this.#accounts.running()
    const { freeBytes, reserveBytes } = this.#logVolume
    const owedBytes = this.#sharesVolume ? this.#owedBytes() : 0
    // Reads need a leader, and so an entry. That must not wait for a checkpoint that cannot have its space anyway.
    const isHopeless = reserveBytes <= startBytes && owedBytes > freeBytes
    const limits = {
      keptFreeBytes: isHopeless ? 0 : owedBytes,
      logBytesMax: Math.max(keptFreeBytes, freeBytes / 2 / accounts.length),
    }
    for (const { replica } of accounts) replica.snapshots.economize(limits)
  }

  #leaveLowSpaceMode(): void {
    invariant(this.#lowSpaceUntilMs !== null, 'P18')
    this.#lowSpaceUntilMs = null
    for (const { replica } of this.#accounts.running()) replica.snapshots.economize(null)
  }
}

const hasFullLog = ({ replica }: Account): boolean => replica.snapshots.isLogFull

const lacksSpaceForPages = (account: Account): boolean =>
  account.replica.applyError?.code === 'ERR_DISK_FULL' || account.file.lacksSpace

/** A log waits for a descriptor as it does for space. */
const lacksDescriptors = ({ replica }: Account): boolean =>
  replica.diskError?.code === 'ERR_TOO_MANY_FILES'

const isStuck = (account: Account): boolean => hasFullLog(account) || lacksSpaceForPages(account)

/** @returns whether the claim still holds. */
function renew(claim: Claim, replica: Replica): boolean {
  const { appliedIndex, lastIndex } = replica.status()
  if (lastIndex > claim.lastIndex) claim.untilMs = performance.now() + claimMs
  claim.lastIndex = lastIndex
  return appliedIndex <= claim.index && performance.now() < claim.untilMs
}
