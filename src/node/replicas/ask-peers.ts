/** What a node asks the others about a partition that it cannot run itself. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { Creation } from './copies.js'

export interface Peers extends Pick<PeerNetwork, 'call'> {
  readonly members: ClusterMembers
  readonly onProblem: (error: ClustorError) => void
}

/** `closed`: a log whose contents the node cannot tell yet. `unknown`: the node's version does not answer the question. */
export type CopyState =
  'none' | 'empty' | 'filled' | 'closed' | 'trashed' | 'unknown' | 'unreachable'

const askAgainMs = 250
/** A leader that has lost its majority answers nothing. */
const leaderTimeoutMs = 3_000
/** Nodes that start together are no reason to say anything. */
const quietRounds = 12

/** Asks all other nodes, again and again, until the leader among them has answered.
 *  @param onWait hears why it takes long. @throws the reason of the signal. */
export async function askLeader(
  { members, call }: Peers,
  request: ControlMap & { readonly partition: string },
  signal: AbortSignal,
  onWait: (why: string) => void = () => undefined,
): Promise<ControlMap> {
  for (;;) {
    let why = `no leader of ${request.partition} responds; a majority of the members must be running, not counting this node`
    for (const { address } of members.peers) {
      try {
        return await call(address, request, leaderTimeoutMs)
      } catch (error) {
        signal.throwIfAborted()
        if (error instanceof ClustorError && error.effect === 'later') why = error.message
      }
    }
    onWait(why)
    await pause(askAgainMs, undefined, { signal }).catch(() => signal.throwIfAborted())
  }
}

/** Has a leader of at least that epoch remove this replica.
 *  @returns an index behind everything that the replica had acknowledged, and the leader's epoch and term (0 from an older version). */
export async function requestRelease(
  peers: Peers,
  { name, created, epochMin }: Creation & { readonly epochMin: number },
  signal: AbortSignal,
  onWait?: (why: string) => void,
): Promise<{ readonly index: LogIndex; readonly epoch: number; readonly term: number }> {
  const replica = peers.members.self
  const request = { call: 'release', partition: name, replica, created, epochMin }
  const answer = await askLeader(peers, request, signal, onWait)
  const [epoch, term] = [Number(answer['epoch'] ?? 0), Number(answer['term'] ?? 0)]
  return { index: asIndex(readInteger(answer, 'index')), epoch, term }
}

export function askForCopies(
  { members, call }: Peers,
  { name: partition, created }: Creation,
): Promise<CopyState[]> {
  const asked = members.peers.map(({ address }) =>
    call(address, { call: 'copy', partition, created }).then(
      ({ state }) => state as CopyState,
      (error: unknown) =>
        error instanceof ClustorError && error.code === 'ERR_PROTOCOL' ? 'unknown' : 'unreachable',
    ),
  )
  return Promise.all(asked)
}

/** Waits until some node has entries of a partition, or all have none. @throws the reason of the signal. */
export async function findOtherCopies(
  peers: Peers,
  creation: Creation,
  signal: AbortSignal,
): Promise<'some' | 'none'> {
  for (let round = 1; ; round++) {
    const states = await askForCopies(peers, creation)
    if (states.some((state) => state === 'filled' || state === 'unknown')) return 'some'
    if (states.every((state) => state === 'none' || state === 'empty')) return 'none'
    if (round === quietRounds) {
      const partition = creation.name
      const message = `the log of partition ${partition} is missing on this node; start the other nodes, which give it back or confirm that none has it`
      peers.onProblem(new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } }))
    }
    await pause(askAgainMs, undefined, { signal }).catch(() => signal.throwIfAborted())
  }
}
