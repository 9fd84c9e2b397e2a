export const networkNames = ['namespaces', 'proxies'] as const
export type NetworkName = (typeof networkNames)[number]

/** What a cut drops of a node's traffic with the other nodes. */
export const directions = ['both', 'outgoing', 'incoming'] as const
export type Direction = (typeof directions)[number]

/** Where the processes of a cluster run. Nodes count from 0. */
export interface Hosts {
  /** Where a node listens, or where another one reaches it, `host:port`. */
  peerAddress(node: number, from: number): string
  /** Where clients reach a node, whatever is cut. */
  clientAddress(node: number): string
  /** The program that starts Node.js where the node lives, and what comes before its arguments. */
  launcher(node: number): { readonly program: string; readonly before: readonly string[] }
}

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
