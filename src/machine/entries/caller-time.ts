/** How a caller says how long it still waits: docs/reference/machine-format.md, "The caller's time".
 *
 *  A client writes it into the time of a proposal, which the leader overwrites. Until the proposal runs, the leader of a database keeps
 *  it in the last four bytes of the seed. 0 stands for a caller that has not said it. */
import { randomFillSync } from 'node:crypto'

import { readUint32, writeUint32 } from '../../base/integers.js'
import { encodeEngineQuery, headerBytes, timeOf } from './entries.js'

const sentOffset = 1
const keptOffset = headerBytes - 4
const timeLeftMsMax = 2 ** 32 - 1

const inRange = (timeLeftMs: number): number =>
  Math.min(Math.max(1, Math.ceil(timeLeftMs)), timeLeftMsMax)

export function writeTimeLeft(proposal: Uint8Array, timeLeftMs: number): void {
  writeUint32(proposal, sentOffset, inRange(timeLeftMs))
}

export const encodeTimedQuery = (request: Uint8Array, timeLeftMs: number): Uint8Array =>
  encodeEngineQuery({ kind: 'timed', request, timeoutMs: inRange(timeLeftMs) })

/** Reads the time left from the proposal at `start`, before it is stamped. */
export const sentTimeLeft = (bytes: Uint8Array, start: number): number =>
  readUint32(bytes, start + sentOffset)

/** Stores the time left in the proposal at `start`, after it is stamped. */
export function keepTimeLeft(bytes: Uint8Array, start: number, timeLeftMs: number): void {
  writeUint32(bytes, start + keptOffset, timeLeftMs)
}

/** When the caller of a stamped proposal gives up, by the leader's wall clock; null if it has not said. */
export function deadlineOf(proposal: Uint8Array): number | null {
  const timeLeftMs = readUint32(proposal, keptOffset)
  return timeLeftMs === 0 ? null : timeOf(proposal) + timeLeftMs
}

const spare = Buffer.alloc(4096)
let spareUsed = spare.length

/** A copy whose seed is wholly random again. The original may have to run once more. */
export function withWholeSeed(proposal: Uint8Array): Uint8Array {
  if (spareUsed === spare.length) {
    randomFillSync(spare)
    spareUsed = 0
  }
  const copy = Buffer.from(proposal)
  for (let at = keptOffset; at < headerBytes; at++) copy[at] = spare[spareUsed++] ?? 0
  return copy
}
