import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { optionTable } from '../../src/config/options.js'
import { ClustorError, DurableLog } from '../../src/log.js'
import { loadAddon, type RawBenchMethod } from '../../src/native/addon.js'
import { toClustorError } from '../../src/native/native-error.js'
import type { Options } from '../../src/config/options.js'
import { PrefixTruncator, primeLog } from '../append/steady-logs.js'

/** The loops, in the order in which figures are shown. */
export const fsyncMethods = [
  'single-preallocated',
  'single-extending',
  'two-ordered',
  'two-parallel',
  'concurrent',
  'log-append',
  'log-append-inline',
] as const

/** One of `fsyncMethods`. */
export type FsyncMethod = (typeof fsyncMethods)[number]

const MiB = 1024 * 1024

/** Each sync in flight takes a thread of libuv's pool, which has four unless the environment says otherwise. */
const concurrentSyncs = Math.max(
  1,
  Math.min(4, parseInt(process.env['UV_THREADPOOL_SIZE'] ?? '4') || 1),
)

/** The number of operations that a loop keeps in flight. */
export const inFlightOf = (method: FsyncMethod): number =>
  method === 'concurrent' ? concurrentSyncs : 1

/** The files and the logs on which the loops run. */
export class DiskLoops implements AsyncDisposable {
  /** Whether a node would refuse this file system with ERR_UNSAFE_FILE_SYSTEM. */
  readonly isUnsafeFileSystem: boolean
  readonly #directory: string
  readonly #payload: Uint8Array
  readonly #ordered: DurableLog
  readonly #inline: DurableLog
  readonly #truncator: PrefixTruncator

  private constructor(
    directory: string,
    payloadBytes: number,
    ordered: OpenedLog,
    inline: OpenedLog,
  ) {
    this.isUnsafeFileSystem = ordered.isUnsafe
    this.#directory = directory
    this.#payload = new Uint8Array(payloadBytes).fill(0x5a)
    this.#ordered = ordered.log
    this.#inline = inline.log
    this.#truncator = new PrefixTruncator([ordered.log, inline.log])
  }

  /** Opens the logs and fills them until they reuse their segments, so that no zero-filling disturbs the loops. */
  static async open(
    directory: string,
    payloadBytes: number,
    signal: AbortSignal,
  ): Promise<DiskLoops> {
    const logs: DurableLog[] = []
    const prepare = async (ledger: Options['ledger']): Promise<OpenedLog> => {
      const opened = await openLog(join(directory, ledger), ledger, payloadBytes)
      logs.push(opened.log)
      await primeLog(opened.log, signal)
      return opened
    }
    try {
      return new DiskLoops(
        directory,
        payloadBytes,
        await prepare('ordered'),
        await prepare('inline'),
      )
    } catch (error) {
      await Promise.all(logs.map((log) => log.close()))
      throw error
    }
  }

  /** Runs a loop, `operations` times on each of its threads.
   *  @returns the latencies in microseconds, in the order of the operations. */
  run(method: FsyncMethod, operations: number): Promise<number[]> {
    if (method === 'log-append') return this.#append(this.#ordered, operations)
    if (method === 'log-append-inline') return this.#append(this.#inline, operations)
    if (method === 'concurrent') return this.#syncConcurrently(operations)
    return rawLatenciesUs(this.#directory, method, this.#payload.length, operations)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.#truncator.stop()
    } finally {
      await Promise.all([this.#ordered.close(), this.#inline.close()])
    }
  }

  async #append(log: DurableLog, operations: number): Promise<number[]> {
    const latenciesUs: number[] = []
    while (latenciesUs.length < operations) {
      const startMs = performance.now()
      await log.append(this.#payload)
      latenciesUs.push((performance.now() - startMs) * 1e3)
    }
    return latenciesUs
  }

  async #syncConcurrently(operations: number): Promise<number[]> {
    const directories = Array.from({ length: concurrentSyncs }, (_, thread) =>
      join(this.#directory, `thread-${thread}`),
    )
    for (const directory of directories) await mkdir(directory, { recursive: true })
    const runs = directories.map((directory) =>
      rawLatenciesUs(directory, 'single-preallocated', this.#payload.length, operations),
    )
    // After a failure, the other threads must finish before their files are removed.
    await Promise.allSettled(runs)
    const threads = await Promise.all(runs)
    return Array.from({ length: operations }, (_, at) =>
      threads.map((thread) => thread[at] ?? 0),
    ).flat()
  }
}

/** Runs a native loop of raw system calls.
 *  @returns the latencies in microseconds, in the order of the operations. */
export async function rawLatenciesUs(
  directory: string,
  method: RawBenchMethod,
  writeBytes: number,
  operations: number,
): Promise<number[]> {
  try {
    const nanoseconds = await loadAddon().runRawBench({ directory, method, writeBytes, operations })
    return Array.from(nanoseconds, (value) => value / 1e3)
  } catch (error) {
    throw toClustorError(error)
  }
}

interface OpenedLog {
  readonly log: DurableLog
  readonly isUnsafe: boolean
}

/** The other options are the defaults, except that small segments keep the preparation short. */
async function openLog(
  directory: string,
  ledger: Options['ledger'],
  payloadBytes: number,
): Promise<OpenedLog> {
  const segmentBytes = payloadBytes <= MiB ? 8 * MiB : optionTable.segmentBytes.default
  const options = { directory, ledger, segmentBytes, payloadBytesMax: Math.max(MiB, payloadBytes) }
  try {
    return { log: (await DurableLog.open(options)).log, isUnsafe: false }
  } catch (error) {
    if (!(error instanceof ClustorError) || error.code !== 'ERR_UNSAFE_FILE_SYSTEM') throw error
    const { log } = await DurableLog.open({ ...options, unsafeFileSystem: true })
    return { log, isUnsafe: true }
  }
}
