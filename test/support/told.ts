import type { Node } from '../../src/node/node.js'
import type { Reason } from '../../src/telemetry/explanations.js'
import { until } from '../../src/testing.js'

/** A reason, as soon as one of some nodes tells it. */
export const told = (code: string, ...nodes: readonly Node[]): Promise<Reason> =>
  until(async () => (await Promise.all(nodes.map((node) => node.why.reasons(code)))).flat()[0])

/** The same for a reason with a certain sentence; others of its code may come first. */
export const toldAs = (
  code: string,
  sentence: RegExp,
  ...nodes: readonly Node[]
): Promise<Reason> =>
  until(
    async () => {
      const reasons = (await Promise.all(nodes.map((node) => node.why.reasons(code)))).flat()
      const found = reasons.find((reason) => sentence.test(reason.sentence))
      if (found === undefined) throw new Error(reasons.map((each) => each.sentence).join(' '))
      return found
    },
    { what: `${code} to say ${String(sentence)}` },
  )

/** Resolves when a node tells a reason no more. */
export const over = (code: string, node: Node): Promise<boolean> =>
  until(async () => (await node.why.reasons(code)).length === 0)
