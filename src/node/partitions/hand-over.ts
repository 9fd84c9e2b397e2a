import { setTimeout as delay } from 'node:timers/promises'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { PeerProgress } from '../../replica/status/partition-status.js'
import type { Partition } from '../../replica/replica.js'

/** How long a node that has handed over still says who leads now. */
const hintMs = 250
/** How long one replica may take to lead. */
const transferTimeoutMs = 1_000
const retryMs = 10

/** Hands over everything that is led here, all at once, and stays long enough to tell clients where to go.
 *  @param timeoutMs after which the others elect somebody themselves. Open transactions get half of it to finish. */
export async function handOver(partitions: readonly Partition[], timeoutMs: number): Promise<void> {
  const led = partitions.filter((partition) => canHandOver(partition))
  if (led.length === 0) return
  const graceEndMs = performance.now() + timeoutMs / 2
  const end = new AbortController()
  const late = delay(timeoutMs, undefined, { signal: end.signal }).catch(() => undefined)
  await Promise.race([
    late,
    Promise.all(led.map((each) => handOverOne(each, graceEndMs, end.signal))),
  ])
  end.abort()
  await delay(hintMs)
}

async function handOverOne(
  partition: Partition,
  graceEndMs: number,
  signal: AbortSignal,
): Promise<void> {
  const failures = new Map<ReplicaId, number>()
  while (!signal.aborted && canHandOver(partition)) {
    const to = heirOf(partition, failures)
    const graceMs = Math.max(0, Math.floor(graceEndMs - performance.now()))
    try {
      if (to === null) await delay(retryMs)
      else
        await partition.transferLeadership(to, { graceMs, timeoutMs: graceMs + transferTimeoutMs })
    } catch (error) {
      if (!(error instanceof ClustorError) || !error.retryable) return
      if (to !== null && error.code !== 'ERR_TRANSFER_TOO_SOON')
        failures.set(to, (failures.get(to) ?? 0) + 1)
      await delay(pauseAfter(error))
    }
  }
}

/** A leadership that has just begun says how long it must last. */
const pauseAfter = ({ fields: { remainingMs } }: ClustorError): number =>
  typeof remainingMs === 'number' ? remainingMs : retryMs

/** Empty unless this node leads. */
function otherVoters(partition: Partition): PeerProgress[] {
  const { role, peers, replica: self } = partition.status()
  return role === 'leader'
    ? peers.filter(({ replica, learner }) => replica !== self && !learner)
    : []
}

/** Whether another voter answers, or the election is so recent that none could yet. */
function canHandOver(partition: Partition): boolean {
  const voters = otherVoters(partition)
  const isJustElected = voters.length > 0 && voters.every(({ matchIndex }) => matchIndex === 0)
  return isJustElected || voters.some(({ recentActive }) => recentActive)
}

/** The voter most likely to take over; null when none answers. A node that has stopped counts as active for up to two election
 *  timeouts, so failed attempts and lost connections (which end the `replicate` state) weigh more than the length of the log. */
function heirOf(partition: Partition, failures: ReadonlyMap<ReplicaId, number>): ReplicaId | null {
  const failed = ({ replica }: PeerProgress): number => failures.get(replica) ?? 0
  const replicates = ({ state }: PeerProgress): number => Number(state === 'replicate')
  const [heir] = otherVoters(partition)
    .filter(({ recentActive }) => recentActive)
    .toSorted(
      (a, b) =>
        failed(a) - failed(b) || replicates(b) - replicates(a) || b.matchIndex - a.matchIndex,
    )
  return heir?.replica ?? null
}
