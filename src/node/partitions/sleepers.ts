/** Puts replicas to sleep and wakes them, and holds their calls meanwhile (docs/explanation/sleep.md). The supervisor has their state.
 *
 *  For Raft, sleep is a restart: terms, votes and entries are durable, a closed replica answers nothing, and waking runs every check of
 *  a start. So no decision about sleep can cost more than time. */
import { EventEmitter } from 'node:events'
import path from 'node:path'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

import type { MachineFactory } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import type { Replica } from '../../replica/replica.js'
import { asClustorError } from '../../replica/stop-errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { AnchorRow } from '../members/anchors.js'
import type { LogRepair } from '../replicas/repairs.js'
import { readSleepNote, writeSleepNote } from '../replicas/sleep-note.js'
import type { Owed, SleepNote } from '../replicas/sleep-note.js'
import { trimForSleep } from '../replicas/sleeping-log.js'
import type { DescriptorBudget } from './descriptor-budget.js'
import type { PartitionHostPorts } from './host-ports.js'
import { canSleep } from './running-partition.js'
import { assertHasKeys, assertReadableWith, findNeededKeys, retiresKeys } from './sleeper-keys.js'
import type { NeededKeys } from './sleeper-keys.js'
import { Sleeper } from './sleeper.js'
import type { Wake, WakeCause } from './sleeper.js'
import { SleepingService } from './sleeping-service.js'
import type { PartitionRequest, SupervisedPartition } from './supervised-partition.js'
import type { Supervisor } from './supervisor.js'
import { typedMachineOf } from './typed-replica.js'

interface SleeperPorts extends Pick<
  PartitionHostPorts,
  'config' | 'members' | 'events' | 'onProblem' | 'mayUse' | 'volumes'
> {
  readonly supervisor: Supervisor
  readonly budget: DescriptorBudget
  readonly keys: () => KeyRing | undefined
}

/** Calls wait this long for an election; then they get the answers of a partition without a leader. */
const leaderWaitMs = 1_000
/** Calls wait this long for the replica to open; then clients try another node, because this one's disk may hang. */
const openWaitMs = 2_000
/** After this long, other members no longer wait for a wake. */
const hungMs = 30_000
/** Beyond this many, a client's call wakes no further partition. */
const wakingMax = 256
/** Notes that are written again at one time. */
const rewritesMax = 16
const pollMs = 10

export class Sleepers {
  readonly events = new EventEmitter<{
    /** This node has begun a wake of its own accord. */
    waking: [name: string]
    woken: [replica: Replica, note: SleepNote | null, cause: WakeCause]
    asleep: [name: string]
  }>()
  readonly #ports: SleeperPorts
  /** The directories of the last run that have not been looked at. One that comes back from the trash is not among them. */
  readonly #inherited: Map<string, number>
  readonly #pins = new Map<string, Set<{ readonly holder: string }>>()
  /** Why the notes that a start has yet to read are from an old copy of the directory. */
  #inheritedDistrust: string | undefined
  /** Those whose note could not be written. */
  readonly #unwritten = new Set<SupervisedPartition>()
  /** An index of those whose note has had work undone. */
  readonly #owing = new Set<SupervisedPartition>()
  /** What the tenants of each factory are; null if they cannot sleep. Only a machine that was made can tell. */
  readonly #kinds = new Map<MachineFactory, { readonly machine: string | null } | null>()
  #wakingCount = 0

  constructor(ports: SleeperPorts) {
    this.#ports = ports
    this.#inherited = new Map(Object.entries(ports.members.held))
  }

  get isEnabled(): boolean {
    return this.#ports.config.options.sleepAfterMs > 0
  }

