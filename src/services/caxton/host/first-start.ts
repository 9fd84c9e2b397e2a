import { setTimeout as delay } from 'node:timers/promises'
import type { Partition, ReplicaId } from 'clustor'
import { advertisedCluster } from '../config/members.js'
import type { Settings } from '../config/settings.js'
import type { AgentMachine } from '../state/machine.js'

const pollMs = 100

/** A new cluster accepts no messages before `bootstrap_expect` nodes hold its log. The seed opens it by registering first.
 *  @throws (rejects) with the reason of the signal. */
export async function waitForFounders(
  partition: Partition<AgentMachine>,
  settings: Settings,
  signal: AbortSignal,
): Promise<void> {
  const expected = settings['coordination.cluster.bootstrap_expect']
  for (let round = 0, isTold = false; ; round += 1) {
    if (round > 0) await delay(pollMs, undefined, { signal })
    if (partition.readLocal(({ nodes }) => nodes.size).value > 0) return
    const { replica, role, configuration } = partition.status()
    // The oldest voter: the node that was started with `--bootstrap`, unless that one has lost its disk since.
    const seedReplica = Math.min(...configuration.incoming) as ReplicaId
    // The seed knows no API address yet, so it could not forward its registration to another leader.
    if (replica !== seedReplica && role === 'leader')
      await partition.transferLeadership(seedReplica).catch(() => undefined)
    if (replica !== seedReplica) continue
    const missing = expected - configuration.incoming.length
    if (missing <= 0) return
    if (isTold) continue
    const join = advertisedCluster(settings)
    console.log(`waiting for ${missing} more nodes: caxton server start --join ${join}`)
    isTold = true
  }
}
