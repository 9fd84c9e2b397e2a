import { rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { findUnsafeMounts } from '../../src/node/observe/mounts.js'
import { describeMachine, type Machine } from '../cluster/machine.js'
import { OthersMeter } from '../cluster/processes.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { FsyncMethod } from './loops.js'
import { DiskLoops, fsyncMethods } from './loops.js'
import type { FsyncFigures } from './recorder.js'
import { LoopRecorder } from './recorder.js'
import type { Verdict } from './verdict.js'
import { evaluateDisk } from './verdict.js'

/** The size of a run. Exactly one of `seconds` and `operations` is null. */
export interface FsyncSettings {
  /** Bytes of each write. */
  readonly payloadBytes: number
  readonly rounds: number
  /** Measured time of the whole run. */
  readonly seconds: number | null
  /** Durable writes of each loop, thread and round. */
  readonly operations: number | null
}

/** What to measure. Files are made in a temporary folder inside `directory`, and removed. */
export interface FsyncBench extends FsyncSettings, RunContext {
  /** The `electionTimeoutMsMin` that the verdict evaluates. */
  readonly electionTimeoutMs: number
}

/** The whole measurement, as `--json` prints it. */
export interface FsyncReport {
  readonly benchmark: 'fsync'
  readonly machine: Machine
  readonly settings: FsyncSettings & {
    readonly directory: string
    /** The scheduler time slice that the syncing threads ask for; null where there is no such request. */
    readonly schedulerSliceUs: number | null
  }
  readonly figures: readonly FsyncFigures[]
  readonly verdict: Verdict
}

/** kShortSliceNs of native/os/prompt_wakeups.cc. */
const schedulerSliceUs = process.platform === 'linux' ? 100 : null
/** A native loop cannot be interrupted, so it runs in batches of about this length. */
const batchMs = 500
/** Bound the files of a batch, which are preallocated, and its samples. */
const batchBytesMax = 16 * 1024 * 1024
const batchOperationsMax = 50_000

/** Measures a disk with raw system calls and with the log, in interleaved rounds: the disk drifts, ratios hold. */
export async function benchFsync(bench: FsyncBench): Promise<FsyncReport> {
  const directory = await makeWorkDirectory(bench.directory)
  try {
    const { payloadBytes, rounds, seconds, operations, electionTimeoutMs } = bench
    bench.onProgress('preparing two logs')
    await using loops = await DiskLoops.open(directory, payloadBytes, bench.signal)
    const others = new OthersMeter([])
    const figures = await measure(loops, bench)
    const machine = describeMachine(directory)
    const size = { payloadBytes, rounds, seconds, operations }
    return {
      benchmark: 'fsync',
      machine,
      settings: { ...size, directory: resolve(bench.directory), schedulerSliceUs },
      figures,
      verdict: evaluateDisk({
        figures,
        electionTimeoutMs,
        freeCores: machine.cores - others.cores(),
        fileSystem: machine.fileSystem,
        isUnsafeFileSystem: loops.isUnsafeFileSystem,
        unsafeMounts: findUnsafeMounts([directory]),
      }),
    }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

async function measure(loops: DiskLoops, bench: FsyncBench): Promise<FsyncFigures[]> {
  const plannedMs = (bench.seconds ?? 0) * 1000
  const recorders = fsyncMethods.map((method) => new LoopRecorder(method, plannedMs))
  const startMs = performance.now()
  const endMs = bench.seconds === null ? Infinity : startMs + plannedMs
  let sharesLeft = bench.rounds * fsyncMethods.reduce((sum, method) => sum + sharesOf(method), 0)
  for (let round = 0; round < bench.rounds; round++) {
    bench.onProgress(`round ${round + 1} of ${bench.rounds}`)
    for (const recorder of round % 2 === 0 ? recorders : recorders.toReversed()) {
      // A turn gets its part of the remaining time, so the later turns make up for one that overran.
      const [nowMs, shares] = [performance.now(), sharesOf(recorder.method)]
      const turnEndMs = nowMs + ((endMs - nowMs) * shares) / sharesLeft
      await runTurn(loops, recorder, { startMs, endMs: turnEndMs }, bench)
      sharesLeft -= shares
    }
  }
  return recorders.map((recorder) => recorder.figures(recorders[0] ?? recorder))
}

/** The verdict rests on the tail latency of the log, which therefore gets the most time. */
const sharesOf = (method: FsyncMethod): number => (method === 'log-append' ? 3 : 1)

/** Runs one loop until `endMs` or until it has done the operations of a round, and at least once. */
async function runTurn(
  loops: DiskLoops,
  recorder: LoopRecorder,
  { startMs, endMs }: { readonly startMs: number; readonly endMs: number },
  { operations, payloadBytes, signal }: FsyncBench,
): Promise<void> {
  const countMax = Math.min(batchOperationsMax, batchBytesMax / payloadBytes)
  let [remaining, countLimit] = [operations ?? Infinity, recorder.meanUs === null ? 4 : countMax]
  do {
    signal.throwIfAborted()
    const nowMs = performance.now()
    // Batches start small and grow, because the latency of the disk is not known at first.
    const fitting = (Math.min(batchMs, endMs - nowMs) * 1e3) / (recorder.meanUs ?? 1)
    const count = Math.max(1, Math.ceil(Math.min(fitting, remaining, countLimit, countMax)))
    recorder.add(await loops.run(recorder.method, count), nowMs - startMs)
    remaining -= count
    countLimit *= 8
  } while (remaining > 0 && performance.now() < endMs)
  recorder.endRound()
}
