/** Accounts for the disk space of a node's databases (docs/explanation/databases.md, "Disk space").
 *
 *  A write takes space twice: its changes in the log, and its pages. The pages are first in a temporary file, whose space their
 *  checkpoint turns into the journal or into the file's growth (native/pages/checkpoint.h). */
import { statSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { asIndex } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { NodeConfig } from '../../config/node-config.js'
import { formatBytes } from '../../config/units.js'
import type { Database } from '../../database/runtime/database.js'
import { loadAddon } from '../../native/addon.js'
import type { WriteSize } from '../../native/pages.js'
import { partBytesMax } from '../../replica/proposals/executed-entries.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** Bytes on the volume of the database files, and on that of the logs. They may be the same volume. */
interface Need {
  readonly dataBytes: number
  readonly logBytes: number
}

/** Space for the write that follows an index. It ends when that is applied, or when the log stands still. */
interface Claim extends Need {
  readonly index: number
  lastIndex: number
  untilMs: number
}

/** What a voter says about the space for a write. */
export type ClaimResult =
  | { readonly kind: 'room' }
  | { readonly kind: 'short'; readonly missingBytes: number }
  /** Its replica is not running, or it is still freeing space. */
  | { readonly kind: 'unknown' }

interface Account {
  readonly replica: Replica
  readonly database: Database
  claim: Claim | null
}

const mebibyte = 1024 * 1024
const lookMs = 250
const claimMs = 10_000
/** The longest wait for earlier writes, and for space to be freed. */
const catchUpMs = 2_000
const reclaimMs = 6_000
/** A log leaves this much for a round of a checkpoint, and for a snapshot's manifest. A write leaves as much again to the log. */
const keptFreeBytes = 256 * 1024
/** A log beside the database files must leave room for their checkpoint. `logOverhead` covers frames, the unused ends of segments, and
 *  the node's reserve file. The last short segment may take `segmentShare` of the space for pages (native/wal/store/spare.cc). */
const sharedVolume = { logOverhead: 1.2, segmentShare: 1 / 16 }
/** A log on its own volume needs room only for its segments. This is a lower bound, so that no write is refused that would fit:
 *  with their frames, one chunk less fits into a segment than without. */
const ownVolume = (segmentBytes: number, chunkBytes: number): typeof sharedVolume => ({
  logOverhead: 1 / (1 - Math.min(1 / 4, chunkBytes / segmentBytes)),
  segmentShare: 0,
})
/** The journal frames each page, and the file system needs blocks of its own. */
const pageOverhead = 1.02

/** Rounds up, so that freeing the printed amount is enough. */
export const describeBytes = (bytes: number): string =>
  formatBytes(Math.ceil(bytes / mebibyte) * mebibyte)

export class DiskBudget {
  readonly #config: NodeConfig
  readonly #accounts: WatchedReplicas<Account>
  /** Null while logs keep their spares and their usual length. */
  #economizesUntilMs: number | null = null

  constructor({ config, tasks }: { readonly config: NodeConfig; readonly tasks: TaskGroup }) {
    this.#config = config
    this.#accounts = new WatchedReplicas(() =>
      tasks.every('account for the disk space of its databases', lookMs, () => this.#look()),
    )
  }

  get nodeId(): string {
    return this.#config.nodeId
  }

  /** On the volume of the database files. */
  get freeBytes(): number {
    return freeBytesIn(this.#config.dataDir)
  }

  /** What writes can take without any accounting. */
  get spareBytes(): number {
    const { dataBytes, logBytes } = this.#claimed()
    const freeBytes = Math.min(this.freeBytes, this.#logFreeBytes)
    const spareBytes = Math.floor(freeBytes - dataBytes - logBytes - this.#preallocatedBytesMax)
    return checkedBytes('spare', Math.max(0, spareBytes))
  }

  add(replica: Replica, database: Database): void {
    this.#accounts.add({ replica, database, claim: null })
  }

  /** Claims space for the write after an index, instead of the partition's earlier claim. It frees space if that can be enough. */
  async claim(partition: string, index: number, size: WriteSize): Promise<ClaimResult> {
    const account = this.#accounts.get(partition)
    if (account === undefined) return { kind: 'unknown' }
    account.claim = null
    if (size.pageBytes === 0) return { kind: 'room' }
    const { replica } = account
    await replica.readAt(asIndex(index), () => null, { timeoutMs: catchUpMs }).catch(() => null)
    if (replica.isStopped) return { kind: 'unknown' }
    const need = this.#needOf(replica, size)
    const heldBytes = Math.max(0, size.pageBytes - size.unstoredBytes)
    const hopelessBytes = this.#missingBytes(need)
    if (hopelessBytes > Math.max(0, this.#reclaimableBytesMax() - heldBytes))
      return { kind: 'short', missingBytes: hopelessBytes }
    if (this.spareBytes < need.dataBytes + need.logBytes) this.#beginEconomy()
    const isSettled = await Promise.race([
      this.#reclaim(need, heldBytes).then(() => true),
      pause(reclaimMs, false, { ref: false }),
    ])
    const missingBytes = isSettled ? this.#missingBytes(need) : null
    if (missingBytes !== null && missingBytes > 0) return { kind: 'short', missingBytes }
    // The write may go ahead without evidence, so its space is claimed in that case too.
    account.claim = { ...need, index, lastIndex: index, untilMs: performance.now() + claimMs }
    return { kind: isSettled ? 'room' : 'unknown' }
  }

  peerHandlers(): PeerHandlers {
    return {
      'spare-space': () => Promise.resolve({ spareBytes: this.spareBytes }),
      'claim-space': async (request) => {
        const partition = readText(request, 'partition')
        const pageBytes = readInteger(request, 'pageBytes')
        const logBytes = readInteger(request, 'logBytes')
        const size = { pageBytes, logBytes, unstoredBytes: pageBytes }
        const result = await this.claim(partition, readInteger(request, 'index'), size)
        // The protocol does not tell `room` from `unknown`.
        return { missingBytes: result.kind === 'short' ? result.missingBytes : 0 }
      },
    }
  }

  problems(): MachineProblemFacts[] {
    return this.#paged()
      .filter(isStuck)
      .map((account) => ({
        partition: account.replica.name,
        kind: 'lacks-space',
        error: describeBytes(this.#bytesToContinue(account)),
      }))
  }

  get #logFreeBytes(): number {
    return freeBytesIn(this.#config.walDir ?? this.#config.dataDir)
  }

  get #sharesVolume(): boolean {
    const { dataDir, walDir } = this.#config
    return walDir === null || deviceOf(walDir) === deviceOf(dataDir)
  }

  /** What one log may take ahead of its entries: a new tail, and its spares. */
  get #preallocatedBytesMax(): number {
    const { segmentBytes, sparesMax } = this.#config.options
    return segmentBytes * (1 + Math.max(1, sparesMax))
  }

  /** The running databases whose logs carry pages. */
  #paged(): Account[] {
    return this.#accounts.running().filter(({ database }) => database.logsPages)
  }

  #sum(bytesOf: (account: Account) => number): number {
    return this.#paged().reduce(
      (sum, account) => sum + checkedBytes(account.replica.name, bytesOf(account)),
      0,
    )
  }

  #claimed(): Need {
    return {
      dataBytes: this.#sum(({ claim }) => claim?.dataBytes ?? 0),
      logBytes: this.#sum(({ claim }) => claim?.logBytes ?? 0),
    }
  }

  /** What the checkpoints of committed pages are going to take. */
  #owedBytes(): number {
    return keptFreeBytes + this.#sum((account) => fileOf(account).unstoredBytes)
  }

  #needOf(replica: Replica, { pageBytes, logBytes, unstoredBytes }: WriteSize): Need {
    const { encoding, appendBytesMax, blockAlignmentBytes, segmentBytes } = this.#config.options
    // Small changes to many pages make short chunks.
    const chunkBytes = 8 * logBytes < pageBytes ? 0 : Math.min(partBytesMax, appendBytesMax)
    const { logOverhead, segmentShare } = this.#sharesVolume
      ? sharedVolume
      : ownVolume(segmentBytes, chunkBytes)
    const base64 = encoding === 'json' ? 4 / 3 : 1
    const storedBytes = logBytes * (logOverhead * base64 + blockAlignmentBytes / appendBytesMax)
    const overflowBytes = checkedBytes('log', storedBytes) - replica.snapshots.tailFreeBytes
    return {
      dataBytes: checkedBytes('data', unstoredBytes + (pageOverhead - 1) * pageBytes),
      logBytes: overflowBytes > 0 ? overflowBytes + segmentShare * unstoredBytes : 0,
    }
  }

  #missingBytes(need: Need): number {
    const claimed = this.#claimed()
    const dataBytes = need.dataBytes + claimed.dataBytes + this.#owedBytes() - this.freeBytes
    const logBytes = need.logBytes + claimed.logBytes
    if (this.#sharesVolume) return Math.ceil(Math.max(0, dataBytes + logBytes + keptFreeBytes))
    return Math.ceil(Math.max(0, dataBytes) + Math.max(0, logBytes - this.#logFreeBytes))
  }

  /** An estimate for the entries that a replica knows to be committed, and for the rest of a write that it has begun to apply. */
  #bytesToContinue(account: Account): number {
    const { replica } = account
    const { commitIndex, appliedIndex, durableIndex } = replica.status()
    const log = fileOf(account).pageLog
    const storedIndex = log?.isReceiving ? durableIndex : Math.min(appliedIndex, durableIndex)
    const waitingCount = Math.max(1, commitIndex - storedIndex)
    const { inflightBytesMax } = this.#config.options
    const waitingBytes = Math.min(waitingCount * partBytesMax, inflightBytesMax)
    const pageBytes = waitingBytes + (log?.unstagedBytesMax ?? 0)
    const size = { pageBytes, logBytes: pageBytes, unstoredBytes: pageBytes }
    return Math.max(1, this.#missingBytes(this.#needOf(replica, size)))
  }

  #reclaimableBytesMax(): number {
    const { dataBytes, logBytes } = this.#claimed()
    const takenBy = (account: Account): number =>
      account.replica.status().log.diskBytes +
      this.#preallocatedBytesMax +
      fileOf(account).temporaryBytes
    return dataBytes + logBytes + this.#owedBytes() + this.#sum(takenBy)
  }

  /** Frees space until there is enough, beginning with what costs least. @param heldBytes of the write's own temporary pages. */
  async #reclaim(need: Need, heldBytes: number): Promise<void> {
    const isShort = (): boolean => this.#missingBytes(need) > 0
    // Space that another write has claimed and already taken counts twice.
    const endMs = performance.now() + catchUpMs
    while (isShort() && this.#claimed().dataBytes > 0 && performance.now() < endMs)
      await pause(lookMs, null, { ref: false })
    for (const { replica } of this.#paged()) {
      if (!isShort()) return
      if (!replica.isStopped) await replica.digests.yieldTo(() => replica.snapshots.reclaim())
    }
    if (!isShort()) return
    // A spare may have been in the making, and a file system may count a removed file for a moment.
    await pause(2 * lookMs, null, { ref: false })
    const preservedBytes = this.#sum((account) => fileOf(account).temporaryBytes) - heldBytes
    if (!isShort() || this.#missingBytes(need) > preservedBytes) return
    for (const account of this.#paged()) fileOf(account).endReads()
  }

  #look(): void {
    const accounts = this.#paged()
    for (const account of accounts) {
      const { replica, claim } = account
      const file = fileOf(account)
      // The index in a status also counts the chunks of an incomplete write, which may be staged a second time.
      if (file.pageLog?.isReceiving)
        file.pageLog.noteApplied(replica.readLocal(() => null).appliedIndex)
      if (claim !== null && !renew(claim, replica)) account.claim = null
      if (file.lacksSpace) replica.snapshots.spendReserve()
    }
    if (accounts.some(isStuck)) this.#beginEconomy()
    else if (this.#economizesUntilMs === null) return
    else if (performance.now() < this.#economizesUntilMs || this.spareBytes === 0) this.#economize()
    else this.#endEconomy()
  }

  #beginEconomy(): void {
    this.#economizesUntilMs = performance.now() + claimMs
    this.#economize()
  }

  #economize(): void {
    invariant(this.#economizesUntilMs !== null, 'P18')
    const accounts = this.#paged()
    const economy = {
      keptFreeBytes: this.#sharesVolume ? this.#owedBytes() : 0,
      logBytesMax: Math.max(keptFreeBytes, this.#logFreeBytes / 2 / accounts.length),
    }
    for (const { replica } of accounts) replica.snapshots.economize(economy)
  }

  #endEconomy(): void {
    invariant(this.#economizesUntilMs !== null, 'P18')
    this.#economizesUntilMs = null
    for (const { replica } of this.#accounts.running()) replica.snapshots.economize(null)
  }
}

/** Every comparison with NaN is false, and a negative amount would hide another, so either would admit a write that cannot fit. */
function checkedBytes(subject: string, bytes: number): number {
  invariant(Number.isFinite(bytes) && bytes >= 0, 'P18', { subject, bytes: String(bytes) })
  return bytes
}

const fileOf = ({ database }: Account): Database['file'] => database.file

const isStuck = (account: Account): boolean =>
  account.replica.applyError?.code === 'ERR_DISK_FULL' ||
  account.replica.snapshots.isLogFull ||
  fileOf(account).lacksSpace

/** @returns whether the claim still holds. */
function renew(claim: Claim, replica: Replica): boolean {
  const { appliedIndex, lastIndex } = replica.status()
  if (lastIndex > claim.lastIndex) claim.untilMs = performance.now() + claimMs
  claim.lastIndex = lastIndex
  return appliedIndex <= claim.index && performance.now() < claim.untilMs
}

/** A volume that cannot be measured refuses no write. Its log reports why it fails. */
function freeBytesIn(directory: string): number {
  try {
    return Math.min(loadAddon().pages.freeBytes(directory), Number.MAX_SAFE_INTEGER)
  } catch {
    return Number.MAX_SAFE_INTEGER
  }
}

function deviceOf(directory: string): number | null {
  try {
    return statSync(directory).dev
  } catch {
    return null
  }
}
