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
import { WatchedReplicas } from '../common/watched-replicas.js'
import { Absences } from './absences.js'
import type { StewardSource } from './membership-source.js'

/** What a steward needs from its node. */
export interface StewardPorts {
  readonly timers: Timers
  readonly source: () => StewardSource
  readonly isConnected: (replica: ReplicaId) => boolean
  /** Hears why a membership is not as wanted, once until the reason changes. */
  readonly onProblem: (error: ClustorError) => void
}

const lookMs = 100
/** Partitions that a look takes in, at most. */
const lookMax = 50
/** A partition that is as wanted and has applied entries is examined again after this time. */
const writtenLookMs = 2_000
/** What lasts as long is told; learners need some time to catch up. */
const patienceMs = 5_000

interface Delay {
  readonly why: string
  readonly sinceMs: number
  told: boolean
}

interface Tended {
  readonly replica: Replica
  isBusy: boolean
  delay: Delay | null
  /** Null while its members are as wanted. */
  absences: Absences | null
  /** The circumstances in which its members were last found as wanted, and how far it had applied then. */
  settled: { readonly at: string; readonly appliedIndex: number; readonly atMs: number } | null
}

/** Brings the membership of the partitions that this node leads to what is wanted, one change at a time. A leader that fails
 *  leaves the rest to the next one: what is wanted stays the same. */
export class MembershipSteward {
  readonly #ports: StewardPorts
  readonly #tended = new WatchedReplicas<Tended>(() => undefined)
  readonly #startMs: number
  #timer: Timer
  #generation: string | undefined

  constructor(ports: StewardPorts) {
    this.#ports = ports
    this.#startMs = ports.timers.now()
    this.#timer = ports.timers.after(lookMs, () => this.#look())
  }

  add(replica: Replica): void {
    this.#tended.add({ replica, isBusy: false, delay: null, absences: null, settled: null })
  }

  /** Why the membership of a partition that this node leads is not as wanted yet; null when it is. */
  whyNot(partition: string): string | null {
    return this.#tended.get(partition)?.delay?.why ?? null
  }

  close(): void {
    this.#timer.cancel()
  }

  /** Of thousands it examines some at a time, and always those that are not as wanted. */
  #look(): void {
    this.#timer = this.#ports.timers.after(lookMs, () => this.#look())
    const generation = this.#ports.source().generation?.()
    if (generation !== this.#generation) this.#tended.markAll()
    this.#generation = generation
    const examined: Tended[] = []
    let count = 0
    for (const tended of this.#tended.takeChanged()) {
      const due = this.#whenDue(tended)
      if (due === 'now' && (tended.delay !== null || count++ < lookMax)) examined.push(tended)
      else if (due !== 'never') this.#tended.mark(tended)
    }
    for (const tended of examined) {
      // After those that had to wait.
      this.#tended.mark(tended)
      this.#examine(tended)
    }
  }

  /** `never`: not before the replica or the source changes. */
  #whenDue(tended: Tended): 'now' | 'later' | 'never' {
    const { replica, settled, isBusy } = tended
    if (isBusy) return 'later'
    if (replica.leadingTerm === 0) {
      tended.delay = null
      return 'never'
    }
    if (settled === null || settled.at !== this.#circumstancesOf(replica)) return 'now'
    if (settled.appliedIndex === replica.readLocal(() => null).appliedIndex) return 'never'
    return this.#ports.timers.now() < settled.atMs + writtenLookMs ? 'later' : 'now'
  }

  /** Null if the source cannot tell when its wish changes. */
  #circumstancesOf({ name, term, membershipChangeCount }: Replica): string | null {
    const revision = this.#ports.source().revisionOf?.(name)
    return revision === undefined ? null : `${term} ${membershipChangeCount} ${revision}`
  }

  #examine(tended: Tended): void {
    const status = tended.replica.status()
    const wanted = status.role === 'leader' ? this.#ports.source().wanted(status) : null
    tended.settled = null
    if (wanted === null) tended.delay = tended.absences = null
    else this.#advance(tended, status, wanted)
  }

  #advance(tended: Tended, status: PartitionStatus, wanted: WantedMembers): void {
    const { isConnected, source, timers } = this.#ports
    const { replica: partition } = tended
    const [view, idle] = [leaderView(status, isConnected), source().idle()]
    if (tended.absences?.term !== status.term)
      tended.absences = new Absences(status.term, this.#startMs, isConnected)
    const absent = tended.absences.update(view, timers.now())
    const next = nextMembershipStep({ ...view, absent }, wanted)
    const step = next.kind === 'change' ? next : (handOver(view, idle) ?? next)
    switch (step.kind) {
      case 'settled': {
        const at = this.#circumstancesOf(partition)
        // A drained leader goes on looking for an heir.
        if (at !== null && !idle.includes(view.self))
          tended.settled = { at, appliedIndex: status.appliedIndex, atMs: timers.now() }
        tended.delay = tended.absences = null
        return
      }
      case 'wait':
        this.#delay(tended, progressOf(step.late ?? [], status) ?? step.why)
        return
      case 'change':
        this.#run(tended, () => this.#change(partition, status, step.change))
        return
      case 'hand-over':
        this.#run(tended, () => partition.transferLeadership(step.to))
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

  #run(tended: Tended, act: () => Promise<unknown>): void {
    tended.isBusy = true
    act()
      .catch((error: unknown) => {
        // Another leader, another change under way, a leadership that has just begun: the next look finds out.
        const isPassing =
          error instanceof ClustorError &&
          error.retryable &&
          error.code !== 'ERR_CONTROL_UNAVAILABLE'
        if (!isPassing) this.#delay(tended, messageOf(error))
      })
      .finally(() => (tended.isBusy = false))
  }

  #delay(tended: Tended, why: string): void {
    const known = tended.delay
    if (known?.why !== why) {
      tended.delay = { why, sinceMs: this.#ports.timers.now(), told: false }
    } else if (!known.told && this.#ports.timers.now() - known.sinceMs > patienceMs) {
      known.told = true
      const message = `the members of partition ${tended.replica.name} have not reached their target: ${why}`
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
