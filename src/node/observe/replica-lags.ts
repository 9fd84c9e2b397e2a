import type { PartitionStatus } from '../../replica/status/partition-status.js'
import { LagClock } from '../../telemetry/lag-clock.js'

interface Clocks {
  readonly term: number
  readonly log: LagClock
  readonly commit: LagClock
}

/** How far the replicas and state machines of a node's partitions are behind, in time. */
export class ReplicaLags {
  #clocks = new Map<string, Clocks>()
  #nowMs = 0

  note(partitions: readonly PartitionStatus[], nowMs: number): void {
    const before = this.#clocks
    this.#clocks = new Map()
    this.#nowMs = nowMs
    for (const {
      partition,
      role,
      term,
      peers,
      lastIndex,
      commitIndex,
      appliedIndex,
    } of partitions) {
      const slowest = Math.min(lastIndex, ...peers.map(({ matchIndex }) => matchIndex))
      if (role === 'stopped' || (slowest === lastIndex && appliedIndex >= commitIndex)) continue
      const known = before.get(partition)
      // A new leader does not know yet what its followers have.
      const log = known?.term === term ? known.log : new LagClock()
      const commit = known?.commit ?? new LagClock()
      log.note(lastIndex, slowest, nowMs)
      commit.note(commitIndex, appliedIndex, nowMs)
      this.#clocks.set(partition, { term, log, commit })
    }
  }

  replicaLagMs(partition: string, matchIndex: number): number {
    return this.#clocks.get(partition)?.log.lagMsOf(matchIndex, this.#nowMs) ?? 0
  }

  applyLagMs({ partition, appliedIndex }: PartitionStatus): number {
    return this.#clocks.get(partition)?.commit.lagMsOf(appliedIndex, this.#nowMs) ?? 0
  }
}
