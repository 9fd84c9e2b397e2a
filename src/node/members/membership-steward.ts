import { isDeepStrictEqual } from 'node:util'

import { handOver, nextMembershipStep } from '../../control-plane/membership-plan.js'
import type { LeaderView, WantedMembers } from '../../control-plane/membership-plan.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Timer, Timers } from '../../base/timers.js'
import type { MembershipChange } from '../../raft/membership.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Partition, Replica } from '../../replica/replica.js'
import type { StewardSource } from './membership-source.js'

/** What a steward needs from its node. */
export interface StewardPorts {
  readonly partitions: () => Iterable<Replica>
  readonly timers: Timers
  readonly source: () => StewardSource
  readonly isConnected: (replica: ReplicaId) => boolean
  /** Hears why a membership is not as wanted, once until the reason changes. */
  readonly onProblem: (error: ClustorError) => void
}

const lookMs = 100
/** Partitions that a look takes in, at most. */
const lookMax = 50
/** What lasts as long is told; learners need some time to catch up. */
const patienceMs = 5_000

interface Delay {
  readonly why: string
  readonly sinceMs: number
  told: boolean
}

/** Brings the membership of the partitions that this node leads to what is wanted, one change at a time. A leader that fails
 *  leaves the rest to the next one: what is wanted stays the same. */
export class MembershipSteward {
  readonly #ports: StewardPorts
  readonly #busy = new Set<string>()
  readonly #delays = new Map<string, Delay>()
  /** Silent partitions that are as wanted, and by which revision. */
  readonly #settled = new WeakMap<Partition, number>()
  #timer: Timer
  /** Where the next look begins. */
  #position = 0

  constructor(ports: StewardPorts) {
    this.#ports = ports
    this.#timer = ports.timers.after(lookMs, () => this.#look())
  }

  /** Why the membership of a partition that this node leads is not as wanted yet; null when it is. */
  whyNot(partition: string): string | null {
    return this.#delays.get(partition)?.why ?? null
  }

  close(): void {
    this.#timer.cancel()
  }

  #look(): void {
    this.#timer = this.#ports.timers.after(lookMs, () => this.#look())
    for (const partition of this.#due()) {
      if (this.#busy.has(partition.name)) continue
      const status = partition.status()
      const wanted = status.role === 'leader' ? this.#ports.source().wanted(status) : null
      if (wanted === null) this.#delays.delete(partition.name)
      else this.#advance(partition, status, wanted)
    }
  }

  /** All of them when they are few; of thousands some at a time, and always those that are not as wanted. */
  #due(): readonly Partition[] {
    const all = [...this.#ports.partitions()].filter((each) => this.#mayDiffer(each))
    if (all.length <= lookMax) return all
    const start = this.#position % all.length
    this.#position = start + lookMax
    return all.filter(
      ({ name }, at) => (at >= start && at < start + lookMax) || this.#delays.has(name),
    )
  }

  #mayDiffer(partition: Replica): boolean {
    const { leads, rests } = partition.activity
    if (!leads) return this.#delays.has(partition.name)
    if (!rests) this.#settled.delete(partition)
    return (
      (this.#settled.get(partition) ?? -1) !== this.#ports.source().revisionOf?.(partition.name)
    )
  }

