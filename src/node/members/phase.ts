import { ClustorError } from '../../base/errors.js'
import { administrationCalls, isAdministrationCall } from '../../control-plane/administration.js'
import type { GuardedCall } from '../../security/call-guard.js'

/** How far a node is on its way into its cluster, or out of it. */
export type Phase = 'member' | keyof typeof phrases

const phrases = {
  outside: 'has not joined a cluster yet',
  joining: 'is still joining its cluster',
  halted: 'has stopped serving (see clustor why)',
  leaving: 'is leaving the cluster',
  left: 'was removed from the cluster, or lost contact while leaving',
} as const

/** A node that does not follow `_control` would answer from an empty or old copy, or wait in vain for a change to show there.
 *  @throws ERR_UNAVAILABLE, which sends a client to its next endpoint; with `lasting`, the client does not wait for this node. */
export function assertServes(
  node: string,
  phase: Phase,
  { call, arguments: given }: GuardedCall,
): void {
  if (phase === 'member' || !isAdministrationCall(call)) return
  const isRead = administrationCalls[call] === 'observer'
  const isOwnRemoval = (call === 'removeNode' || call === 'replaceNode') && given['node'] === node
  if (phase === 'joining' && isRead) return
  if (phase === 'leaving' && (isRead || isOwnRemoval || call === 'resumeNode')) return
  // A script may send its first change while the nodes are still finding each other.
  const lasting = isRead || (phase !== 'outside' && phase !== 'joining')
  const message = `${node} ${phrases[phase]}; use another node`
  throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { lasting } })
}

/** Whether a problem with a peer is only what a leaving node sees when the others let go of it. */
export const isPartOfLeaving = (phase: Phase, { code }: ClustorError): boolean =>
  (phase === 'leaving' || phase === 'left') &&
  ['ERR_CONNECTION_LOST', 'ERR_REPLICA_MISMATCH', 'ERR_PARTITION_UNKNOWN'].includes(code)
