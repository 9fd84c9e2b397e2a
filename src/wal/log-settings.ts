import { ClustorError } from '../base/errors.js'
import { invalidArgument, isPosition } from '../base/values.js'
import { aliasLayer } from '../config/config-layers.js'
import type { OptionsOf, RetiredOptions } from '../config/options.js'
import { resolveGroup, retiredWarnings } from '../config/resolve.js'
import type { NativeAnchor, NativeLogOptions } from '../native/addon.js'
import { toClustorError } from '../native/native-error.js'
import { directoryAliases, logDirectories, type LogDirectories } from './log-directories.js'
import { KeyRing, withKeys } from './key-ring.js'
import type { OpenProgress } from './open-progress.js'
import type { Stall } from './stall-watch.js'

/** Whose log a directory holds; written into identity.json and compared at every open. */
export interface LogIdentity {
  /** A non-empty cluster name; `local` in the default identity. */
  readonly cluster: string
  /** A non-empty partition name; `log` in the default identity. */
  readonly partition: string
  /** Numeric replica id, at least 1. */
  readonly replica: number
}

/** Options of the log alone; defaults and bounds are in docs/reference/configuration.md, group `log`. */
export type LogOptions = {
  readonly [Name in keyof OptionsOf<'log'>]?: OptionsOf<'log'>[Name] | undefined
} & RetiredOptions<'log'>

/** Where a log lives and how it behaves. */
export interface OpenLogOptions extends LogOptions {
  /** Made when missing; one process at a time. A relative path is resolved when the log is opened. */
  readonly directory: string
  /** Where segments and ledger live; by default where `current.json` says, else `wal` inside the directory. */
  readonly walDirectory?: string | undefined
  /** The index of the first entry, when the log is made: behind a snapshot. Default 1. An existing log needs `reset`. */
  readonly startIndex?: number | undefined
  /** Tells this log from earlier ones of its replica. A new log gets it, and an existing one must have it. Default: the time of creation. */
  readonly incarnation?: number | undefined
  /** Default: cluster `local`, partition `log`, replica 1. */
  readonly identity?: LogIdentity | undefined
  /** Encrypts and seals new segments under the active epochs, and opens those that are encrypted. */
  readonly keys?: KeyRing | undefined
  /** The log must have reached this point; one that was put back to an earlier state is refused with
   *  ERR_LOG_ROLLED_BACK. */
  readonly anchor?: LogAnchor | undefined
  /** Hears how far opening has come, about ten times a second, and once when the log is open. */
  readonly onProgress?: ((progress: OpenProgress) => void) | undefined
  /** Hears that the disk has not answered for syncStallMs, once, and once that it answers again. */
  readonly onStall?: ((stall: Stall) => void) | undefined
  /** Hears, once, that durable bytes were found damaged: from then on the log takes no writes. The error has the code
   *  ERR_LOG_QUARANTINED and says segment, offset and indexes. */
  readonly onQuarantine?: ((error: ClustorError) => void) | undefined
}

/** A point that a log is known to have reached, to be kept outside of its directory; `stats().anchor` gives one.
 *  Checksums chain, so one block stands for everything before it (docs/reference/wal-recovery.md, "Anchor"). */
export interface LogAnchor {
  /** Number of the block, at least 1. */
  readonly block: number
  /** Its checksum, 32 bits. */
  readonly checksum: number
  /** Entries from here on were not removed; absent: not known. */
  readonly firstIndex?: number | undefined
}

/** What the owner of a log wants to hear. */
export type LogCallbacks = Pick<OpenLogOptions, 'onProgress' | 'onStall' | 'onQuarantine'>

/** Options with every default filled in. */
export interface LogSettings extends OptionsOf<'log'> {
  readonly directory: string
  readonly walDirectory: string
  readonly aliases: readonly LogDirectories[]
  readonly identity: LogIdentity
  readonly keys: KeyRing | undefined
  readonly anchor: NativeAnchor | null
  readonly startIndex: number
  /** 0 if none is given. */
  readonly incarnation: number
  readonly callbacks: LogCallbacks
}

const localIdentity: LogIdentity = { cluster: 'local', partition: 'log', replica: 1 }

/** Segment header, and what a block needs besides frames (docs/reference/wal-format.md, kBlockOverheadBytesMax). */
export const segmentOverheadBytes = 4096 + 256

/** The page at the end of a sealed segment. */
export const trailerBytes = 4096

/** Of a log that starts small: with its ledger and its headroom it stays below 1 MiB. */
const segmentBytesFirst = 256 * 1024

/** Checks options and fills in defaults.
 *  @param source names the caller in refusals, for example `DurableLog.open`.
 *  @throws ERR_INVALID_ARGUMENT naming the option and its bounds. */