  #advance(partition: Partition, status: PartitionStatus, wanted: WantedMembers): void {
    const { isConnected } = this.#ports
    const source = this.#ports.source()
    const [view, idle] = [leaderView(status, isConnected), source.idle()]
    const next = nextMembershipStep(view, wanted)
    const step = next.kind === 'change' ? next : (handOver(view, idle) ?? next)
    switch (step.kind) {
      case 'settled':
        // A drained leader goes on looking for an heir.
        if (!idle.includes(view.self))
          this.#settled.set(partition, source.revisionOf?.(partition.name) ?? 0)
        this.#delays.delete(partition.name)
        return
      case 'wait':
        this.#delay(partition.name, progressOf(step.late ?? [], status) ?? step.why)
        return
      case 'change':
        this.#run(partition, () => this.#change(partition, status, step.change))
        return
      case 'hand-over':
        this.#run(partition, () => partition.transferLeadership(step.to))
    }
  }

  async #change(
    partition: Partition,
    status: PartitionStatus,
    change: MembershipChange,
  ): Promise<void> {
    if (change.changes.some(({ kind }) => kind === 'add-voter')) {
      await this.#ports.source().beforePromotion?.(status)
      // The step was planned for the members as they were.
      if (!isDeepStrictEqual(basisOf(partition.status()), basisOf(status))) return
    }
    await partition.changeMembership(this.#withContext(change))
    if (change.changes.some(({ kind }) => kind !== 'add-learner')) await storeCommitIndex(partition)
  }

  #withContext(change: MembershipChange): MembershipChange {
    const [added] = change.changes.filter(({ kind }) => kind === 'add-learner')
    const context = added && this.#ports.source().contextOf?.(added.id)
    return context === undefined ? change : { ...change, context }
  }

  #run(partition: Partition, act: () => Promise<unknown>): void {
    const { name } = partition
    this.#busy.add(name)
    act()
      .catch((error: unknown) => {
        // Another leader, another change under way, a leadership that has just begun: the next look finds out.
        const isPassing =
          error instanceof ClustorError &&
          error.retryable &&
          error.code !== 'ERR_CONTROL_UNAVAILABLE'
        if (!isPassing) this.#delay(name, messageOf(error))
      })
      .finally(() => this.#busy.delete(name))
  }

  #delay(partition: string, why: string): void {
    const known = this.#delays.get(partition)
    if (known?.why !== why) {
      this.#delays.set(partition, { why, sinceMs: this.#ports.timers.now(), told: false })
    } else if (!known.told && this.#ports.timers.now() - known.sinceMs > patienceMs) {
      known.told = true
      const message = `the members of partition ${partition} have not reached their target: ${why}`
      this.#ports.onProblem(new ClustorError('ERR_MEMBERSHIP_BUSY', message))
    }
  }
}

/** Commits an entry without effect (there is no session 0). A commit index reaches a disk only with the next entry, and a replica that
 *  restarts without it would ask for the vote of a member that is gone, or not for that of a new one. */
export const storeCommitIndex = (partition: Partition): Promise<void> =>
  partition.closeSession(asIndex(0))

const basisOf = ({ term, configuration }: PartitionStatus): object => ({ term, configuration })

/** How far those are that others wait for, in the words of people; null for nobody. */
function progressOf(
  late: readonly ReplicaId[],
  { peers, lastIndex }: PartitionStatus,
): string | null {
  const sentences = peers
    .filter(({ replica }) => late.includes(replica))
    .map(({ replica, node, state, matchIndex, pendingSnapshotIndex, recentActive }) => {
      const name = node ?? `replica ${replica}`
      if (!recentActive && state !== 'snapshot') return `${name} does not answer`
      return state === 'snapshot'
        ? `${name} is receiving the snapshot of entry ${pendingSnapshotIndex}`
        : `${name} has ${matchIndex} of ${lastIndex} entries`
    })
  return sentences.length === 0 ? null : sentences.join('; ')
}

/** What a leader sees of its partition. Nobody is heard of in a silent one: there a connection has to do. */
export const leaderView = (
  { replica, configuration, lastIndex, peers, quiesced }: PartitionStatus,
  isConnected: (replica: ReplicaId) => boolean,
): LeaderView => ({
  self: replica,
  configuration,
  lastIndex,
  peers: peers.map((peer) => ({
    replica: peer.replica,
    matchIndex: peer.matchIndex,
    isActive: peer.recentActive || (quiesced && isConnected(peer.replica)),
    isUnreachable: peer.isUnreachable === true,
  })),
})
