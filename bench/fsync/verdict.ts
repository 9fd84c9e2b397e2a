import { optionTable } from '../../src/config/options.js'
import { formatLatency } from '../format-latency.js'
import type { FsyncMethod } from './loops.js'
import type { FsyncFigures } from './recorder.js'

/** What is known about a disk after the measurement. */
export interface DiskFacts {
  readonly figures: readonly FsyncFigures[]
  readonly electionTimeoutMs: number
  /** CPU cores that other processes left unused during the run. */
  readonly freeCores: number
  readonly fileSystem: string
  /** Whether the log refuses the file system: it is in memory, on the network, or FUSE. */
  readonly isUnsafeFileSystem: boolean
  readonly unsafeMounts: readonly { readonly mountPoint: string; readonly option: string }[]
}

/** A node option to change. */
export interface SuggestedSetting {
  readonly option: string
  readonly value: string | number
  readonly reason: string
}

/** Whether a disk is good enough for a node. */
export interface Verdict {
  readonly rating: keyof typeof summaries
  readonly summary: string
  /** The disk's share of a commit. The nodes append in parallel, so it is one append. */
  readonly commitLatency: { readonly p50Us: number; readonly p99Us: number }
  /** The median append with each of two ledger modes, and what the difference buys. */
  readonly secondSync: {
    readonly orderedUs: number
    readonly inlineUs: number
    readonly summary: string
  }
  readonly electionTimeout: {
    readonly timeoutMs: number
    readonly requiredMs: number
    readonly safe: boolean
  }
  readonly settings: readonly SuggestedSetting[]
  readonly warnings: readonly string[]
}

/** A node reports `disk-slow` above this mean sync time (src/telemetry/reasons.ts). */
const slowSyncUs = 20_000
/** No storage device completes a write and a cache flush sooner. */
const plausibleSyncUs = 8
/** Fewer samples do not contain a p99.9. */
const samplesMin = 1_000
/** With less, a thread that wakes up after a sync often has to wait for a core. */
const freeCoresMin = 0.75

const summaries = {
  good: 'This disk is fast enough for clustor.',
  'needs-tuning': 'This disk is usable, but needs a longer election timeout.',
  slow: `Syncs take more than ${formatLatency(slowSyncUs)} on average, so a node will report disk-slow. Move walDir to a faster disk.`,
  unsafe: 'Acknowledged writes can be lost on this file system. Use another directory or mount.',
} as const

/** Turns the measurement into advice. */
export function evaluateDisk(facts: DiskFacts): Verdict {
  const append = loopOf(facts, 'log-append')
  // Raft §5.6 wants the election timeout an order of magnitude above a round of messages, syncs included. Even a slow election must
  // fit its two consecutive appends: the candidate's vote, then the voter's.
  const requiredMs = Math.ceil(Math.max(10 * append.p99Us.median, 2 * append.p999Us) / 1e3)
  const timeoutMs = facts.electionTimeoutMs
  const electionTimeout = { timeoutMs, requiredMs, safe: requiredMs <= timeoutMs }
  const dangers = durabilityWarnings(facts)
  const rating = rate(facts, dangers, electionTimeout)
  return {
    rating,
    summary: summaries[rating],
    commitLatency: { p50Us: append.p50Us.median, p99Us: append.p99Us.median },
    secondSync: secondSyncOf(facts),
    electionTimeout,
    settings: [...electionSettings(electionTimeout), ...latencySettings(facts)],
    warnings: [...dangers, ...otherWarnings(facts)],
  }
}

function secondSyncOf(facts: DiskFacts): Verdict['secondSync'] {
  const orderedUs = loopOf(facts, 'log-append').p50Us.median
  const inlineUs = loopOf(facts, 'log-append-inline').p50Us.median
  const summary =
    `An append takes ${formatLatency(orderedUs)} with the default, ledger = "ordered", which syncs twice, and ${formatLatency(inlineUs)} with "inline", which syncs once, as etcd does. ` +
    'Neither loses an acknowledged write in a crash. The second sync lets recovery detect that the disk has corrupted or lost the newest writes; without it, that can pass for a torn write.'
  return { orderedUs, inlineUs, summary }
}

function rate(
  facts: DiskFacts,
  dangers: readonly string[],
  { safe }: Verdict['electionTimeout'],
): Verdict['rating'] {
  if (dangers.length > 0) return 'unsafe'
  if (loopOf(facts, 'single-preallocated').meanUs > slowSyncUs) return 'slow'
  return safe ? 'good' : 'needs-tuning'
}

