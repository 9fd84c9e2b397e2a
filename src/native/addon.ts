import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { ClustorError, messageOf } from '../base/errors.js'
import type { NativeKeys } from './keys.js'
import { missingPackageAdvice, prebuildsFolder, packageRoot } from './package-files.js'
import type { NativePages } from './pages.js'
import type { NativeRowsClass } from './rows.js'
import type { NativeSql } from './sql.js'
import type { NativeMountDrivers } from './mount-drivers.js'
import type { NativeMounts } from './mounts.js'
import type { NativeSqlite } from './sqlite.js'

/** A block that a log is known to have reached (native/wal/options.h). */
export interface NativeAnchor {
  /** Number of the block, from 1 on; 0: none was written. */
  readonly block: number
  /** That block's checksum, which detects a different block with the same number. */
  readonly checksum: number
  /** The oldest index that was kept; 0: not known. */
  readonly firstIndex: number
}

/** Options of `openLog`, checked and complete (native/wal/options.h). */
export interface NativeLogOptions {
  readonly directory: string
  /** Empty: `wal` inside the directory. */
  readonly walDirectory: string
  /** Other paths of these two, for when they stop naming the directories that the log has locked. */
  readonly aliases?: readonly { readonly directory: string; readonly walDirectory: string }[]
  readonly cluster: string
  readonly partition: string
  readonly replica: number
  /** 0: any; a new log gets the time. */
  readonly incarnation?: number
  readonly durability: 'strict' | 'group'
  readonly segmentBytes: number
  /** 0: every segment has its full size. */
  readonly segmentBytesFirst: number
  readonly blockAlignmentBytes: number
  readonly groupBytesMax: number
  readonly groupWritesMax: number
  readonly payloadBytesMax: number
  readonly ledgerBytesMax: number
  readonly ledger: 'ordered' | 'overlapped' | 'inline'
  readonly ledgerConfirmMs: number
  readonly encoding: 'binary' | 'json'
  readonly merkleLeaves: boolean
  readonly ledgerCodec: 'binary' | 'json'
  readonly verifyThreads: number
  readonly sparesMax: number
  readonly headroomBytes: number
  /** Whether the recovery report lists the lengths of entries. */
  readonly recoverEntries: boolean
  readonly unsafeFileSystem: boolean
  readonly committerThreads: number
  readonly progress: NativeProgress | null
  readonly keys: NativeKeys | null
  readonly anchor: NativeAnchor | null
  /** The index of the first entry of a log that is made; one that is there begins where it does. */
  readonly startIndex: number
}

/** How far an opening has come. */
export interface NativeProgress {
  /** bytesDone, bytesTotal; both 0 until the segments were listed. */
  read(): Float64Array
}

/** Entries that were read. Their frames are the first `frameBytes` of `bytes`. */
interface NativeFrameRead extends NativeFrameRange {
  readonly bytes: Uint8Array
  readonly frameBytes: number
}

/** Entries without their bytes; runs are term, kind, count triples. */
export interface NativeFrameRange {
  readonly firstIndex: number
  readonly lastIndex: number
  readonly runs: Float64Array
  readonly byteLengths: Uint32Array
}

/** The newest metadata record of a log (native/wal/format/metadata.h). */
export interface NativeMetadata {
  readonly firstIndex: number
  /** 0: unknown. */
  readonly previousTerm: number
  /** Encoded by src/wal/log-values.ts. */
  readonly values: Uint8Array
}

/** What recovery found (native/wal/log.h, RecoveryReport). */
export interface NativeRecovery {
  readonly hardState: { readonly term: number; readonly vote: number; readonly commitIndex: number }
  readonly metadata: NativeMetadata | null
  readonly entries: NativeFrameRange
  readonly created: boolean
  readonly provenIndex: number
  readonly tornBytesDropped: number
  readonly unprovenBlocks: number
  readonly ledgerRecords: number
  readonly ledgerRecordsBad: number
  readonly segments: number
  readonly segmentsRemoved: number
  readonly bytesScanned: number
  readonly tailSegment: number
  readonly tailOffset: number
  readonly incarnation: number
  readonly scanMs: number
  readonly repairMs: number
}

