/** The replicas that a node leaves closed until they are needed (docs/explanation/sleep.md).
 *
 *  For Raft, sleep is a restart: terms, votes and entries are durable, a closed replica answers nothing, and waking runs every check of
 *  a start. So no decision about sleep can cost more than time. */
import { EventEmitter } from 'node:events'
import path from 'node:path'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { Replica } from '../../replica/replica.js'
import { asClustorError } from '../../replica/stop-errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { AnchorRow } from '../members/anchors.js'
import type { LogRepair } from '../replicas/repairs.js'
import {
  discardSleepNote,
  hasSleepNote,
  readSleepNote,
  writeSleepNote,
} from '../replicas/sleep-note.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import type { PartitionHostPorts } from './host-ports.js'
import type { RunningPartition } from './running-partition.js'
import { assertHasKeys, findLogKeys, retiresKeys } from './sleeper-keys.js'
import type { NeededKeys } from './sleeper-keys.js'
import { SleepingService } from './sleeping-service.js'

/** `use`: a program's call. `work`: the node's own, or an operator's. `peer`: another replica is awake, and campaigns or leads. */
export type WakeCause = 'use' | 'work' | 'peer'

interface Sleeper {
  note: SleepNote
  /** Ends when its replica has closed, and its note is written. It never rejects. */
  idle: Promise<void>
  service: SleepingService | null
  wake: Wake | null
}

interface Wake {
  readonly sinceMs: number
  cause: WakeCause
  /** From then on the keeper may open it. */
  isReleased: boolean
  /** Resolves when the attempt to open it has ended. */
  readonly opened: Promise<void>
}

interface SleeperPorts extends Pick<
  PartitionHostPorts,
  'config' | 'members' | 'onProblem' | 'mayUse'
> {
  readonly running: (name: string) => RunningPartition | undefined
  readonly keys: () => KeyRing | undefined
}

/** Calls wait this long for an election; then they get the answers of a partition without a leader. */
const leaderWaitMs = 1_000
/** Calls wait this long for the replica to open; then clients try another node, because this one's disk may hang. */
const openWaitMs = 2_000
/** Beyond this many, a client's call wakes no further partition. */
const wakingMax = 256
/** Notes that are written again at one time. */
const rewritesMax = 16
/** A wake that takes longer is shown as a replica that is being opened. */
const hiddenMs = 5_000
const revealPollMs = 10

export class Sleepers {
  readonly events = new EventEmitter<{
    /** This node has begun a wake of its own accord. */
    waking: [name: string, note: SleepNote]
    woken: [replica: Replica, note: SleepNote, cause: WakeCause]
    asleep: [name: string]
  }>()
  /** Has the keeper open a partition that it wants. It never rejects. */
  reopen: (name: string) => Promise<void> = () => Promise.resolve()
  readonly #ports: SleeperPorts
  readonly #byName = new Map<string, Sleeper>()
  /** The directories of the last run that have not been looked at. One that comes back from the trash is not among them. */
  readonly #inherited: Map<string, number>
  readonly #pinCounts = new Map<string, number>()
  /** Until the replica runs. */
  readonly #distrusted = new Map<string, LogRepair>()
  /** Why the notes that a start has yet to read are from an old copy of the directory. */
  #inheritedDistrust: string | undefined
  /** Those whose note could not be written. */
  readonly #unwritten = new Set<string>()
  #wakingCount = 0

  constructor(ports: SleeperPorts) {
    this.#ports = ports
    this.#inherited = new Map(Object.entries(ports.members.held))
  }

  get isEnabled(): boolean {
    return this.#ports.config.options.sleepAfterMs > 0
  }

  /** Including those that are being woken. */
  get count(): number {
    return this.#byName.size
  }

