/** Wakes the sleeping partitions that have work without a call: a timer, other circumstances, missed writes, a check that is due,
 *  or what an eviction has left undone. Near the node's limit of descriptors, it wakes only a few at a time. */
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { versionOfExisting } from '../../control-plane/control-state.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from '../control/authority.js'
import type { AnchorTable } from '../members/anchors.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import type { Circumstances } from './circumstances.js'

export interface WakeSchedulerPorts {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly members: ClusterMembers
  readonly authority: Authority
  readonly anchorTable: AnchorTable
  readonly host: Pick<PartitionHost, 'sleepers' | 'budget' | 'supervisor'>
  readonly isConnected: (replica: ReplicaId) => boolean
}

const lookMs = 250
/** All notes are read at most this often, and only after a change. */
const surveyMs = 1_000
/** Each member waits this much longer than the one before it, so that one of them campaigns. */
const staggerMs = 500
/** The first member wakes this long before a timer. */
const earlyMs = 1_000
/** Partitions that are awake for the wake scheduler at one time. Timers and the partitions that programs use are not counted. */
const visitsMax = 16
/** Near the limit, it visits one partition for so many descriptors of the limit. */
const descriptorsPerVisit = 128
/** The other members visit as many partitions, which open here too. */
const membersPerVisit = 3
/** For so long a visit is not evicted. One that stays awake for longer gives its place to the next. */
const visitMsMax = 10_000
/** The same while the node has no room, so that visits which can neither end nor be evicted do not take the callers' descriptors. */
const crowdedVisitMsMax = 300_000
/** A timer that has waited this long for room is reported. */
const lateMs = 5_000

export class WakeScheduler {
  readonly #ports: WakeSchedulerPorts
  readonly #circumstances: Circumstances
  /** When to wake each partition that has a timer, by the wall clock. */
  readonly #alarms = new Map<string, number>()
  /** From when each partition that has other work may be woken; the oldest first. */
  #waiting = new Map<string, number>()
  /** Those of them that do not merely repeat work which an eviction has left undone. */
  readonly #untried = new Set<string>()
  /** When each visit began, and each wake for a timer. */
  readonly #visits = new Map<string, number>()
  readonly #timerWakes = new Map<string, number>()
  #waitingTimerCount = 0
  /** Those that have fallen asleep since the last look. */
  readonly #fresh = new Set<string>()
  #surveyed = { basis: '', atMs: -Infinity, nextCheckMs: Infinity }

  constructor(ports: WakeSchedulerPorts, circumstances: Circumstances) {
    this.#ports = ports
    this.#circumstances = circumstances
    ports.host.sleepers.events.on('asleep', (name) => {
      this.#visits.delete(name)
      this.#timerWakes.delete(name)
      this.#waiting.delete(name)
      this.#untried.delete(name)
      this.#fresh.add(name)
    })
  }

  start(): void {
    this.#ports.tasks.every('wake sleeping partitions', lookMs, () => this.#look())
  }