/** Why a log takes no more writes; null while it does. */
export interface NativeFailures {
  readonly poison: Error | null
  /** Its damage. */
  readonly quarantine: Error | null
}

/** Called for each range of writes: those after the previous call, up to throughSequence. Must not throw. */
export type NativeCompletion = (
  throughSequence: number,
  durableIndex: number,
  error: Error | undefined,
) => void

/** An open log. Nothing here waits for the disk on the calling thread. */
export interface NativeLog {
  /** Frames and submits payloads that stand in their places in `bytes`: `counts[i]` entries form the i-th write.
   *  @returns the sequence number of the last write; 0 when the log was closed. Bytes are copied. */
  append(
    bytes: Uint8Array,
    byteLengths: Uint32Array,
    counts: Uint32Array,
    firstIndex: number,
    term: number,
  ): number
  /** As `append`, but nothing is committed before `commitThrough`, which must follow. */
  appendQuietly: NativeLog['append']
  /** Frames and submits payloads, at least one, as one write, straight from where they are. Bytes are copied.
   *  @returns its sequence number; 0 when the log was closed. */
  appendPayloads(payloads: readonly Uint8Array[], firstIndex: number, term: number): number
  /** As `appendPayloads`, but nothing is committed before `commitThrough`, which must follow. */
  appendPayloadsQuietly: NativeLog['appendPayloads']
  /** Blocks until the write of this sequence number has completed, committing on the calling thread, and calls
   *  NativeCompletion for everything that has completed before it returns. Not after `close`. */
  commitThrough(sequence: number): void
  /** Submits one write of ready frames; see native/wal/log.h, Write. Bytes are copied.
   *  @param hardState term, vote, commitIndex
   *  @param truncateFrom 0 for none
   *  @returns its sequence number; 0 when the log was closed. */
  submit(
    hardState: Float64Array | null,
    truncateFrom: number,
    bytes: Uint8Array | null,
    byteLengths: Uint32Array | null,
    firstIndex: number,
    lastTerm: number,
    metadata?: NativeMetadata,
  ): number
  /** Submits a write that drops all entries and continues at `startIndex`.
   *  @returns its sequence number; 0 when the log was closed. */
  submitReset(startIndex: number, metadata?: NativeMetadata): number
  /** A copy of the frames of a submitted write; null once it has completed. */
  queuedFrames(sequence: number): Uint8Array | null
  /** @param allocate is called at most once, before this returns, for the memory that a thread then fills. */
  read(
    firstIndex: number,
    lastIndex: number,
    bytesMax: number,
    allocate?: (byteCount: number) => Buffer,
  ): Promise<NativeFrameRead>
  /** The frame of one entry. Null if that would wait for the disk, take long or fail; `read` gives the entry or the error then. */
  readIfCached(index: number): Buffer | null
  truncatePrefix(before: number): Promise<void>
  /** Null ends encryption and sealing of new segments. */
  setKeys(keys: NativeKeys | null): Promise<void>
  /** Whether every write from now on gets a sync of its own. */
  setStrict(isStrict: boolean): void
  /** A scrub from the beginning: each call verifies the next piece; one call at a time. */
  newScrub(): (bytesMax: number) => Promise<{ readonly bytes: number; readonly passDone: boolean }>
  prove(index: number, count?: number): Promise<NativeProof>
  /** The root of a segment's Merkle tree, 32 bytes. */
  merkleRoot(segment: number, count?: number): Promise<Uint8Array>
  /** Writes the counters of the log into `numbers`; `readStats` (log-stats.ts) knows their order. */
  stats(numbers: Float64Array): void
  /** Writes how long syncs of segments took into `numbers`; `readSyncTimes` (log-stats.ts) knows their order. */
  syncTimes(numbers: Float64Array): void
  /** See Log::Economize (native/wal/log.h). */
  economize(keptFreeBytes: number | null): void
  /** See Log::TrimOnClose. */
  trimOnClose(): void
  /** See Log::EndSegment. */
  endSegment(): void
  /** See Log::ReleaseUnused. */
  releaseUnused(keptBytes: number): Promise<void>
  failures(): NativeFailures
  /** Commits what was submitted, delivers every completion, then resolves. Once only. */
  close(): Promise<void>
}

