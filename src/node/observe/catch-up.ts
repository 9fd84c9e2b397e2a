/** Whether the replicas with which a node has started have caught up, so that the next node may be stopped (docs/management.md, "Readiness"). */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

import { Backoff } from '../../base/backoff.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Partition } from '../../replica/replica.js'
import type { CatchUpFacts } from '../../telemetry/facts.js'
import type { Reconciler } from '../control/reconciler.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PartitionEvents } from '../partitions/host-ports.js'
import type { PartitionHost } from '../partitions/partition-host.js'

export interface CatchUpPorts {
  readonly host: Pick<PartitionHost, 'get' | 'supervisor' | 'sleepers'>
  readonly members: Pick<ClusterMembers, 'hasControl'>
  readonly events: PartitionEvents
  readonly reconciler: Pick<Reconciler, 'expected'>
}

interface Progress {
  /** Its log was empty when it was opened. */
  isEmptied: boolean
  /** It has applied what its leader had committed at some time after the start. */
  hasEntries: boolean
  /** The read that is finding that out. */
  read?: Promise<boolean> | undefined
}

const retryMs = 100
const settleMs = 250
const readTimeouts = { msMin: 10_000, msMax: 3_600_000 }

/** A partition counts until it has caught up once. Those that are placed on the node later do not count. */
export class CatchUp {
  readonly #ports: CatchUpPorts
  readonly #waiting = new Map<string, Progress>()
  #isStarting = true

  constructor(ports: CatchUpPorts) {
    this.#ports = ports
    ports.events.on('opened', (replica) => this.#opened(replica))
    ports.events.on('started', () => this.#started())
    ports.events.on('closed', (name) => this.#waiting.delete(name))
    ports.host.sleepers.events.on('asleep', (name) => this.#asleep(name))
  }

  /** A sleeper counts only if it is found to need a new copy, or has not been opened, before the node has caught up. */
  #asleep(name: string): void {
    const isAtStart = this.#isStarting || this.#waiting.size > 0
    const partition = this.#ports.host.supervisor.get(name)
    if (isAtStart && (partition?.distrust || partition?.sleeper?.note === null))
      this.#waiting.set(name, { isEmptied: true, hasEntries: false })
  }

  #opened(replica: Partition): void {
    // Without a control plane, a program opens its partitions whenever it likes.
    const isAtStart = this.#isStarting || !this.#ports.members.hasControl
    if (!isAtStart && !this.#waiting.has(replica.name)) return
    const { lastIndex, abstains } = replica.status()
    const progress = { isEmptied: lastIndex === 0 || abstains, hasEntries: false }
    this.#waiting.set(replica.name, progress)
    // It fails only when the replica closes.
    this.#follow(replica, progress).catch(() => undefined)
  }

  #started(): void {
    for (const name of this.#ports.host.supervisor.opening()) {
      this.#waiting.set(name, { isEmptied: true, hasEntries: false })
    }
    this.#isStarting = false
  }

  /** Gives replicas that have just met their leader a moment: one that lacks nothing needs a round trip to find that out. */
  async settle(): Promise<void> {
    const reads = [...this.#waiting.values()].flatMap(({ read }) => read ?? [])
    if (reads.length === 0) return
    await Promise.race([Promise.all(reads), pause(settleMs)])
    await nextTurn()
  }

  /** The replicas that keep the node from being ready. */
  facts(): CatchUpFacts[] {
    const { host } = this.#ports
    if (this.#waiting.size === 0) return []
    const repaired = new Set(host.supervisor.repairs().map(({ partition }) => partition))
    return [...this.#waiting].flatMap(([partition, progress]) => {
      const status = host.get(partition)?.status()
      if (status === undefined) {
        if (repaired.has(partition)) return { partition, lag: 'it is waiting for a new copy' }
        const isDeferred = host.supervisor.get(partition)?.sleeper?.note === null
        return isDeferred ? { partition, lag: 'it is waiting for descriptors' } : []
      }
      // Other reasons cover an intact replica that cannot catch up, and a new partition that has yet to elect a leader.
      const isCutOff = status.leader === null || status.role === 'stopped'
      const isIntact = !progress.isEmptied || (isVoter(status) && !status.abstains)
      const lag = isCutOff && isIntact ? null : this.#lagOf(status, progress)
      return lag === null ? [] : { partition, lag }
    })
  }

  async #follow(replica: Partition, progress: Progress): Promise<void> {
    // Each attempt aims at a newer index, which a replica far behind a busy leader needs longer to reach.
    const timeouts = new Backoff(readTimeouts)
    while (this.#waiting.get(replica.name) === progress) {
      const status = replica.status()
      if (status.role === 'stopped') return
      if (status.leader !== null && !progress.hasEntries) {
        progress.read = reachesLeader(replica, timeouts.next())
        progress.hasEntries = await progress.read
        progress.read = undefined
      } else if (this.#lagOf(status, progress) === null) this.#waiting.delete(replica.name)
      else await replica.nextChange()
    }
  }

  /** What a replica lacks; null when it has caught up. */
  #lagOf(status: PartitionStatus, { isEmptied, hasEntries }: Progress): string | null {
    const { replica, configuration, snapshots, abstains } = status
    const wanted = this.#ports.reconciler.expected(status)
    const isWanted = (id: typeof replica): boolean =>
      wanted === null || wanted.voters.includes(id) || wanted.learners.includes(id)
    if (!isWanted(replica)) return null
    if ((snapshots?.incoming ?? null) !== null) return 'it is receiving a snapshot'
    if (!hasEntries || abstains) return 'it lacks committed entries'
    if (wanted?.voters.includes(replica) !== true) return null
    if (!isVoter(status)) return 'it does not vote yet'
    // The lost replica that this one replaces raises the majority for as long as it counts.
    const isSettled = configuration.outgoing.length === 0 && configuration.incoming.every(isWanted)
    return isEmptied && !isSettled ? 'the replica that it replaces is still a voter' : null
  }
}

const isVoter = ({ replica, configuration }: PartitionStatus): boolean =>
  configuration.incoming.includes(replica)

/** A heartbeat reports only as much as the follower holds. A linearizable read asks the leader for its commit index, and waits for it. */
function reachesLeader(replica: Partition, timeoutMs: number): Promise<boolean> {
  return replica
    .read(() => true, { anywhere: true, readGate: 'quorum', timeoutMs })
    .catch(() => pause(retryMs, false, { ref: false }))
}
