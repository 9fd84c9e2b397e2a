import { createWriteStream, existsSync, mkdirSync, renameSync, statSync } from 'node:fs'
import path from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CratonError } from '../core/errors.js'
import type { Entry } from '../core/state.js'
import type { LogEnd } from './segments.js'
import { currentName, segmentName } from './segments.js'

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

/** Completes the segments of a log up to a snapshot's. */
export async function completeSegments(
  directory: string,
  { end, segments }: SnapshotHead,
  fetch: FetchSegment,
): Promise<void> {
  mkdirSync(directory, { recursive: true })
  const current = path.join(directory, currentName)
  for (const [segment, bytes] of [...segments, end.segmentBytes].entries()) {
    const file = segment < end.segment ? path.join(directory, segmentName(segment)) : current
    // What was the current segment here may have been sealed since.
    const isOpen = !existsSync(file) && existsSync(current)
    if (isOpen && segment < end.segment) renameSync(current, file)
    const have = existsSync(file) ? Math.min(statSync(file).size, bytes) : 0
    if (have < bytes) {
      await pipeline(
        fetch(segment, have, bytes),
        createWriteStream(file, { flags: have > 0 ? 'r+' : 'w', start: have }),
      )
    }
    if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) >= bytes) continue
    throw new CratonError('unavailable', `segment ${segment} of the log is not whole yet`)
  }
}

const toLine = (value: unknown): string => `${JSON.stringify(value)}\n`
