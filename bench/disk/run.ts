import { fork } from 'node:child_process'
import { on, once } from 'node:events'
import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { DiskNews, DiskPlan } from './member.js'

export interface DiskBenchOptions {
  /** How much goes through the log. */
  readonly bytes: number
  readonly snapshotLogBytes: number
  readonly directory: string
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

export interface DiskBenchReport {
  readonly bytes: number
  readonly snapshotLogBytes: number
  /** The most that the node had on its disk at any moment, and how many times snapshotLogBytes that is. */
  readonly diskMiBMax: number
  readonly diskRatio: number
  readonly mbPerSecond: number
  /** From the start of the process after a SIGKILL until it answers a linearizable read. */
  readonly restartMs: number
  /** Rows that were there then. */
  readonly rows: number
}

const valueBytes = 16 * 1024

/** Overwrites 1,000 keys of one node until much went through its log, kills it, and starts it again. */
export async function benchDisk(options: DiskBenchOptions): Promise<DiskBenchReport> {
  const directory = await makeWorkDirectory(options.directory)
  try {
    return await measure(directory, options)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

async function measure(
  dataDir: string,
  { bytes, snapshotLogBytes, onProgress, signal }: DiskBenchOptions,
): Promise<DiskBenchReport> {
  const [addresses] = await freeAddresses(1)
  const options = {
    cluster: 'bench',
    nodeId: 'n1',
    dataDir,
    listen: addresses?.listen ?? '',
    clientListen: addresses?.clientListen ?? '',
    durability: 'group',
    snapshotLogBytes,
  } as const
  const startMs = performance.now()
  let diskBytesMax = 0
  let toldMs = startMs
  for await (const { written } of run({ options, bytes, valueBytes }, signal)) {
    diskBytesMax = Math.max(diskBytesMax, await bytesBelow(dataDir))
    if (written >= bytes) break
    if (performance.now() - toldMs < 1_000) continue
    toldMs = performance.now()
    onProgress(`${mebibytes(written)} MiB written, ${mebibytes(diskBytesMax)} MiB on disk at most`)
  }
  const seconds = (performance.now() - startMs) / 1_000
  const restartedMs = performance.now()
  const again = run({ options, bytes: 0, valueBytes }, signal)
  const rows = (await again.next()).value?.rows ?? 0
  const restartMs = Math.round(performance.now() - restartedMs)
  await again.return(undefined)
  return {
    bytes,
    snapshotLogBytes,
    diskMiBMax: mebibytes(diskBytesMax),
    diskRatio: Number((diskBytesMax / snapshotLogBytes).toFixed(2)),
    mbPerSecond: Math.round(bytes / 1e6 / seconds),
    restartMs,
    rows,
  }
}

const memberFile = fileURLToPath(new URL('member.js', import.meta.url))

/** Runs the node for as long as its news are read, and then kills it. */
async function* run(plan: DiskPlan, signal: AbortSignal): AsyncGenerator<DiskNews, undefined> {
  const member = fork(memberFile, [JSON.stringify(plan)])
  const ended = once(member, 'exit')
  try {
    for await (const [news] of on(member, 'message', { signal, close: ['exit'] }))
      yield news as DiskNews
    throw new Error('the node has ended')
  } finally {
    member.kill('SIGKILL')
    await ended
  }
}

/** What files take, holes not counted. */
async function bytesBelow(directory: string): Promise<number> {
  let bytes = 0
  for (const name of await readdir(directory, { recursive: true })) {
    const found = await stat(join(directory, name)).catch(() => null)
    bytes += (found?.blocks ?? 0) * 512
  }
  return bytes
}

const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20)
