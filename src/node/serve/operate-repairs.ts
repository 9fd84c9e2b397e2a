/** The repairs of a node as remote clients ask for them: docs/reference/client-protocol.md, "Operations". */
import type { CallGuard } from '../../security/call-guard.js'
import type { Caller } from '../../security/identity.js'
import type { Operation } from '../../transport/wire/client-service.js'
import type { NodeRepairs } from '../replicas/repairs.js'

/** A node that heals itself. */
export interface RepairedNode {
  readonly nodeId: string
  readonly repairs: NodeRepairs
}

type Answer = (node: RepairedNode, operation: Operation) => Promise<unknown>

/** Each operation, the role that it needs, and what it does. */
const operations: Readonly<
  Record<string, readonly [role: 'observer' | 'admin', answer: Answer] | undefined>
> = {
  repairs: ['observer', report],
  repair: [
    'admin',
    async (node, { node: wanted, partition }) => {
      if (wanted !== node.nodeId) return await report(node)
      node.repairs.replace(String(partition))
      return await report(node)
    },
  ],
  'forget-damaged': [
    'admin',
    async ({ nodeId, repairs }) => ({ node: nodeId, repairs: [], aside: await repairs.forget() }),
  ],
}

async function report({ nodeId, repairs }: RepairedNode): Promise<unknown> {
  return { node: nodeId, repairs: repairs.list(), aside: await repairs.damagedFiles() }
}

/** Answers one of them; null for another operation. @throws (rejects) ERR_FORBIDDEN */
export function operateRepairs(
  node: RepairedNode,
  operation: Operation,
  { caller, guard }: { readonly caller: Caller; readonly guard: Pick<CallGuard, 'pass'> },
): Promise<unknown> | null {
  const row = Object.hasOwn(operations, operation.operation)
    ? operations[operation.operation]
    : undefined
  if (row === undefined) return null
  const [needed, answer] = row
  const { operation: call, ...given } = operation
  return guard.pass(caller, { call, needed, arguments: given }).then(() => answer(node, operation))
}
