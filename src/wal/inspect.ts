import type { ClustorError } from '../base/errors.js'
import { loadAddon, type NativeDumpItem, type NativeVerifyReport } from '../native/addon.js'
import { toClustorError } from '../native/native-error.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { logDirectories } from './log-directories.js'
import { withKeys, type KeyRing } from './key-ring.js'
import { checkedLeafCount, type ProofOptions } from './log-arguments.js'
import type { RecoveryReport } from './log-report.js'
import { toEntryProof, type EntryProof } from './proof.js'
import { toRecoveredLog, toReport } from './recovered.js'
import type { RecoveredLog } from './replica-log.js'

/** What is in the files of a log, as far as it can be told without opening it. */
export interface VerifyReport {
  /** Null when the log would open; else the error that opening it would throw. */
  readonly verdict: ClustorError | null
  /** The log's owner, as recorded in `identity.json`. */
  readonly identity: {
    readonly cluster: string
    readonly partition: string
    readonly replica: number
    readonly incarnation: number
  }
  /** Whether a process has the log open; a tail that grows meanwhile is no finding. */
  readonly locked: boolean
  /** What opening the log would find; nothing has been repaired. */
  readonly recovery: RecoveryReport
}

/** How the bytes of a log are used. */
export interface DirectoryStats {
  /** What `verifyDirectory` would report, from the same scan. */
  readonly verify: VerifyReport
  /** The number of segment files that belong to the log. */
  readonly segmentCount: number
  /** The number of entries, counted as far as they verify. */
  readonly entryCount: number
  /** Frames in blocks: entries, and the hard state that every segment repeats. */
  readonly frameBytes: number
  /** Zeros that align blocks. */
  readonly paddingBytes: number
  /** The number of valid records in the durability ledger. */
  readonly ledgerRecords: number
  /** Ledger records that fail verification: torn by a crash, or corrupt. */
  readonly ledgerRecordsBad: number
  /** The sequence number of the newest segment. */
  readonly tailSegment: number
  /** The byte offset in that segment at which the valid blocks end. */
  readonly tailOffset: number
}

/** One thing in the files: segments in order with their blocks and records, then the ledger. */
export type DumpItem = NativeDumpItem

/** How to look into a directory. */
export interface InspectOptions {
  /** Where segments and ledger live; by default where `current.json` says, else `wal` inside the directory. */
  readonly walDirectory?: string | undefined
  /** For encrypted segments; without them the verdict on such a log is ERR_KEY_UNKNOWN_EPOCH. */
  readonly keys?: KeyRing | undefined
}

export interface DumpOptions extends InspectOptions {
  /** Leaves out blocks whose entries all have a lower index, with everything in them. Where a segment has its index file,
   *  they are not read either. Default 0: nothing is left out. */
  readonly from?: number | undefined
}

/** How many items one native call brings. */
const dumpItemsPerCall = 512

const inspectKeys = keysOf<InspectOptions>({ walDirectory: 0, keys: 0 })

/** Reads a log directory and judges it. Changes nothing, takes no lock.
 *  @throws ERR_IO and its kin when files cannot be read; what is wrong *in* them is in the verdict. */
export async function verifyDirectory(
  directory: string,
  options: InspectOptions = {},
): Promise<VerifyReport> {
  warnUnknown('verifyDirectory', options, inspectKeys)
  return toVerifyReport(await nativeReport(directory, options))
}

/** The log of a replica as opening it would find it. Changes nothing, takes no lock.
 *  @throws what `verifyDirectory` has as its verdict; ERR_IO and its kin. */
export async function inspectReplicaLog(
  directory: string,
  options: InspectOptions = {},
): Promise<Pick<VerifyReport, 'identity' | 'locked'> & { readonly recovered: RecoveredLog }> {
  const { verdict, identity, locked, recovery } = await nativeReport(directory, options)
  if (verdict !== null) throw toClustorError(verdict)
  return { identity, locked, recovered: toRecoveredLog(recovery) }
}

/** Counts what a log directory holds. As `verifyDirectory` otherwise. */
export async function statsDirectory(
  directory: string,
  options: InspectOptions = {},
): Promise<DirectoryStats> {
  warnUnknown('statsDirectory', options, inspectKeys)
  const report = await nativeReport(directory, options)
  const { recovery } = report
  return {
    verify: toVerifyReport(report),
    segmentCount: recovery.segments,
    entryCount: recovery.entries.byteLengths.length,
    frameBytes: report.blockPayloadBytes,
    paddingBytes: report.paddingBytes,
    ledgerRecords: recovery.ledgerRecords,
    ledgerRecordsBad: recovery.ledgerRecordsBad,
    tailSegment: recovery.tailSegment,
    tailOffset: recovery.tailOffset,
  }
}

const dumpKeys = keysOf<DumpOptions>({ walDirectory: 0, keys: 0, from: 0 })

/** Walks through everything in the files of a log, one block in memory at a time. A file that does not verify yields an
 *  item of type `invalid`, and the walk goes on with the next file. Changes nothing, takes no lock. */
export async function* dumpDirectory(
  directory: string,
  options: DumpOptions = {},
): AsyncGenerator<DumpItem, void, undefined> {
  warnUnknown('dumpDirectory', options, dumpKeys)
  const { walDirectory, keys: ring, from = 0 } = options
  try {
    const paths = logDirectories(directory, walDirectory)
    const next = await withKeys(ring, (keys) => loadAddon().dumpDirectory(...paths, keys, from))
    for (;;) {
      const items = await next(dumpItemsPerCall)
      if (items.length === 0) return
      yield* items
    }
  } catch (error) {
    throw toClustorError(error)
  }
}

/** Proves that an entry is part of its segment, as `DurableLog.prove`. Changes nothing, takes no lock.
 *  @throws ERR_INDEX_COMPACTED, ERR_INDEX_OUT_OF_RANGE; what `verifyDirectory` has as its verdict; ERR_IO and its kin. */
export async function proveEntry(
  directory: string,
  index: number,
  options: InspectOptions & ProofOptions = {},
): Promise<EntryProof> {
  warnUnknown('proveEntry', options, [...inspectKeys, 'count'])
  const count = checkedLeafCount('proveEntry', { count: options.count })
  const { walDirectory, keys: ring } = options
  try {
    const paths = logDirectories(directory, walDirectory)
    const proof = await withKeys(ring, (keys) =>
      loadAddon().proveDirectory(...paths, keys, index, count),
    )
    return toEntryProof(proof)
  } catch (error) {
    throw toClustorError(error)
  }
}

async function nativeReport(
  directory: string,
  { walDirectory, keys: ring }: InspectOptions,
): Promise<NativeVerifyReport> {
  try {
    const paths = logDirectories(directory, walDirectory)
    return await withKeys(ring, (keys) => loadAddon().verifyDirectory(...paths, keys))
  } catch (error) {
    throw toClustorError(error)
  }
}

function toVerifyReport(report: NativeVerifyReport): VerifyReport {
  return {
    verdict: report.verdict === null ? null : toClustorError(report.verdict),
    identity: report.identity,
    locked: report.locked,
    recovery: toReport(report.recovery),
  }
}