export function readLogSettings(options: OpenLogOptions, source: string): LogSettings {
  const {
    directory: givenDirectory,
    walDirectory: givenWal,
    identity = localIdentity,
    ...rest
  } = options
  const { keys, anchor: givenAnchor, startIndex = 1, incarnation = 0, ...others } = rest
  const { onProgress, onStall, onQuarantine, ...values } = others
  const callbacks = { onProgress, onStall, onQuarantine }
  if (keys !== undefined && !(keys instanceof KeyRing)) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `keys in ${source} must be a KeyRing`)
  }
  checkPath('directory', givenDirectory, source)
  if ((givenWal ?? '') !== '') checkPath('walDirectory', givenWal, source)
  checkIdentity(identity, source)
  if (!Number.isSafeInteger(startIndex) || startIndex < 1) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `startIndex in ${source} must be at least 1`)
  }
  if (!isPosition(incarnation)) throw invalidArgument('incarnation', incarnation, 'a whole number')
  const anchor = givenAnchor === undefined ? null : checkedAnchor(givenAnchor, source)
  const [directory, walDirectory] = logDirectories(givenDirectory, givenWal)
  for (const warning of retiredWarnings({ source, values })) {
    process.emitWarning(warning, 'DeprecationWarning')
  }
  const resolved = resolveGroup(['log'], [aliasLayer(process.env), { source, values }])
  return {
    ...resolved,
    directory,
    walDirectory,
    aliases: directoryAliases(givenDirectory, givenWal),
    identity,
    keys,
    anchor,
    startIndex,
    incarnation,
    callbacks,
  }
}

/** What only one opening needs to know. */
export type OpenDetails = Pick<NativeLogOptions, 'recoverEntries' | 'progress' | 'keys'>

/** Calls the addon with the settings as it wants them. Only a refusal tells which codec an existing ledger has. */
export async function withNativeOptions<Result>(
  settings: LogSettings,
  details: Omit<OpenDetails, 'keys'>,
  call: (options: NativeLogOptions) => Promise<Result>,
): Promise<Result> {
  // The bytes of keys serve one call only.
  const attempt = (tried: LogSettings): Promise<Result> =>
    withKeys(tried.keys, (keys) => call(toNativeOptions(tried, { ...details, keys })))
  try {
    return await attempt(settings)
  } catch (error) {
    if (settings.ledgerCodec !== 'auto' || toClustorError(error).code !== 'ERR_CODEC_MISMATCH')
      throw error
    return await attempt({ ...settings, ledgerCodec: 'json' })
  }
}

function toNativeOptions(settings: LogSettings, details: OpenDetails): NativeLogOptions {
  const { cluster, partition, replica } = settings.identity
  return {
    directory: settings.directory,
    walDirectory: settings.walDirectory,
    aliases: settings.aliases,
    cluster,
    partition,
    replica,
    incarnation: settings.incarnation,
    durability: settings.durability,
    segmentBytes: settings.segmentBytes,
    segmentBytesFirst: settings.startSmall ? segmentBytesFirst : 0,
    blockAlignmentBytes: settings.blockAlignmentBytes,
    groupBytesMax: settings.groupBytesMax,
    // The committer counts writes; each has one entry at least.
    groupWritesMax: settings.groupEntriesMax,
    payloadBytesMax: settings.payloadBytesMax,
    ledgerBytesMax: settings.ledgerBytesMax,
    ledger: settings.ledger,
    ledgerConfirmMs: settings.ledgerConfirmMs,
    encoding: settings.encoding,
    merkleLeaves: settings.merkleLeaves,
    ledgerCodec: settings.ledgerCodec === 'json' ? 'json' : 'binary',
    verifyThreads: settings.verifyThreads,
    sparesMax: settings.sparesMax,
    // Whole pages.
    headroomBytes: Math.floor(settings.headroomBytes / 4096) * 4096,
    unsafeFileSystem: settings.unsafeFileSystem,
    committerThreads: settings.committerThreads,
    anchor: settings.anchor,
    startIndex: settings.startIndex,
    ...details,
  }
}

function checkPath(name: string, path: unknown, source: string): void {
  if (typeof path === 'string' && path !== '' && !path.includes('\0')) return
  throw new ClustorError('ERR_INVALID_ARGUMENT', `${name} in ${source} must be a path`)
}

function checkedAnchor(anchor: LogAnchor, source: string): NativeAnchor {
  const { block, checksum, firstIndex = 0 } = anchor
  const whole = [block, checksum, firstIndex].every((value) => Number.isSafeInteger(value))
  if (whole && block >= 1 && checksum >= 0 && checksum < 2 ** 32 && firstIndex >= 0) {
    return { block, checksum, firstIndex }
  }
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `anchor in ${source} needs the number of a block from 1 on and its checksum of 32 bits`,
  )
}

function checkIdentity({ cluster, partition, replica }: LogIdentity, source: string): void {
  const named = [cluster, partition].every((name) => typeof name === 'string' && name !== '')
  if (named && Number.isSafeInteger(replica) && replica >= 1) return
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `identity in ${source} must name a cluster, a partition and a replica of at least 1`,
  )
}