/** That an entry is part of a segment (native/wal/read/prove.h). */
export interface NativeProof {
  readonly segment: number
  readonly index: number
  readonly firstIndex: number
  readonly count: number
  readonly frame: Uint8Array
  /** Hashes of 32 bytes, back to back. */
  readonly path: Uint8Array
  readonly root: Uint8Array
}

/** What `verifyDirectory` found (native/wal/offline/inspect.h). */
export interface NativeVerifyReport {
  readonly verdict: Error | null
  readonly recovery: NativeRecovery
  readonly identity: {
    readonly cluster: string
    readonly partition: string
    readonly replica: number
    readonly incarnation: number
  }
  readonly locked: boolean
  readonly blockPayloadBytes: number
  readonly paddingBytes: number
}

/** One thing in the files of a log (native/wal/offline/inspect.h, DumpItem). */
export interface NativeDumpItem {
  /** What the item describes; numeric fields that do not apply to the type are 0. */
  readonly type:
    'segment' | 'block' | 'entry' | 'hard-state' | 'truncate' | 'metadata' | 'ledger' | 'invalid'
  /** The sequence number of the item's segment; for `ledger`, the record's `segment_seq`. */
  readonly segment: number
  /** The byte offset in the segment file, or for `ledger` in the ledger file. */
  readonly offset: number
  /** The stored size of the item, including a block's padding. */
  readonly bytes: number
  /** The number of the block that it is in or refers to; for `segment`, its first block. */
  readonly block: number
  /** For `segment`, its base index; for `block`, its first entry; for `entry`, its index; for `metadata`, the log's first index. */
  readonly firstIndex: number
  /** For `block`: the last index of the log after that block. */
  readonly lastIndex: number
  /** For `block`: the number of entries in it. */
  readonly entryCount: number
  /** The Raft term of an `entry` or `hard-state`; for `metadata`, the previous term; for `ledger`, it depends on `kind`. */
  readonly term: number
  /** For `entry`, its index; for `hard-state`, the commit index; for `truncate`, the first index
   *  removed; for `ledger`, it depends on `kind`. */
  readonly index: number
  /** For `hard-state`: the replica voted for in `term`; 0 for none. */
  readonly vote: number
  /** For `entry`, the entry kind; for `ledger`, the record type (docs/reference/wal-ledger.md). */
  readonly kind: number
  /** When a `segment` was created or a `ledger` record written, in ms since 1970. */
  readonly timestampMs: number
  /** For `entry`: the size of its payload, without the frame; for `metadata`, that of the values. */
  readonly payloadBytes: number
  /** For `invalid`, the reason; for `segment`, its encoding, cipher and owner; otherwise empty. */
  readonly detail: string
}

/** What `rewriteDirectory` did (native/wal/offline/rewrite.h). */
export interface NativeRewriteReport {
  /** The oldest entry in the rewritten log. */
  readonly firstIndex: number
  /** The newest entry in the rewritten log. */
  readonly lastIndex: number
  /** The number of blocks copied into the new segments. */
  readonly blocks: number
  /** The number of segment files in the old log. */
  readonly segmentsBefore: number
  /** The number of segment files in the rewritten log. */
  readonly segmentsAfter: number
  /** The oldest of the new segments. */
  readonly firstSegment: number
  /** The size of the copied blocks, including padding. */
  readonly bytesWritten: number
  /** The newest block: it replaces an anchor that is kept elsewhere. */
  readonly anchor: NativeAnchor
}

/** What `salvageDirectory` found and saved (native/wal/offline/salvage.h). */
export interface NativeSalvageReport {
  /** The cluster name in the new log's identity, copied from the damaged log. */
  readonly cluster: string
  /** The partition name in the new log's identity, copied from the damaged log. */
  readonly partition: string
  /** The replica id in the new log's identity, copied from the damaged log. */
  readonly replica: number
  /** The oldest entry in the new log. */
  readonly firstIndex: number
  /** The newest entry that was saved; below `firstIndex` if none was. */
  readonly lastIndex: number
  /** The number of valid blocks copied into the new log. */
  readonly blocks: number
  /** Where the log broke off; null when it was whole. */
  readonly loss: {
    readonly segment: number
    readonly offset: number
    /** Entries that the ledger proves and the log does not reach; 0 when it does not say. */
    readonly firstIndex: number
    readonly lastIndex: number
    readonly why: string
  } | null
  /** Entries that verify behind the break: they are not in the new log. */
  readonly strays: readonly {
    readonly segment: number
    readonly firstIndex: number
    readonly lastIndex: number
  }[]
  /** The total number of entries in `strays`. */
  readonly strayEntries: number
}

