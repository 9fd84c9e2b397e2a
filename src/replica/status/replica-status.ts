import type { Applier } from '../../apply/applier.js'
import type { StateMachine } from '../../apply/state-machine.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { ReplicaOptions } from '../replica-options.js'
import type { Snapshots } from '../snapshots/snapshots.js'
import { buildStatus } from './partition-status.js'
import type { PartitionStatus } from './partition-status.js'

interface ReplicaParts<Machine extends StateMachine> {
  readonly options: ReplicaOptions<Machine>
  readonly loop: ReplicaLoop
  readonly applier: Applier
  readonly snapshots: Snapshots | null
}

/** Collects the status of a running replica from its parts. */
export function statusOf<Machine extends StateMachine>({
  options,
  loop,
  applier,
  snapshots,
}: ReplicaParts<Machine>): PartitionStatus {
  const { log, settings, addressOf } = options
  const { proposals, admission, reads, stopError, diskError } = loop
  return buildStatus({
    partition: options.name,
    history: options.history?.(),
    machine: options.machine,
    core: loop.coreStatus(),
    log: log.status(),
    snapshots: snapshots?.status() ?? null,
    tickMs: settings.tickMs,
    pending: {
      waitingProposals: proposals.waitingCount,
      inFlightProposals: proposals.inFlightCount,
      reads: reads.pendingCount,
      writes: loop.pendingWriteCount,
    },
    flow: admission.credits,
    leaderlessMs: loop.leaderless.forMs,
    sessions: applier.sessions.count,
    fence: applier.fence,
    stalls: loop.clock.stallCount,
    replacedLeader: loop.replacement.last,
    stopError,
    diskError: diskError ?? snapshots?.shortage ?? null,
    nameOf: (replica) => addressOf(replica)?.node ?? null,
  })
}
