import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { freeAddresses } from '../../src/cli/dev/free-ports.js'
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
  const directory = await mkdtemp(join(options.directory, 'clustor-disk-'))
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
  const writer = start({ options, bytes, valueBytes })
  let diskBytesMax = 0
  for (let written = 0; written < bytes;) {
    ;({ written } = await newsOf(writer, signal))
    diskBytesMax = Math.max(diskBytesMax, await bytesBelow(dataDir))
    onProgress(`${mebibytes(written)} MiB written, ${mebibytes(diskBytesMax)} MiB on disk at most`)
  }
  const seconds = (performance.now() - startMs) / 1_000
  await kill(writer)
  const restartedMs = performance.now()
  const again = start({ options, bytes: 0, valueBytes })
  const { rows = 0 } = await newsOf(again, signal)
  const restartMs = Math.round(performance.now() - restartedMs)
  await kill(again)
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
const start = (plan: DiskPlan): ChildProcess => fork(memberFile, [JSON.stringify(plan)])

async function newsOf(member: ChildProcess, signal: AbortSignal): Promise<DiskNews> {
  const ended = once(member, 'exit', { signal }).then(() => {
    throw new Error('the node has ended')
  })
  const [news] = (await Promise.race([once(member, 'message', { signal }), ended])) as [DiskNews]
  return news
}

async function kill(member: ChildProcess): Promise<void> {
  const ended = once(member, 'exit')
  member.kill('SIGKILL')
  await ended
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
