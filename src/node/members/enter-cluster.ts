/** Gets a node with an empty directory into a cluster that exists. */
import { randomInt } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from './cluster-members.js'
import { lacksControl, readBelonging } from './node-file.js'
import type { Belonging } from './node-file.js'
import type { PeerNetwork } from './peer-network.js'

export interface EntryPorts extends Pick<PeerNetwork, 'call'> {
  readonly members: ClusterMembers
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly onProblem: (error: ClustorError) => void
}

const joinTimeoutMs = 5_000
const askAgainMs = 200

/** @param found addresses at which members of the cluster may have answered. */
export async function enterCluster(
  ports: EntryPorts,
  cluster: Belonging,
  found: readonly string[],
): Promise<Belonging> {
  const { members, signal } = ports
  const { knownGates: gates, own } = members
  const others = cluster.members.filter(({ node }) => node !== own.node).map(({ listen }) => listen)
  if (gates.length === 0 || (members.canAdopt && lacksControl(cluster))) {
    // Nobody gives ids out in a cluster without a control plane; by chance no two are equal.
    const member = { ...own, replica: asReplica(randomInt(2 ** 20, 2 ** 32)) }
    await Promise.all(others.map((listen) => tryCall(ports, listen, { call: 'introduce', member })))
    return { ...cluster, replica: member.replica, members: [...cluster.members, member] }
  }
  const request = { call: 'join', member: { ...own, replica: 1 }, gates }
  for (;;) {
    for (const listen of new Set([...found, ...others])) {
      const answer = await tryCall(ports, listen, request, joinTimeoutMs)
      if (answer !== null) return readBelonging(answer)
    }
    await pause(askAgainMs, undefined, { signal })
  }
}

/** @returns null after a failure, which is reported unless it may pass by itself or the node has closed. */
export function tryCall(
  { call, onProblem }: EntryPorts,
  ...given: Parameters<PeerNetwork['call']>
): Promise<ControlMap | null> {
  return call(...given).catch((error: unknown) => {
    const isLasting = error instanceof ClustorError && !error.retryable
    if (isLasting && error.code !== 'ERR_CLOSED') onProblem(error)
    return null
  })
}
