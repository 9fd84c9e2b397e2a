import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readUint32 } from '../../src/base/integers.js'
import type { ReadStore, Visitor } from './store.js'

export const readLoads = ['replay', 'batches', 'random'] as const
export type ReadLoad = (typeof readLoads)[number]

/** What a store holds. */
export interface DataSet {
  readonly entryCount: number
  readonly payloadBytes: number
}

/** The figures of one slice. */
export interface ReadFigures {
  readonly entriesPerSecond: number
  /** Of all threads, per entry. */
  readonly cpuUs: number
  /** Bytes read by system calls ÷ bytes of payloads. Null where the system does not tell (Linux does). */
  readonly readAmplification: number | null
}

/** A replay looks at the clock once in so many entries. */
const clockInterval = 256

/** Runs a load for at least `durationMs`. @returns null if the store does not have this load. */
export async function measureLoad(
  store: ReadStore,
  load: ReadLoad,
  data: DataSet,
  durationMs: number,
): Promise<ReadFigures | null> {
  if (load === 'batches' && store.replayInSmallBatches === undefined) return null
  const bytesBefore = processReadBytes()
  const cpuBefore = process.cpuUsage()
  const startMs = performance.now()
  const run = load === 'random' ? readRandomly : replayRepeatedly
  const count = await run({ store, load, data, endMs: startMs + durationMs })
  const seconds = (performance.now() - startMs) / 1e3
  const { user, system } = process.cpuUsage(cpuBefore)
  const bytesRead = processReadBytes() - bytesBefore
  return {
    entriesPerSecond: count / seconds,
    cpuUs: (user + system) / count,
    readAmplification: Number.isNaN(bytesRead) ? null : bytesRead / (count * data.payloadBytes),
  }
}

interface Slice {
  readonly store: ReadStore
  readonly load: ReadLoad
  readonly data: DataSet
  readonly endMs: number
}

async function replayRepeatedly({ store, load, data, endMs }: Slice): Promise<number> {
  let count = 0
  const visit: Visitor = (payload) => {
    checkEntry(payload, (count % data.entryCount) + 1, data)
    return ++count % clockInterval !== 0 || performance.now() < endMs
  }
  do {
    await (load === 'batches' ? store.replayInSmallBatches?.(visit) : store.replay(visit))
  } while (performance.now() < endMs)
  return count
}

async function readRandomly({ store, data, endMs }: Slice): Promise<number> {
  let count = 0
  do {
    const index = 1 + randomInt(data.entryCount)
    const answer = store.get(index)
    checkEntry(answer instanceof Promise ? await answer : answer, index, data)
    count += 1
  } while (performance.now() < endMs)
  return count
}

function checkEntry(payload: Uint8Array | undefined, index: number, data: DataSet): void {
  if (payload?.length === data.payloadBytes && readUint32(payload, 0) === index) return
  throw new Error(`a store returned a wrong payload for entry ${index}`)
}

/** NaN where the system does not tell. */
function processReadBytes(): number {
  try {
    return Number(/^rchar: (\d+)/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1])
  } catch {
    return NaN
  }
}