  /** Wakes a partition as soon as few others are awake for the wake scheduler. */
  enqueue(name: string): void {
    if (!this.#waiting.has(name)) this.#waiting.set(name, performance.now())
  }

  /** How many partitions with a due timer it would wake now if it had room. */
  get demand(): number {
    return Math.min(visitsMax, this.#waitingTimerCount)
  }

  /** Whether it has woken the partition so recently that the work may not be done. */
  isVisiting(name: string): boolean {
    const sinceMs = this.#visits.get(name) ?? this.#timerWakes.get(name) ?? -Infinity
    return performance.now() < sinceMs + visitMsMax
  }

  /** Ends the visits that cannot go on, if other partitions wait for their first one. */
  endVisitsIf(isStuck: (name: string) => boolean): void {
    if (this.#untried.size === 0) return
    for (const name of this.#visits.keys()) if (isStuck(name)) this.#visits.delete(name)
  }

  /** The sleeping partitions whose timers wait for room, and when those were due. */
  lateTimers(): [name: string, dueMs: number][] {
    if (this.#waitingTimerCount === 0) return []
    return [...this.#alarms].filter(([, atMs]) => atMs + earlyMs + lateMs <= Date.now())
  }

  /** Whether this node comes first among the connected voters, and is not about to wake the partition anyway. */
  isResponsibleFor(name: string, note: SleepNote): boolean {
    const { members, isConnected } = this.#ports
    const rank = rankOf(members.self, note)
    const isPreceded = note.voters.some((voter) => rankOf(voter, note) < rank && isConnected(voter))
    return !isPreceded && !this.#waiting.has(name)
  }

  #look(): void {
    const { sleepers, budget, supervisor } = this.#ports.host
    const nowMs = performance.now()
    for (const name of this.#fresh) this.#examine(name, nowMs)
    this.#fresh.clear()
    sleepers.rewriteNotes()
    this.#survey(nowMs)
    const room = budget.roomFor('work') - supervisor.openSlots.demand
    const endedMs = nowMs - (room > 0 ? visitMsMax : crowdedVisitMsMax)
    for (const wakes of [this.#visits, this.#timerWakes])
      for (const [name, sinceMs] of wakes) if (sinceMs <= endedMs) wakes.delete(name)
    const few = Math.ceil((budget.use?.limit ?? Infinity) / descriptorsPerVisit)
    const share = Math.floor(room / membersPerVisit)
    const timerCount = this.#ringAlarms(Math.max(share, few - this.#timerWakes.size), nowMs)
    const countMax = Math.min(visitsMax, Math.max(few, share - timerCount))
    for (const [name, fromMs] of this.#waiting) {
      if (this.#visits.size >= countMax) return
      if (nowMs < fromMs) continue
      this.#waiting.delete(name)
      this.#untried.delete(name)
      if (!sleepers.isAsleep(name)) continue
      this.#visits.set(name, nowMs)
      sleepers.beginWake(name, 'work')
    }
  }

  /** @returns how many partitions it has woken. */
  #ringAlarms(countMax: number, nowMs: number): number {
    const { sleepers } = this.#ports.host
    const wallMs = Date.now()
    let count = 0
    this.#waitingTimerCount = 0
    for (const [name, atMs] of this.#alarms) {
      if (wallMs < atMs) continue
      if (count >= countMax && sleepers.isAsleep(name)) {
        this.#waitingTimerCount += 1
        continue
      }
      this.#alarms.delete(name)
      if (!sleepers.isAsleep(name)) continue
      count += 1
      this.#timerWakes.set(name, nowMs)
      sleepers.beginWake(name, 'work')
    }
    return count
  }

  #survey(nowMs: number): void {
    const { authority, anchorTable, members, host, isConnected } = this.#ports
    if (nowMs < this.#surveyed.atMs + surveyMs) return
    const connected = members.peers.map(({ replica }) => replica).filter(isConnected)
    const state = authority.currentState
    const basis = `${state && versionOfExisting(state)} ${anchorTable.revision} ${connected.join()}`
    if (basis === this.#surveyed.basis && Date.now() < this.#surveyed.nextCheckMs) return
    this.#surveyed = { basis, atMs: nowMs, nextCheckMs: Infinity }
    for (const [name] of host.sleepers.notes()) this.#examine(name, nowMs)
    // Each node begins with the partitions in which it comes first, so the nodes share a long list.
    this.#waiting = new Map([...this.#waiting].sort(([, a], [, b]) => a - b))
  }

  #examine(name: string, nowMs: number): void {
    const { host, config, members } = this.#ports
    const note = host.sleepers.noteOf(name)
    this.#alarms.delete(name)
    if (note === undefined) {
      // It has not been opened since the start.
      const created = host.supervisor.get(name)?.spec.created ?? 0
      const rank = (members.self + created) % membersPerVisit
      if (!host.sleepers.isAsleep(name)) return
      this.#waiting.set(name, nowMs + staggerMs * rank)
      this.#untried.add(name)
      return
    }
    const delayMs = staggerMs * rankOf(members.self, note)
    // A timer that did not fire while its partition was open takes its turn with the other work.
    if (note.timerMs !== null && note.owed?.duties.includes('timer') !== true)
      this.#alarms.set(name, note.timerMs - earlyMs + delayMs)
    const checkMs = note.checkedMs + config.options.scrubPassMs
    const isCheckDue = Date.now() >= checkMs
    if (!isCheckDue) this.#surveyed.nextCheckMs = Math.min(this.#surveyed.nextCheckMs, checkMs)
    const hasChanged = (this.#circumstances.of(name) ?? note.circumstances) !== note.circumstances
    // An evicted replica's note keeps the earlier circumstances.
    if (hasChanged && note.owed === undefined) this.#untried.add(name)
    if (!this.#waiting.has(name) && (isCheckDue || hasChanged || this.#hasWork(name, note)))
      this.#waiting.set(name, nowMs + delayMs)
  }

  #hasWork(name: string, note: SleepNote): boolean {
    if (note.distrust !== undefined || note.owed !== undefined) return true
    return note.members.some((member) => this.#isAhead(member, name, note))
  }

  /** This node's own anchor is ahead if its directory is an old copy. A member that is down could not give what it has. */
  #isAhead(member: ReplicaId, name: string, { created, anchor }: SleepNote): boolean {
    const { anchorTable, members, isConnected } = this.#ports
    const other = anchorTable.get(member, name)
    if (other?.created !== created) return false
    const isAhead = (other.epoch - anchor.epoch || other.index - anchor.index) > 0
    return isAhead && (member === members.self || isConnected(member))
  }
}

/** Partitions begin with different voters, which also spreads their leaders. Learners come last. */
function rankOf(self: ReplicaId, { voters, created }: SleepNote): number {
  const position = voters.indexOf(self)
  return position < 0 ? voters.length : (position + created) % voters.length
}