  /** Including those that are being woken. */
  notes(): [name: string, note: SleepNote][] {
    const notes: [string, SleepNote][] = []
    for (const { spec, sleeper } of this.#ports.supervisor.all())
      if (sleeper?.note) notes.push([spec.name, sleeper.note])
    return notes
  }

  /** The evicted replicas that have left work undone, until they run again. */
  owing(): [name: string, owed: Owed][] {
    const found: [string, Owed][] = []
    for (const partition of this.#owing) {
      const owed = partition.sleeper?.note?.owed
      if (owed === undefined) this.#owing.delete(partition)
      else found.push([partition.spec.name, owed])
    }
    return found
  }

  /** Whether it sleeps, and is not being woken. */
  isAsleep(name: string): boolean {
    return this.#ports.supervisor.get(name)?.sleeper?.wake === null
  }

  /** The note of a replica that is closed. */
  noteOf(name: string): SleepNote | undefined {
    const partition = this.#ports.supervisor.get(name)
    return (partition?.state.kind === 'asleep' ? partition.sleeper?.note : null) ?? undefined
  }

  /** Whether this node has just begun a wake for a call or for its own work, or is opening the files for a caller who keeps trying.
   *  A wake that still waits for room soon stops counting, or full nodes would wait for each other. */
  isWakingForItself(name: string): boolean {
    const { sleeper, state } = this.#ports.supervisor.get(name) ?? {}
    if (!sleeper?.wake || sleeper.wake.cause === 'peer') return false
    return sleeper.seemsAsleep || (state?.kind === 'opening' && sleeper.isCalled)
  }

  /** Whether a wake has got its room and is about to end, so that it waits for no other node. */
  isOpening(name: string): boolean {
    const { sleeper, state } = this.#ports.supervisor.get(name) ?? {}
    if (!sleeper?.wake || performance.now() >= sleeper.wake.sinceMs + hungMs) return false
    return state?.kind === 'opening' || state?.kind === 'running'
  }

  /** See Sleeper.seemsAsleep. */
  seemsAsleep(name: string): boolean {
    return this.#ports.supervisor.get(name)?.sleeper?.seemsAsleep === true
  }

  /** A node that has missed writes learns of them from these. */
  anchors(): AnchorRow[] {
    const replica = this.#ports.members.self
    return this.notes()
      .filter(([name]) => this.noteOf(name) !== undefined)
      .map(([partition, { created, anchor }]) => ({ replica, partition, created, ...anchor }))
  }

  /** Leaves a replica closed that slept when the node last ran, or for which there is no room. One whose keys are missing is opened,
   *  and so reports that at once. @param open is called in the same step that finds room, so that no other start counts on that room. */
  async resume(
    partition: SupervisedPartition,
    request: PartitionRequest,
    open: () => void,
  ): Promise<void> {
    const { name, created } = request
    const isInherited = this.#inherited.get(name) === created
    this.#inherited.delete(name)
    const note = isInherited ? readSleepNote(this.#directoryOf(name)) : null
    if (note?.created !== created) await this.#defer(partition, request, isInherited, open)
    else if (!(await this.#sleepOn(partition, request, note))) open()
  }

  /** @returns whether it sleeps. */
  async #sleepOn(
    partition: SupervisedPartition,
    request: PartitionRequest,
    note: SleepNote,
  ): Promise<boolean> {
    const [{ name }, directory] = [request, this.#directoryOf(request.name)]
    if (note.distrust !== undefined) partition.distrust = dueRepair(name, note.distrust)
    if (!this.isEnabled || !this.#ports.mayUse('sleeping-partitions')) return false
    const hasKeys = await assertHasKeys(directory, note, this.#ports.keys()).then(
      () => true,
      () => false,
    )
    // A program may have opened it meanwhile.
    if (this.#ports.supervisor.get(name) !== undefined) return false
    if (hasKeys) {
      this.#kinds.set(request.stateMachine, { machine: note.machine })
      this.#sleep(partition, new Sleeper(note, note.machine))
    }
    if (this.#inheritedDistrust !== undefined) this.distrust(partition, this.#inheritedDistrust)
    // Thousands of synchronous reads must not block the event loop.
    await nextTurn()
    return hasKeys
  }

  /** To be called when a replica has begun to run. */
  noteOpened({ running, spec }: SupervisedPartition): void {
    if (running?.isTenant !== true) return
    const { machine } = running.service
    this.#kinds.set(spec.stateMachine, canSleep(running) ? { machine } : null)
  }

  /** Closes a running replica until it is needed. It stops at once, so that the note stays true. If its files cannot be closed, it is
   *  opened again. */
  putToSleep(name: string, note: Omit<SleepNote, keyof NeededKeys>): void {
    const partition = this.#ports.supervisor.get(name)
    invariant(partition?.state.kind === 'running' && partition.sleeper === null, 'P7', { name })
    const [{ replica, snapshots }, ring] = [partition.state.running, this.#ports.keys()]
    const fileEpoch = typedMachineOf(replica)?.state.file?.keyEpoch ?? 0
    const sleeper = new Sleeper({ ...note, logKeys: {}, stateKeys: {} }, note.machine)
    trimForSleep(partition.state.running.log, this.#ports.volumes.logs)
    replica.fail(new ClustorError('ERR_CLOSED', `partition ${name} has fallen asleep`))
    const complete = async (): Promise<void> => {
      this.#ports.events.emit('closed', name)
      this.#ports.supervisor.openSlots.noteClosed()
      const keys = await findNeededKeys(this.#directoryOf(name), ring, { snapshots, fileEpoch })
      sleeper.note = { ...note, ...sleeper.note, ...keys }
      // Without the file, the next start opens the replica.
      await this.#writeNote(partition, sleeper).catch(() => undefined)
    }
    this.#unwritten.delete(partition)
    this.#sleep(partition, sleeper)
    partition.whileAsleep(complete, (error) => {
      this.#ports.onProblem(asClustorError(error))
      if (partition.sleeper === sleeper) this.#ensureWake(partition, sleeper, 'work')
    })
  }

  /** @returns undefined unless the partition sleeps or is being woken. Otherwise a promise, which never rejects, for the end of the
   *  attempt to open it. */
  wake(name: string, cause: WakeCause): Promise<void> | undefined {
    const partition = this.#ports.supervisor.get(name)
    const sleeper = partition?.sleeper
    return sleeper ? this.#ensureWake(partition, sleeper, cause).opened : undefined
  }

  /** As `wake`, for a caller that does not wait. */
  beginWake(name: string, cause: WakeCause): void {
    const partition = this.#ports.supervisor.get(name)
    if (partition?.sleeper) this.#ensureWake(partition, partition.sleeper, cause)
  }

  /** The replica for which a wake waits its turn has closed again. */
  cancelPeerWake(name: string): void {
    const wake = this.#ports.supervisor.get(name)?.sleeper?.wake
    if (wake?.cause === 'peer') wake.isCancelled = true
  }

  /** Wakes a partition for an operator, and resolves when reports include it again, or it is overdue. */
  async reveal(name: string): Promise<void> {
    using _awake = this.pin(name)
    this.beginWake(name, 'work')
    while (this.seemsAsleep(name)) await pause(pollMs)
  }

  /** Keeps a partition from falling asleep, on all its nodes. It does not wake it. @param holder completes "kept awake by …". */
  pin(name: string, holder = 'an administrative call'): Disposable {
    const pin = { holder }
    const pins = this.#pins.get(name) ?? new Set()
    this.#pins.set(name, pins.add(pin))
    const release = (): void => {
      if (pins.delete(pin) && pins.size === 0) this.#pins.delete(name)
    }
    return { [Symbol.dispose]: release }
  }

  /** The holder of a partition's oldest pin. */
  pinOf(name: string): string | undefined {
    const [oldest] = this.#pins.get(name) ?? []
    return oldest?.holder
  }

  /** Null unless calls have to wait for a wake. */
  serviceOf(partition: SupervisedPartition): SleepingService | null {
    const { sleeper, spec } = partition
    if (sleeper === null) return null
    const [{ note, machine }, { members }] = [sleeper, this.#ports]
    return (sleeper.service ??= new SleepingService({
      partition: spec.name,
      machine,
      history: () =>
        note && { clusterId: members.clusterId, created: note.created, epoch: note.anchor.epoch },
      wake: (isUse) => {
        if (sleeper.wake === null && this.#wakingCount >= wakingMax) return tooManyWaking(spec.name)
        this.#ensureWake(partition, sleeper, isUse ? 'use' : 'work')
        return null
      },
    }))
  }

  /** The log of a sleeper must not vote again. The wake scheduler wakes it for its replacement. */
  distrust(partition: SupervisedPartition, why: string): void {
    const { sleeper, state, spec } = partition
    if (sleeper === null || state.kind === 'running' || partition.distrust !== null) return
    partition.distrust = dueRepair(spec.name, why)
    if (state.kind !== 'asleep') return
    sleeper.note &&= { ...sleeper.note, distrust: why }
    partition.whileAsleep(
      () => this.#writeNote(partition, sleeper),
      (error) => this.#ports.onProblem(asClustorError(error)),
    )
    this.events.emit('asleep', spec.name)
  }

  /** The same for every sleeper whose log is not new, and for those whose notes have not been read yet. */
  distrustAll(why: string): void {
    this.#inheritedDistrust = why
    for (const each of this.#ports.supervisor.all()) if (!each.isRepaired) this.distrust(each, why)
  }

  /** @throws as `assertReadableWith`, for the first sleeper that these keys would make unreadable. */
  async assertReadableWith(ring: KeyRing): Promise<void> {
    const { supervisor, keys } = this.#ports
    const current = keys()
    if (supervisor.sleepingCount === 0 || !current || !(await retiresKeys(current, ring))) return
    for (const { spec, sleeper, closed } of [...supervisor.all()]) {
      if (sleeper === null) continue
      await Promise.allSettled([closed])
      await assertReadableWith(this.#directoryOf(spec.name), sleeper.note, { current, next: ring })
    }
  }

  /** The partition is closed for another reason, such as its deletion. */
  forget(name: string): void {
    const partition = this.#ports.supervisor.get(name)
    this.#inherited.delete(name)
    if (partition === undefined) return
    partition.sleeper?.service?.release(null)
    partition.sleeper = null
  }

  /** Tries again to write the notes that a failing disk has refused. */
  rewriteNotes(): void {
    for (const partition of [...this.#unwritten].slice(0, rewritesMax)) {
      this.#unwritten.delete(partition)
      const { sleeper, state } = partition
      if (sleeper === null || state.kind !== 'asleep') continue
      partition.whileAsleep(
        () => this.#writeNote(partition, sleeper),
        () => undefined,
      )
    }
  }

  /** Leaves a tenant without a note closed while the node has no room for it, as after a restore. The wake scheduler opens it in turn. */
  async #defer(
    partition: SupervisedPartition,
    { name, isTenant, stateMachine }: PartitionRequest,
    isInherited: boolean,
    open: () => void,
  ): Promise<void> {
    const { budget, supervisor } = this.#ports
    const mayOpen = (): boolean =>
      !isTenant ||
      supervisor.get(name) !== undefined ||
      budget.roomFor('work') > supervisor.openingCount
    // The first tenants that open show whether their kind can sleep.
    const endMs = performance.now() + openWaitMs
    const isUnknown = (): boolean => !this.#kinds.has(stateMachine) && supervisor.openingCount > 0
    while (isUnknown() && !mayOpen() && performance.now() < endMs) await pause(pollMs)
    const kind = this.#kinds.get(stateMachine)
    if (!kind || mayOpen()) {
      open()
      return
    }
    this.#sleep(partition, new Sleeper(null, kind.machine))
    if (isInherited && this.#inheritedDistrust !== undefined)
      this.distrust(partition, this.#inheritedDistrust)
  }

  #sleep(partition: SupervisedPartition, sleeper: Sleeper): void {
    partition.sleep(sleeper)
    if (sleeper.note?.owed !== undefined) this.#owing.add(partition)
    this.events.emit('asleep', partition.spec.name)
  }

  async #writeNote(partition: SupervisedPartition, { note }: Sleeper): Promise<void> {
    try {
      if (note !== null) await writeSleepNote(this.#directoryOf(partition.spec.name), note)
    } catch (error) {
      this.#unwritten.add(partition)
      throw error
    }
  }

  /** Begins the wake, unless it is under way. */
  #ensureWake(partition: SupervisedPartition, sleeper: Sleeper, cause: WakeCause): Wake {
    const known = sleeper.wake
    if (known !== null) {
      known.isCancelled = false
      if (cause === 'use' || known.cause === 'peer') known.cause = cause
      if (cause !== 'peer') return known
      known.isForPeer = true
      this.#ports.supervisor.openSlots.promote(known)
      return known
    }
    const [sinceMs, isForPeer] = [performance.now(), cause === 'peer']
    const wake: Wake = { sinceMs, cause, isForPeer, isCancelled: false, opened: partition.closed }
    sleeper.wake = wake
    this.#wakingCount += 1
    wake.opened = this.#open(partition, sleeper, wake)
    wake.opened.then(() => this.#endWake(partition, sleeper, wake)).catch(this.#ports.onProblem)
    return wake
  }

  async #open(partition: SupervisedPartition, sleeper: Sleeper, wake: Wake): Promise<void> {
    const { supervisor } = this.#ports
    const refuseCalls = (): void => {
      if (partition.sleeper === sleeper) this.serviceOf(partition)?.release(null)
    }
    const attempt = async (): Promise<void> => {
      if (supervisor.isClosed || partition.sleeper !== sleeper) return
      if (wake.isCancelled) {
        // The next call begins another wake, and must not get the refusals of this one.
        Object.assign(sleeper, { wake: null, service: null })
        this.events.emit('asleep', partition.spec.name)
        return
      }
      const { isForPeer } = wake
      if (!isForPeer) this.events.emit('waking', partition.spec.name)
      partition.wake()
      // The supervisor reports a failure, and retries.
      await Promise.allSettled([partition.settled()])
      if (!isForPeer) partition.running?.replica.campaign()
    }
    const timer = setTimeout(refuseCalls, openWaitMs).unref()
    await Promise.allSettled([partition.closed])
    await supervisor.openSlots.run(wake.isForPeer ? 'peer' : 'call', attempt, wake)
    clearTimeout(timer)
  }

  /** Even a stale read should not show less than it did before the sleep. */
  async #endWake(partition: SupervisedPartition, sleeper: Sleeper, wake: Wake): Promise<void> {
    const [{ running }, anchor] = [partition, sleeper.note?.anchor]
    if (running !== undefined) await untilLed(running.replica, anchor?.index ?? 0)
    this.#wakingCount -= 1
    if (partition.sleeper !== sleeper || sleeper.wake !== wake) return
    partition.sleeper = null
    // The calls were admitted for the history of the note.
    const isServing =
      running?.replica.isStopped === false &&
      running.register.epoch === (anchor ?? running.register).epoch
    if (isServing) {
      // Calls that a slow wake has refused must find the replica open when they are repeated.
      if (wake.cause === 'use') running.service.noteUse()
      if (wake.isForPeer) running.service.noteLeaderWanted()
      this.events.emit('woken', running.replica, sleeper.note, wake.cause)
    }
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

const dueRepair = (partition: string, damage: string): LogRepair => ({
  partition,
  damage,
  sinceMs: Date.now(),
  state: 'waiting',
  obstacle: null,
})

function tooManyWaking(partition: string): ClustorError {
  const message = `partition ${partition} is asleep, and this node is already waking ${wakingMax} others; try again`
  return new ClustorError('ERR_BUSY', message, { outcome: 'not-applied', fields: { partition } })
}