  /** Including those that are being woken. */
  notes(): [name: string, note: SleepNote][] {
    return Array.from(this.#byName, ([name, { note }]) => [name, note])
  }

  /** Whether it is closed, and nobody else may open it. */
  holds(name: string): boolean {
    const sleeper = this.#byName.get(name)
    return sleeper !== undefined && sleeper.wake?.isReleased !== true
  }

  /** The note of a replica that sleeps, and is not being woken. */
  noteOf(name: string): SleepNote | undefined {
    const sleeper = this.#byName.get(name)
    return sleeper?.wake === null ? sleeper.note : undefined
  }

  /** Whether reports treat it as asleep: the moment without a leader that begins each wake is no problem. */
  hides(name: string): boolean {
    const wake = this.#byName.get(name)?.wake
    return wake === null || (wake !== undefined && performance.now() < wake.sinceMs + hiddenMs)
  }

  /** A node that has missed writes learns of them from these. */
  anchors(): AnchorRow[] {
    const replica = this.#ports.members.self
    return this.notes()
      .filter(([name]) => this.holds(name))
      .map(([partition, { created, anchor }]) => ({ replica, partition, created, ...anchor }))
  }

  /** Leaves a replica closed that slept when the node last ran. One whose keys are missing is opened, and so reports that at once.
   *  @returns whether it sleeps. */
  async resume(name: string, created: number): Promise<boolean> {
    const isInherited = this.#inherited.get(name) === created
    this.#inherited.delete(name)
    const directory = this.#directoryOf(name)
    const note = isInherited ? readSleepNote(directory) : null
    if (note?.created !== created) return false
    if (note.distrust !== undefined) this.#noteDistrust(name, note.distrust)
    if (!this.isEnabled || !this.#ports.mayUse('sleeping-partitions')) return false
    const hasKeys = await assertHasKeys(directory, note, this.#ports.keys()).then(
      () => true,
      () => false,
    )
    if (hasKeys) this.#add(name, { note, idle: Promise.resolve(), service: null, wake: null })
    if (this.#inheritedDistrust !== undefined) this.distrust(name, this.#inheritedDistrust)
    // Thousands of synchronous reads must not block the event loop.
    await nextTurn()
    return hasKeys
  }

  /** Takes over a replica that has just stopped.
   *  @param closed resolves with the keys that it needs, when its files are closed. If it rejects, the replica is opened again. */
  add(name: string, note: SleepNote, closed: Promise<NeededKeys>): void {
    const complete = async (): Promise<void> => {
      const keys = await closed
      sleeper.note = { ...sleeper.note, ...keys }
      // Without the file, the next start opens the replica.
      await this.#writeNote(name, sleeper).catch(() => undefined)
    }
    const fail = (error: unknown): void => {
      this.#ports.onProblem(asClustorError(error))
      this.#beginWake(name, sleeper, 'work')
    }
    const sleeper: Sleeper = { note, idle: Promise.resolve(), service: null, wake: null }
    sleeper.idle = Promise.resolve().then(complete).catch(fail)
    this.#add(name, sleeper)
  }

  /** @returns undefined unless the partition sleeps or is being woken. Otherwise a promise, which never rejects, for the end of the
   *  attempt to open it. */
  wake(name: string, cause: WakeCause): Promise<void> | undefined {
    const sleeper = this.#byName.get(name)
    return sleeper && this.#beginWake(name, sleeper, cause).opened
  }

  /** Wakes a partition for an operator, and resolves when reports include it again, or it is overdue. */
  async reveal(name: string): Promise<void> {
    using _awake = this.pin(name)
    this.rouse(name, 'work')
    while (this.hides(name)) await pause(revealPollMs)
  }

  /** As `wake`, for a caller that does not wait. */
  rouse(name: string, cause: WakeCause): void {
    const sleeper = this.#byName.get(name)
    if (sleeper !== undefined) this.#beginWake(name, sleeper, cause)
  }

  /** Keeps a partition from falling asleep, on all its nodes. It does not wake it. */
  pin(name: string): Disposable {
    const counts = this.#pinCounts
    let isHeld = true
    counts.set(name, (counts.get(name) ?? 0) + 1)
    const release = (): void => {
      const count = (counts.get(name) ?? 0) - Number(isHeld)
      isHeld = false
      if (count > 0) counts.set(name, count)
      else counts.delete(name)
    }
    return { [Symbol.dispose]: release }
  }

  /** Whether an open replica may not be given to `add` now. */
  isPinned(name: string): boolean {
    return this.#pinCounts.has(name) || this.#byName.has(name)
  }

  /** Undefined unless calls have to wait for a wake. */
  serviceOf(name: string): SleepingService | undefined {
    const sleeper = this.#byName.get(name)
    if (sleeper === undefined) return undefined
    const { created, anchor, machine } = sleeper.note
    return (sleeper.service ??= new SleepingService({
      partition: name,
      machine,
      history: () => ({ clusterId: this.#ports.members.clusterId, created, epoch: anchor.epoch }),
      wake: (isUse) => {
        if (sleeper.wake === null && this.#wakingCount >= wakingMax) return tooManyWaking(name)
        this.#beginWake(name, sleeper, isUse ? 'use' : 'work')
        return null
      },
    }))
  }

  /** Its log must not vote again. The patrol wakes it for its replacement. */
  distrust(name: string, why: string): void {
    const sleeper = this.#byName.get(name)
    if (sleeper === undefined || this.#ports.running(name)?.replica.isStopped === false) return
    if (this.#distrusted.has(name)) return
    this.#noteDistrust(name, why)
    if (sleeper.wake !== null) return
    sleeper.note = { ...sleeper.note, distrust: why }
    sleeper.idle = sleeper.idle
      .then(() => this.#writeNote(name, sleeper))
      .catch((error: unknown) => this.#ports.onProblem(asClustorError(error)))
    this.events.emit('asleep', name)
  }

  /** The same for every sleeper that `isNew` does not vouch for, and for those whose notes have not been read yet. */
  distrustAll(why: string, isNew: (name: string) => boolean): void {
    this.#inheritedDistrust = why
    for (const name of this.#byName.keys()) if (!isNew(name)) this.distrust(name, why)
  }

  /** The repairs that begin when their replicas wake. */
  repairs(): LogRepair[] {
    return [...this.#distrusted.values()]
  }

  isDistrusted(name: string): boolean {
    return this.#distrusted.has(name)
  }

  /** To be called when a replica runs. @returns why it must be replaced; undefined if it need not. */
  takeDistrust(name: string): string | undefined {
    const why = this.#distrusted.get(name)?.damage
    this.#distrusted.delete(name)
    return why
  }

  /** @throws as `assertHasKeys`, for the first sleeper that these keys would make unreadable. */
  async assertReadableWith(ring: KeyRing): Promise<void> {
    const current = this.#ports.keys()
    if (this.count === 0 || current === undefined || !(await retiresKeys(current, ring))) return
    for (const [name, sleeper] of [...this.#byName]) {
      await sleeper.idle
      const [directory, { note }] = [this.#directoryOf(name), sleeper]
      // `clustor log reencrypt` may have given the log keys that its note lacks.
      const logKeys = await findLogKeys(directory, current).catch(() => note.logKeys)
      await assertHasKeys(directory, { ...note, logKeys }, ring)
    }
  }

  /** The partition is closed for another reason, such as its deletion. @throws what the file system says. */
  async forget(name: string): Promise<void> {
    const [sleeper, directory] = [this.#byName.get(name), this.#directoryOf(name)]
    this.#byName.delete(name)
    this.#inherited.delete(name)
    this.#distrusted.delete(name)
    sleeper?.service?.release(null)
    await sleeper?.idle
    if (hasSleepNote(directory)) await discardSleepNote(directory)
  }

  /** Tries again to write the notes that a failing disk has refused. */
  rewriteNotes(): void {
    for (const name of [...this.#unwritten].slice(0, rewritesMax)) {
      this.#unwritten.delete(name)
      const sleeper = this.#byName.get(name)
      if (sleeper?.wake !== null) continue
      sleeper.idle = sleeper.idle.then(() => this.#writeNote(name, sleeper)).catch(() => undefined)
    }
  }

  /** Resolves when no note is being written. */
  async idle(): Promise<void> {
    await Promise.all(Array.from(this.#byName.values(), ({ idle }) => idle))
  }

  async #writeNote(name: string, { note }: Sleeper): Promise<void> {
    try {
      await writeSleepNote(this.#directoryOf(name), note)
    } catch (error) {
      this.#unwritten.add(name)
      throw error
    }
  }

  #noteDistrust(partition: string, damage: string): void {
    const sinceMs = Date.now()
    this.#distrusted.set(partition, {
      partition,
      damage,
      sinceMs,
      state: 'waiting',
      obstacle: null,
    })
  }

  #add(name: string, sleeper: Sleeper): void {
    this.#byName.set(name, sleeper)
    this.#unwritten.delete(name)
    this.events.emit('asleep', name)
  }

  #beginWake(name: string, sleeper: Sleeper, cause: WakeCause): Wake {
    if (sleeper.wake !== null) {
      if (cause === 'use') sleeper.wake.cause = cause
      return sleeper.wake
    }
    const refuseCalls = (): void => {
      if (this.#byName.get(name) === sleeper) this.serviceOf(name)?.release(null)
    }
    const open = async (): Promise<void> => {
      const timer = setTimeout(refuseCalls, openWaitMs).unref()
      await sleeper.idle
      wake.isReleased = true
      if (this.#byName.get(name) === sleeper) await this.reopen(name)
      clearTimeout(timer)
      if (cause !== 'peer') this.#ports.running(name)?.replica.campaign()
    }
    const wake: Wake = { sinceMs: performance.now(), cause, isReleased: false, opened: open() }
    sleeper.wake = wake
    this.#wakingCount += 1
    if (cause !== 'peer') this.events.emit('waking', name, sleeper.note)
    wake.opened.then(() => this.#endWake(name, sleeper, wake)).catch(this.#ports.onProblem)
    return wake
  }

  /** Even a stale read should not show less than it did before the sleep. */
  async #endWake(name: string, sleeper: Sleeper, wake: Wake): Promise<void> {
    const running = this.#ports.running(name)
    const { anchor } = sleeper.note
    if (running !== undefined) await untilLed(running.replica, anchor.index)
    this.#wakingCount -= 1
    if (this.#byName.get(name) !== sleeper) return
    this.#byName.delete(name)
    // The calls were admitted for the history of the note.
    const isServing =
      running?.replica.isStopped === false && running.register.epoch === anchor.epoch
    if (isServing) this.events.emit('woken', running.replica, sleeper.note, wake.cause)
    sleeper.service?.release(isServing ? running.service : null)
  }

  #directoryOf(name: string): string {
    return path.join(this.#ports.config.dataDir, name)
  }
}

async function untilLed(replica: Replica, index: number): Promise<void> {
  const ended = new AbortController()
  const late = pause(leaderWaitMs, true, { signal: ended.signal, ref: false }).catch(() => true)
  const isReady = (): boolean =>
    replica.subscriptions.hasLeader && replica.readLocal(() => null).appliedIndex >= index
  while (!replica.isStopped && !isReady()) {
    if ((await Promise.race([replica.nextChange(), late])) === true) break
  }
  ended.abort()
}

function tooManyWaking(partition: string): ClustorError {
  const message = `partition ${partition} is asleep, and this node is already waking ${wakingMax} others; try again`
  return new ClustorError('ERR_BUSY', message, { outcome: 'not-applied', fields: { partition } })
}
