import { setTimeout as pause } from 'node:timers/promises'

import type { Node } from '../../src/node/node.js'
import type { Reason } from '../../src/telemetry/explanations.js'

/** The first value that is neither false nor undefined. @throws after half a minute. */
export async function poll<Value>(
  look: () => Promise<Value | false | undefined> | Value | false | undefined,
): Promise<Value> {
  const endMs = performance.now() + 30_000
  while (performance.now() < endMs) {
    const value = await look()
    if (value !== false && value !== undefined) return value
    await pause(25)
  }
  throw new Error(`never came true: ${String(look)}`)
}

/** A reason, as soon as one of some nodes tells it. */
export const told = (code: string, ...nodes: readonly Node[]): Promise<Reason> =>
  poll(async () => (await Promise.all(nodes.map((node) => node.why.reasons(code)))).flat()[0])

/** Resolves when a node tells a reason no more. */
export const over = (code: string, node: Node): Promise<boolean> =>
  poll(async () => (await node.why.reasons(code)).length === 0)
