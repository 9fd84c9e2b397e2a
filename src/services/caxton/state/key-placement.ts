/** Which node runs an instance. Every replica computes it, so the hash must not change. */
import { hashOf } from '../base/hash.js'
import type { Agent } from './types.js'

type Placed = Pick<Agent, 'node' | 'keyPlacement'>

/** @returns null while the instance is on its way to another node. */
export function nodeOf({ node, keyPlacement }: Placed, key: string | undefined): string | null {
  if (key === undefined || keyPlacement === undefined) return node
  const { nodes, former } = keyPlacement
  const owner = highestOf(nodes, key)
  return former === undefined || highestOf(former, key) === owner ? owner : null
}

/** Whether a node runs the agent or some of its keys, or is still handing keys over. */
export const runsOn = ({ node, keyPlacement }: Placed, id: string): boolean =>
  node === id ||
  keyPlacement?.nodes.includes(id) === true ||
  keyPlacement?.former?.includes(id) === true

/** A node's part of `limits.concurrency`, which bounds the whole cluster. */
export function shareOf({ keyPlacement }: Placed, id: string, limit: number): number {
  const nodes = keyPlacement?.nodes ?? [id]
  const extra = nodes.indexOf(id) < limit % nodes.length ? 1 : 0
  return Math.max(1, Math.floor(limit / nodes.length) + extra)
}

/** Rendezvous hashing: when a node comes or goes, only its own keys move. */
export function weightOn(node: string, key: string): number {
  // FNV-1a alone would rank names that differ in one character alike for most keys. This is the finalizer of MurmurHash3.
  let hash = hashOf(node) ^ hashOf(key)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

function highestOf(nodes: readonly string[], key: string): string | null {
  let [best, most]: [string | null, number] = [null, -1]
  for (const node of nodes) {
    const weight = weightOn(node, key)
    if (weight > most) [best, most] = [node, weight]
  }
  return best
}
