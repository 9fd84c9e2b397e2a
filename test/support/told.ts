import type { Node } from '../../src/node/node.js'
import type { Reason } from '../../src/telemetry/explanations.js'
import { until } from '../../src/testing.js'

/** A reason, as soon as one of some nodes tells it. */
export const told = (code: string, ...nodes: readonly Node[]): Promise<Reason> =>
  until(async () => (await Promise.all(nodes.map((node) => node.why.reasons(code)))).flat()[0])

/** Resolves when a node tells a reason no more. */
export const over = (code: string, node: Node): Promise<boolean> =>
  until(async () => (await node.why.reasons(code)).length === 0)
