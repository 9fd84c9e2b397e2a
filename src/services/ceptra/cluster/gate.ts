import type { Node } from 'clustor'
import { lifecycleGate } from '../engine/installed.js'
import { CeptraError } from '../errors.js'

/** An entry that an older node does not know would stop it. @param what such as `removing a bundle`. @throws ERR_GATE_CLOSED */
export function assertGateOpen(node: Node, what: string): void {
  if (node.usesGate(lifecycleGate)) return
  const message = `${what} needs the feature gate ${lifecycleGate}: upgrade every node, then run \`clustor upgrade finalize\``
  throw new CeptraError('ERR_GATE_CLOSED', message)
}
