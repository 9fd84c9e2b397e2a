import type { Hosts } from '../../../src/testing/layout.js'

export const networkNames = ['namespaces', 'proxies'] as const
export type NetworkName = (typeof networkNames)[number]

/** What a cut drops of a node's traffic with the other nodes. */
export const directions = ['both', 'outgoing', 'incoming'] as const
export type Direction = (typeof directions)[number]

/** Hosts that can be cut off from each other. */
export interface Network extends Hosts {
  readonly name: NetworkName
  /** The cuts that it can make. */
  readonly directions: readonly Direction[]
  /** Cuts a node off from all others; clients still reach it. */
  isolate(node: number, direction: Direction): void
  heal(): void
  close(): void
}
