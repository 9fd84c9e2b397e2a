import { setTimeout as delay } from 'node:timers/promises'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Partition } from '../../replica/replica.js'

/** How long a node that has handed over still says who leads now. */
const hintMs = 250
/** How long one replica may take to lead. */
const transferTimeoutMs = 1_000

/** Hands over everything that is led here, all at once, and stays long enough to tell clients where to go.
 *  @param timeoutMs after which the others elect somebody themselves. */
export async function handOver(partitions: readonly Partition[], timeoutMs: number): Promise<void> {
  const led = partitions.filter((partition) => heirOf(partition) !== null)
  if (led.length === 0) return
  const end = new AbortController()
  const late = delay(timeoutMs, undefined, { signal: end.signal }).catch(() => undefined)
  await Promise.race([late, Promise.all(led.map((each) => handOverOne(each, end.signal)))])
  end.abort()
  await delay(hintMs)
}

async function handOverOne(partition: Partition, signal: AbortSignal): Promise<void> {
  for (let to = heirOf(partition); to !== null && !signal.aborted; to = heirOf(partition)) {
    try {
      await partition.transferLeadership(to, { timeoutMs: transferTimeoutMs })
    } catch (error) {
      if (!(error instanceof ClustorError) || !error.retryable) return
      await delay(pauseAfter(error))
    }
  }
}

/** A leadership that has just begun says how long it must last. */
const pauseAfter = ({ fields: { remainingMs } }: ClustorError): number =>
  typeof remainingMs === 'number' ? remainingMs : 10

/** The other voter that has most of the log, of those that answer; null when this node does not lead, or nobody could. */
function heirOf(partition: Partition): ReplicaId | null {
  const { role, peers, replica: self } = partition.status()
  if (role !== 'leader') return null
  const able = peers.filter(
    ({ replica, learner, recentActive }) => replica !== self && !learner && recentActive,
  )
  return able.toSorted((a, b) => b.matchIndex - a.matchIndex)[0]?.replica ?? null
}
