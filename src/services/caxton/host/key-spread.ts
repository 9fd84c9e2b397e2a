/** Plans over which nodes the keys of an agent are spread. Pure. */
import { weightOn } from '../state/key-placement.js'
import { defaultConcurrency } from '../state/types.js'
import type { Agent, KeyPlacement } from '../state/types.js'

/** What the leader knows of the nodes. */
export interface NodeView {
  /** They renew their leases, and may have agents. */
  readonly usable: readonly string[]
  readonly isHeard: (node: string) => boolean
  /** Whether its lease has certainly ended. */
  readonly isFree: (node: string) => boolean
}

/** @returns the next placement, or null if the present one stays. With `former`, a handover must follow. */
export function planSpread(
  agent: Agent,
  { usable, isHeard, isFree }: NodeView,
): KeyPlacement | null {
  const { name, node, limits, retry, keyPlacement: present } = agent
  // The keys of an agent that was deployed before format 3 stay on its node.
  if (retry === undefined || usable.length === 0 || present?.former !== undefined) return null
  const holders = present?.nodes ?? (node === null ? [] : [node])
  // After an election, or a short silence, a node may be about to renew its lease.
  if (holders.some((id) => !isHeard(id) && !isFree(id))) return null
  const nodes = usable
    .toSorted((left, right) => weightOn(right, name) - weightOn(left, name))
    .slice(0, limits.concurrency ?? defaultConcurrency)
    .sort()
  if (nodes.length === present?.nodes.length && nodes.every((id) => holders.includes(id)))
    return null
  const living = holders.filter(isHeard)
  const keepsAll = living.length === nodes.length && nodes.every((id) => living.includes(id))
  const revision = (present?.revision ?? 0) + 1
  return living.length === 0 || keepsAll
    ? { revision, nodes }
    : { revision, nodes, former: holders }
}
