import { createWriteStream, existsSync, mkdirSync, renameSync, statSync } from 'node:fs'
import { truncate, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CratonError } from '../core/errors.js'
import type { Entry } from '../core/state.js'
import { rootHash } from '../core/tree.js'
import { syncPaths } from './durable.js'
import { areIndexesWhole, rebuildIndexes } from './indexes.js'
import type { LogFiles } from './log-files.js'
import type { LogEnd } from './segments.js'
import { currentName, segmentName, takeBack } from './segments.js'

/** How a snapshot begins: where its log ends, and what its files are. The records themselves travel from a member that has them:
 *  segments are the same everywhere, so most of them are here already. */
export interface SnapshotHead {
  readonly format: 1
  readonly end: LogEnd
  /** Bytes of the sealed segments. */
  readonly segments: readonly number[]
  /** The tree's root, base64: it proves that the fetched records are the right ones. */
  readonly root: string
}

/** Reads a part of a segment from a member. @throws when none has it. */
export type FetchSegment = (segment: number, from: number, to: number) => AsyncIterable<Uint8Array>

/** The snapshot as lines of JSON: its head, then every key of the state. */
export async function* writeSnapshot(
  head: SnapshotHead,
  batches: AsyncIterable<readonly Entry[]>,
): AsyncGenerator<Uint8Array> {
  // The state stands still only until the first chunk, so the pass must begin before that.
  let unsent = toLine(head)
  for await (const batch of batches) {
    yield Buffer.from(unsent + batch.map(toLine).join(''))
    unsent = ''
  }
  if (unsent !== '') yield Buffer.from(unsent)
}

/** The lines of a snapshot, parsed, however its chunks are cut. */
export async function* readSnapshot(chunks: AsyncIterable<Uint8Array>): AsyncGenerator {
  let rest: Buffer = Buffer.alloc(0)
  for await (const chunk of chunks) {
    rest = Buffer.concat([rest, chunk])
    let start = 0
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10, start)) {
      yield JSON.parse(rest.toString('utf8', start, end))
      start = end + 1
    }
    rest = rest.subarray(start)
  }
}

/** Makes the files of a log those of a snapshot. @returns them, open. @throws log_damaged; unavailable if no member has a segment. */
export async function installFiles(
  directory: string,
  head: SnapshotHead,
  { fetch, open }: { readonly fetch: FetchSegment; readonly open: () => LogFiles },
): Promise<LogFiles> {
  const openIfTrue = (): LogFiles | null => {
    if (!areIndexesWhole(directory, head.end)) return null
    const files = open()
    if (rootHash(head.end.size, files.tree.at).toString('base64') === head.root) return files
    files.close()
    return null
  }
  await completeSegments(directory, head, fetch)
  // A tree that is already right is kept, because it tells which records are damaged.
  let files = openIfTrue()
  if (files === null) {
    await rebuildIndexes(directory, head.end)
    files = openIfTrue()
  }
  if (files === null) {
    await completeSegments(directory, head, fetch, { isTrusted: false })
    await rebuildIndexes(directory, head.end)
    files = openIfTrue()
  }
  if (files !== null) return files
  throw new CratonError('log_damaged', 'the records of a member are not those of the snapshot')
}

/** Completes the segments of a log up to a snapshot's. @param options `isTrusted` false: every byte is fetched again. */
async function completeSegments(
  directory: string,
  { end, segments }: SnapshotHead,
  fetch: FetchSegment,
  { isTrusted = true } = {},
): Promise<void> {
  mkdirSync(directory, { recursive: true })
  takeBack(directory, end.segment)
  const current = path.join(directory, currentName)
  for (const [segment, bytes] of [...segments, end.segmentBytes].entries()) {
    const file = segment < end.segment ? path.join(directory, segmentName(segment)) : current
    // What was the current segment here may have been sealed since.
    const isOpen = !existsSync(file) && existsSync(current)
    if (isOpen && segment < end.segment) renameSync(current, file)
    const have = isTrusted && existsSync(file) ? Math.min(statSync(file).size, bytes) : 0
    if (have < bytes) await fetchInto(file, have, fetch(segment, have, bytes))
    else if (bytes > 0) await syncPaths([file])
    if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) >= bytes) continue
    throw new CratonError('unavailable', `segment ${segment} of the log is not whole yet`)
  }
  await syncPaths([directory])
}

/** Writes chunks from an offset on, and syncs those that have arrived. */
async function fetchInto(
  file: string,
  start: number,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  await writeFile(file, '', { flag: 'a' })
  try {
    await pipeline(chunks, createWriteStream(file, { flags: 'r+', start }))
  } finally {
    await syncPaths([file]).catch(async (error: unknown) => {
      // The next attempt goes by the size of the file, and must not keep pages that the failed sync has dropped.
      await truncate(file, start)
      throw error
    })
  }
}

const toLine = (value: unknown): string => `${JSON.stringify(value)}\n`