function durabilityWarnings({ fileSystem, isUnsafeFileSystem, unsafeMounts }: DiskFacts): string[] {
  const mounts = unsafeMounts.map(
    ({ mountPoint, option }) =>
      `${mountPoint} is mounted with ${option}, so a sync does not reach the device. Mount it without that option.`,
  )
  if (!isUnsafeFileSystem) return mounts
  const problem = ['tmpfs', 'ramfs'].includes(fileSystem)
    ? `The directory is on ${fileSystem}, in memory: syncs do nothing, and a reboot loses all data.`
    : `The directory is on a network, FUSE or in-memory file system (${fileSystem}), whose syncs and locks cannot be relied on.`
  return [`${problem} A node refuses to start there. Select a local disk with --dir.`, ...mounts]
}

function otherWarnings(facts: DiskFacts): string[] {
  if (facts.isUnsafeFileSystem) return []
  const warnings: string[] = []
  const syncUs = loopOf(facts, 'single-preallocated').p50Us.median
  if (syncUs < plausibleSyncUs) {
    warnings.push(
      `A sync takes only ${formatLatency(syncUs)}, which suggests that it does not reach stable storage. Check the write cache of the device or hypervisor.`,
    )
  }
  if (facts.fileSystem === 'overlay') {
    warnings.push(
      "The directory is on overlayfs. A container's own files are deleted with it, so keep the data on a volume, and measure that with --dir.",
    )
  }
  const maxUs = Math.max(...facts.figures.map((loop) => loop.maxUs))
  if (maxUs > facts.electionTimeoutMs * 1e3) {
    warnings.push(
      `The slowest write took ${formatLatency(maxUs)}, longer than the election timeout. Such a stall delays commits, and can prolong an election.`,
    )
  }
  if (facts.freeCores < freeCoresMin) {
    warnings.push(
      'Other processes kept the CPUs busy, so the figures include scheduling delays, most of all those of the log append. Measure again on an idle machine.',
    )
  }
  const { samples } = loopOf(facts, 'log-append')
  if (samples < samplesMin) {
    warnings.push(
      `A reliable p99.9 needs ${samplesMin} appends, and this run had ${samples}. Run longer with --seconds.`,
    )
  }
  return warnings
}

function electionSettings({ requiredMs, safe }: Verdict['electionTimeout']): SuggestedSetting[] {
  if (safe) return []
  // A margin of a quarter keeps the next measurement from asking for more.
  const value = Math.min(optionTable.electionTimeoutMsMin.max, roundUp(1.25 * requiredMs))
  return [
    { option: 'electionTimeoutMsMin', value, reason: 'an election must have time for its syncs' },
    {
      option: 'electionTimeoutMsMax',
      value: 2 * value,
      reason: 'twice the minimum keeps split votes rare',
    },
  ]
}

function latencySettings(facts: DiskFacts): SuggestedSetting[] {
  const settings: SuggestedSetting[] = []
  const append = loopOf(facts, 'log-append')
  // Below a millisecond, the disk is the smaller part of a commit. With busy CPUs, the differences between loops are mostly noise.
  if (append.p50Us.median < 1_000 || facts.freeCores < freeCoresMin) return settings
  const saved =
    1 - loopOf(facts, 'two-parallel').p50Us.median / loopOf(facts, 'two-ordered').p50Us.median
  if (saved >= 0.25) {
    const reason = `optional: syncing the segment and the ledger in parallel takes ${(100 * saved).toFixed(0)} % less time, but corruption of the newest block can pass for a torn write`
    settings.push({ option: 'ledger', value: 'overlapped', reason })
  }
  if (optionTable.durability.default !== 'group') {
    const reason = `optional: concurrent appends share a sync; otherwise a log completes ${append.operationsPerSecond.median.toFixed(0)} per second`
    settings.push({ option: 'durability', value: 'group', reason })
  }
  if (append.p99Us.median > optionTable.slowMs.default * 1e3) {
    const value = Math.min(optionTable.slowMs.max, roundUp((2 * append.p99Us.median) / 1e3))
    settings.push({ option: 'slowMs', value, reason: 'ordinary writes would be logged as slow' })
  }
  return settings
}

const roundUp = (ms: number): number => Math.ceil(ms / 50) * 50

/** The figures of one loop. */
export function loopOf({ figures }: Pick<DiskFacts, 'figures'>, method: FsyncMethod): FsyncFigures {
  const found = figures.find((loop) => loop.method === method)
  if (found === undefined) throw new Error(`the loop ${method} was not measured`)
  return found
}
