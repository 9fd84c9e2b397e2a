/** Wakes the sleeping partitions that have work without a call: a timer, other circumstances, missed writes, or a check that is due. */
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { versionOfExisting } from '../../control-plane/control-state.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from '../control/authority.js'
import type { AnchorTable } from '../members/anchors.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { Sleepers } from '../partitions/sleepers.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import type { Circumstances } from './circumstances.js'

export interface PatrolPorts {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly members: ClusterMembers
  readonly authority: Authority
  readonly anchorTable: AnchorTable
  readonly sleepers: Sleepers
  readonly isConnected: (replica: ReplicaId) => boolean
}

const lookMs = 250
/** All notes are read at most this often, and only after a change. */
const surveyMs = 1_000
/** Each member waits this much longer than the one before it, so that one of them campaigns. */
const staggerMs = 500
/** The first member wakes this long before a timer. */
const earlyMs = 1_000
/** Partitions that are awake for the patrol at one time. Timers and the partitions that programs use are not counted. */
const visitsMax = 16
/** One that stays awake for longer gives its place to the next. */
const visitMsMax = 10_000

export class Patrol {
  readonly #ports: PatrolPorts
  readonly #circumstances: Circumstances
  /** When to wake each partition that has a timer, by the wall clock. */
  readonly #alarms = new Map<string, number>()
  /** From when each partition that has other work may be woken; the oldest first. */
  #waiting = new Map<string, number>()
  /** Until when each visit counts. */
  readonly #visits = new Map<string, number>()
  /** Those that have fallen asleep since the last look. */
  readonly #fresh = new Set<string>()
  #surveyed = { basis: '', atMs: -Infinity, nextCheckMs: Infinity }

  constructor(ports: PatrolPorts, circumstances: Circumstances) {
    this.#ports = ports
    this.#circumstances = circumstances
    ports.sleepers.events.on('asleep', (name) => {
      this.#visits.delete(name)
      this.#waiting.delete(name)
      this.#fresh.add(name)
    })
  }

  start(): void {
    this.#ports.tasks.every('wake sleeping partitions', lookMs, () => this.#look())
  }

  /** Wakes a partition as soon as few others are awake for the patrol. */
  enqueue(name: string): void {
    this.#waiting.set(name, performance.now())
  }

  /** Whether this node comes first among the connected voters, and is not about to wake the partition anyway. */
  isResponsibleFor(name: string, note: SleepNote): boolean {
    const { members, isConnected } = this.#ports
    const rank = rankOf(members.self, note)
    const isPreceded = note.voters.some((voter) => rankOf(voter, note) < rank && isConnected(voter))
    return !isPreceded && !this.#waiting.has(name)
  }

  #look(): void {
    const { sleepers } = this.#ports
    const nowMs = performance.now()
    for (const name of this.#fresh) this.#examine(name, nowMs)
    this.#fresh.clear()
    sleepers.rewriteNotes()
    this.#ringAlarms()
    this.#survey(nowMs)
    for (const [name, untilMs] of this.#visits) if (nowMs >= untilMs) this.#visits.delete(name)
    for (const [name, fromMs] of this.#waiting) {
      if (this.#visits.size >= visitsMax) return
      if (nowMs < fromMs) continue
      this.#waiting.delete(name)
      if (sleepers.noteOf(name) === undefined) continue
      this.#visits.set(name, nowMs + visitMsMax)
      sleepers.beginWake(name, 'work')
    }
  }

  #ringAlarms(): void {
    const wallMs = Date.now()
    for (const [name, atMs] of this.#alarms) {
      if (wallMs < atMs) continue
      this.#alarms.delete(name)
      this.#ports.sleepers.beginWake(name, 'work')
    }
  }

  #survey(nowMs: number): void {
    const { authority, anchorTable, members, sleepers, isConnected } = this.#ports
    if (nowMs < this.#surveyed.atMs + surveyMs) return
    const connected = members.peers.map(({ replica }) => replica).filter(isConnected)
    const state = authority.currentState
    const basis = `${state && versionOfExisting(state)} ${anchorTable.revision} ${connected.join()}`
    if (basis === this.#surveyed.basis && Date.now() < this.#surveyed.nextCheckMs) return
    this.#surveyed = { basis, atMs: nowMs, nextCheckMs: Infinity }
    for (const [name] of sleepers.notes()) this.#examine(name, nowMs)
    // Each node begins with the partitions in which it comes first, so the nodes share a long list.
    this.#waiting = new Map([...this.#waiting].sort(([, a], [, b]) => a - b))
  }

  #examine(name: string, nowMs: number): void {
    const { sleepers, config, members } = this.#ports
    const note = sleepers.noteOf(name)
    this.#alarms.delete(name)
    if (note === undefined) return
    const delayMs = staggerMs * rankOf(members.self, note)
    if (note.timerMs !== null) this.#alarms.set(name, note.timerMs - earlyMs + delayMs)
    const checkMs = note.checkedMs + config.options.scrubPassMs
    const isCheckDue = Date.now() >= checkMs
    if (!isCheckDue) this.#surveyed.nextCheckMs = Math.min(this.#surveyed.nextCheckMs, checkMs)
    if (!this.#waiting.has(name) && (isCheckDue || this.#hasWork(name, note)))
      this.#waiting.set(name, nowMs + delayMs)
  }

  #hasWork(name: string, note: SleepNote): boolean {
    const circumstances = this.#circumstances.of(name) ?? note.circumstances
    if (note.distrust !== undefined || circumstances !== note.circumstances) return true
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
