import { hash } from 'node:crypto'

/** The hash of a complete subtree: `level` 0 are the leaves, and node `index` of a level covers the leaves from
 *  index · 2^level on. Such a hash never changes, whatever is appended. */
export type HashAt = (level: number, index: number) => Buffer

const leafPrefix = Buffer.of(0)
const nodePrefix = Buffer.of(1)
const hashBytes = 32
const nodeInput = Buffer.concat([nodePrefix], 1 + 2 * hashBytes)

/** By way of a string, since a digest that comes as a Buffer has memory of its own, which costs more than the hash. */
const sha256 = (data: Buffer | string): Buffer =>
  Buffer.from(hash('sha256', data, 'binary'), 'binary')

/** The hash of a leaf's data. Source: RFC 6962 §2.1. */
export const leafHash = (data: Uint8Array | string): Buffer =>
  sha256(typeof data === 'string' ? `\0${data}` : Buffer.concat([leafPrefix, data]))

export const nodeHash = (left: Uint8Array, right: Uint8Array): Buffer =>
  sha256(Buffer.concat([nodePrefix, left, right]))

/** `leafHash` in base64. Appends keep hashes as text, because a Buffer for each costs as much as computing it. */
export const leafHashText = (data: string): string => hash('sha256', `\0${data}`, 'base64')

/** `nodeHash` of two hashes in base64. */
export function nodeHashText(left: string, right: string): string {
  nodeInput.write(left, 1, 'base64')
  nodeInput.write(right, 1 + hashBytes, 'base64')
  return hash('sha256', nodeInput, 'base64')
}

/** The root of the first `size` leaves. */
export const rootHash = (size: number, at: HashAt): Buffer =>
  size === 0 ? sha256('') : rangeHash(0, size, at)

/** The hashes that lead from leaf `index` to the root of the first `size` leaves, from the leaf up (RFC 6962 §2.1.1). */
export function inclusionProof(index: number, size: number, at: HashAt): Buffer[] {
  return pathTo(index, 0, size, at)
}

/** The root that a leaf and its proof lead to; null when the proof has another length than this tree's. */
export function rootOfProof(
  index: number,
  size: number,
  leaf: Uint8Array,
  proof: readonly Uint8Array[],
): Buffer | null {
  if (index >= size) return null
  const rest = [...proof]
  const root = climb(index, 0, size, Buffer.from(leaf), rest)
  return rest.length === 0 ? root : null
}

/** The hashes that show that the tree of `size` leaves goes on from that of its first `first` (RFC 6962 §2.1.2). */
export function consistencyProof(first: number, size: number, at: HashAt): Buffer[] {
  if (first === 0 || first === size) return []
  return subProof(first, 0, size, true, at)
}

function climb(
  index: number,
  start: number,
  end: number,
  leaf: Buffer,
  rest: Uint8Array[],
): Buffer | null {
  if (end - start === 1) return leaf
  const middle = start + splitPoint(end - start)
  const isLeft = index < middle
  const below = isLeft
    ? climb(index, start, middle, leaf, rest)
    : climb(index, middle, end, leaf, rest)
  const sibling = rest.shift()
  if (below === null || sibling === undefined) return null
  return isLeft ? nodeHash(below, sibling) : nodeHash(sibling, below)
}

function pathTo(index: number, start: number, end: number, at: HashAt): Buffer[] {
  if (end - start === 1) return []
  const middle = start + splitPoint(end - start)
  return index < middle
    ? [...pathTo(index, start, middle, at), rangeHash(middle, end, at)]
    : [...pathTo(index, middle, end, at), rangeHash(start, middle, at)]
}

function subProof(
  first: number,
  start: number,
  end: number,
  isWhole: boolean,
  at: HashAt,
): Buffer[] {
  if (first === end) return isWhole ? [] : [rangeHash(start, end, at)]
  const middle = start + splitPoint(end - start)
  return first <= middle
    ? [...subProof(first, start, middle, isWhole, at), rangeHash(middle, end, at)]
    : [...subProof(first, middle, end, false, at), rangeHash(start, middle, at)]
}

/** The hash over the leaves from `start` up to `end`; every range that the recursion meets begins at a multiple of its
 *  largest power of two, so a complete one is a node. */
function rangeHash(start: number, end: number, at: HashAt): Buffer {
  const count = end - start
  const left = splitPoint(count)
  if (count === 1 || left * 2 === count) {
    const level = Math.log2(count)
    return at(level, start / count)
  }
  return nodeHash(rangeHash(start, start + left, at), rangeHash(start + left, end, at))
}

/** The largest power of two below `count`. */
function splitPoint(count: number): number {
  let point = 1
  while (point * 2 < count) point *= 2
  return point
}