/** Which loop `runRawBench` runs (native/os/raw_bench.h). */
export type RawBenchMethod =
  'single-preallocated' | 'single-extending' | 'single-direct' | 'two-ordered' | 'two-parallel'

/** How `runRawBench` runs it. */
export interface RawBenchOptions {
  readonly directory: string
  readonly method: RawBenchMethod
  /** Bytes of each write. */
  readonly writeBytes: number
  /** Bytes of the write to the second file. */
  readonly secondWriteBytes?: number
  /** Distance of writes in the first file; writeBytes when absent. */
  readonly strideBytes?: number
  readonly operations: number
}

/** By the name of a file call. Each takes one path, unless it says otherwise. */
export interface FileCallResults {
  /** Creates or replaces a file with the bytes, and syncs them. */
  readonly write: unknown
  readonly read: Buffer
  /** Names, in no order. Links and special files are left out. */
  readonly list: { readonly files: readonly string[]; readonly directories: readonly string[] }
  /** The bytes of any number of files; -1 for one that cannot be measured. */
  readonly measure: ArrayLike<number>
  /** Also those above it that are missing, each durable in its parent. */
  readonly makeDirectories: unknown
  /** From the first path to the second. */
  readonly rename: unknown
  readonly syncDirectory: unknown
  readonly remove: unknown
  /** Fails unless it is empty. */
  readonly removeDirectory: unknown
}

/** The functions of the addon (native/binding/addon.cc). All throw and reject with plain errors that carry a code;
 *  `toClustorError` makes ours of them. */
export interface NativeAddon {
  readonly interfaceVersion: number
  openLog(
    options: NativeLogOptions,
    complete: NativeCompletion,
  ): Promise<{ readonly log: NativeLog; readonly recovery: NativeRecovery }>
  /** An object to pass to `openLog` in its options and to look at meanwhile. */
  openProgress(): NativeProgress
  /** Makes frames in place: the payloads stand in `bytes` already, with room around each. */
  sealFrames(
    bytes: Uint8Array,
    byteLengths: Uint32Array,
    term: number,
    firstIndex: number,
    kind: number,
  ): void
  /** Throws unless every checksum holds, the indexes are contiguous and the terms never fall. */
  parseFrames(bytes: Uint8Array): void
  readonly RowTable: NativeRowsClass
  readonly sql: NativeSql
  readonly pages: NativePages
  readonly sqlite: NativeSqlite
  readonly mounts: NativeMounts
  readonly mountDrivers: NativeMountDrivers
  verifyDirectory(
    directory: string,
    walDirectory: string,
    keys: NativeKeys | null,
  ): Promise<NativeVerifyReport>
  /** As `prove` of an open log, without opening it. */
  proveDirectory(
    directory: string,
    walDirectory: string,
    keys: NativeKeys | null,
    index: number,
    count?: number,
  ): Promise<NativeProof>
  /** Resolves to a function that gives the next items, an empty list at the end; one call at a time. */
  dumpDirectory(
    directory: string,
    walDirectory: string,
    keys: NativeKeys | null,
    fromIndex: number,
  ): Promise<(countMax: number) => Promise<NativeDumpItem[]>>
  rewriteDirectory(options: NativeLogOptions): Promise<NativeRewriteReport>
  /** @param to must hold no log. */
  salvageDirectory(
    from: string,
    to: string,
    keys: NativeKeys | null,
    fromWalDirectory: string,
  ): Promise<NativeSalvageReport>
  /** Runs one file call on a thread of its own (native/binding/file_calls.h). It keeps the process alive until `release`. */
  callFiles<Name extends keyof FileCallResults>(
    name: Name,
    paths: readonly string[],
    bytes?: Uint8Array,
  ): { readonly result: Promise<FileCallResults[Name]>; readonly release: () => void }
  /** Latency of each operation in nanoseconds, in order. */
  runRawBench(options: RawBenchOptions): Promise<Float64Array>
  /** Returns the whole process's freed memory to the system. */
  trimMemory(): void
}

