import type { ReplicaId } from '../../base/ids.js'
import type { Replica } from '../../replica/replica.js'

interface HandOverOptions {
  /** Open transactions may finish before a planned transfer, but not after a fault. */
  readonly isPlanned: boolean
  readonly isEligible?: (voter: ReplicaId) => Promise<boolean>
}

/** Moves the leadership away from a replica whose machine cannot serve. The successor is random, because it may have the same
 *  problem. Does nothing on a follower, or without a reachable voter that is eligible. @throws as `transferLeadership`. */
export async function handOver(
  replica: Replica,
  { isPlanned, isEligible = () => Promise.resolve(true) }: HandOverOptions,
): Promise<void> {
  const { role, voters, peers, replica: self } = replica.status()
  if (role !== 'leader') return
  const reachable = peers
    .filter(
      (peer) =>
        peer.replica !== self && voters.includes(peer.replica) && peer.isUnreachable !== true,
    )
    .map((peer) => peer.replica)
  const answers = await Promise.all(reachable.map(isEligible))
  const eligible = reachable.filter((_, at) => answers[at] === true)
  const successor = eligible[Math.floor(Math.random() * eligible.length)]
  if (successor !== undefined)
    await replica.transferLeadership(successor, isPlanned ? {} : { graceMs: 0 })
}