/** Must equal kInterfaceVersion of native/binding/addon.cc. */
const interfaceVersion = 21

let loaded: NativeAddon | null = null

/** Loads the addon, once per process and thread: a local build, else the prebuilt binary of this platform, else the package
 *  that brings one.
 *  @throws ERR_NATIVE_UNAVAILABLE, naming the remedy. */
export function loadAddon(): NativeAddon {
  loaded ??= checkedAddon()
  return loaded
}

function checkedAddon(): NativeAddon {
  const addon = findAddon()
  if (addon.interfaceVersion === interfaceVersion) {
    let file: string | undefined
    addon.sqlite.extensionFile = () => (file ??= fileOf(addon))
    return addon
  }
  throw unavailable(
    `its interface is ${addon.interfaceVersion}, ${interfaceVersion} is needed; compile it again with \`npm run build:native\`, or for a bundle install the version of clustor that was bundled`,
  )
}

function fileOf(addon: NativeAddon): string {
  const modules = Object.entries(createRequire(join(packageRoot ?? '', 'package.json')).cache)
  const [file] =
    modules.find(([name, each]) => name.endsWith('.node') && each?.exports === addon) ?? []
  if (file !== undefined) return file
  throw unavailable('this runtime does not say which file it was loaded from')
}

function findAddon(): NativeAddon {
  if (packageRoot === null) throw unavailable(missingPackageAdvice)
  const require = createRequire(join(packageRoot, 'package.json'))
  // The names are written out, so that file-tracing tools copy the package that is installed.
  const platformPackages: Readonly<Record<string, () => unknown>> = {
    'clustor-linux-x64-gnu': (): unknown => require('clustor-linux-x64-gnu'),
    'clustor-linux-arm64-gnu': (): unknown => require('clustor-linux-arm64-gnu'),
    'clustor-linux-x64-musl': (): unknown => require('clustor-linux-x64-musl'),
    'clustor-linux-arm64-musl': (): unknown => require('clustor-linux-arm64-musl'),
    'clustor-darwin-x64': (): unknown => require('clustor-darwin-x64'),
    'clustor-darwin-arm64': (): unknown => require('clustor-darwin-arm64'),
    'clustor-win32-x64-msvc': (): unknown => require('clustor-win32-x64-msvc'),
  }
  try {
    const find = require('node-gyp-build') as (root: string) => NativeAddon
    return find(packageRoot)
  } catch (cause) {
    try {
      const name = platformPackage()
      return (platformPackages[name]?.() ?? require(name)) as NativeAddon
    } catch (error) {
      const isAbsent = (error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND'
      const reason = isAbsent ? cause : error
      throw unavailable(`${messageOf(reason).trim()}; ${binaryAdvice()}`, reason)
    }
  }
}

function binaryAdvice(): string {
  const incomplete =
    'node_modules/clustor/prebuilds is missing: if a tool selected the files to deploy, make it include that directory; otherwise '
  return (
    `${existsSync(prebuildsFolder()) ? '' : incomplete}install ${platformPackage()} (npm skips it with --omit=optional, and on other platforms), ` +
    'or compile the addon: `npm explore clustor -- npm run build:native`, in a checkout `npm run build:native`'
  )
}

/** The package that brings the addon for this platform, where a release has one (scripts/release/release-stage.mjs). */
function platformPackage(): string {
  const name = `clustor-${process.platform}-${process.arch}`
  if (process.platform === 'win32') return `${name}-msvc`
  return process.platform === 'linux' ? `${name}-${hasGlibc() ? 'gnu' : 'musl'}` : name
}

/** Takes milliseconds, and is asked only where no binary of our own fits. */
function hasGlibc(): boolean {
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
  return header.glibcVersionRuntime !== undefined
}

function unavailable(reason: string, cause?: unknown): ClustorError {
  const platform = `${process.platform}-${process.arch}`
  return new ClustorError(
    'ERR_NATIVE_UNAVAILABLE',
    `the native addon of clustor cannot be used on ${platform} with Node ${process.versions.node}: ${reason}`,
    { cause, fields: { platform } },
  )
}
