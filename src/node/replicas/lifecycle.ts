/** The life of one replica on this node. It carries out what `decide` says, and nothing else opens or closes a log. */
import path from 'node:path'

import { reopenable } from '../../apply/state-machine.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import type { Replica } from '../../replica/replica.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import { askLeader, findOtherCopies, requestRelease } from './ask-peers.js'
import { readReplacedLog, replaceLog } from './copies.js'
import { noteOrigin } from './copy-origin.js'
import { decide } from './decide.js'
import type { ReplicaAction, ReplicaEvidence } from './decide.js'
import { circumstancesOf, examineLog } from './evidence.js'
import type { EvidenceSources, OpenLog, ReplicaSpec } from './evidence.js'
import { fencePeers } from './fence-peers.js'
import type { FencePorts } from './fence-peers.js'
import { abandoned, findingOf } from './findings.js'
import type { Finding } from './findings.js'
import { probationMs, Reopening } from './reopening.js'
import { Repair } from './repairs.js'
import { retire } from './retired-machines.js'
import { discardSleepNote, hasSleepNote } from './sleep-note.js'
import { StateRebuild } from './state-rebuild.js'
import { mayPass, recoveryOf } from './stop-causes.js'

/** A running replica that has stopped keeps its state `running`, and its last status. */
export type ReplicaState<Running> =
  | { readonly kind: 'opening' }
  | { readonly kind: 'awaiting-removal' }
  | { readonly kind: 'running'; readonly running: Running }
  | { readonly kind: 'closing'; readonly running: Running | undefined }
  | { readonly kind: 'failed'; readonly error: ClustorError }

type StateKind = ReplicaState<unknown>['kind']

/** The states from which each state may be entered. */
const predecessors: Readonly<Record<StateKind, readonly StateKind[]>> = {
  opening: ['opening', 'awaiting-removal', 'running', 'failed'],
  'awaiting-removal': ['opening'],
  running: ['opening'],
  failed: ['opening', 'awaiting-removal', 'running'],
  closing: ['opening', 'awaiting-removal', 'running', 'failed', 'closing'],
}

/** What a life cycle needs from its node. */
export interface LifecyclePorts extends EvidenceSources, FencePorts {
  /** Nothing may be voted or stored before it is known whose votes count. */
  readonly found: Promise<void>
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly leaveCluster: (reason: ClustorError) => void
  readonly halt: (reason: ClustorError) => void
  /** The log of this partition has shown that the whole data directory is an old copy. */
  readonly onOldDirectory: (partition: string) => void
  /** A replica has stopped, or could not be opened. */
  readonly countFailure: (error: ClustorError) => void
}

/** What runs on an open log. */
export interface ReplicaRunner<Running> {
  /** Closes the log if it fails. @param votesFrom see ReplacedLog. */
  start(log: OpenLog, votesFrom: LogIndex | undefined, signal: AbortSignal): Promise<Running>
  /** Called in the same turn in which the state becomes `running`. */
  started(running: Running): void
  stop(running: Running): Promise<void>
  /** If present, it is called when a repair begins, and the caller of `open` is taken not to wait for its end. */
  readonly onRepair?: (() => void) | undefined
}

/** Why a replica does not serve, as far as waiting will not change that. */
export interface Outage {
  readonly error: ClustorError
  /** For how long the attempts to open it again have failed; Infinity if none is made. */
  readonly failingMs: number
  /** How long ago the last attempt that has failed began. */
  readonly attemptAgeMs: number
  /** Brings the next attempt forward. */
  hasten(): void
}

interface Attempt<Running> {
  readonly ending: AbortController
  readonly done: Promise<Running>
}

/** How long a refilling replica that nobody talks to waits before it asks for its release again. */
const askAgainMs = 10_000

export class ReplicaLifecycle<
  Running extends { readonly replica: Replica; readonly machine: StateMachine },
> {
  readonly spec: ReplicaSpec
  readonly rebuild: StateRebuild
  readonly #ports: LifecyclePorts
  readonly #runner: ReplicaRunner<Running>
  #state: ReplicaState<Running> = { kind: 'opening' }
  #attempt: Attempt<Running>
  /** That of the latest start. */
  #log: OpenLog | null = null
  #repair: Repair | null = null
  #loss: ClustorError | null = null
  #closed = Promise.resolve()
  #lastFailure = ''
  #isAwaited = true
  #isReplacement = false
  #isFencing = false
  readonly #reopening = new Reopening()
  /** The time is null if the replica stays as it is. */
  #outage: { readonly error: ClustorError; readonly sinceMs: number | null } | null = null
  /** When the replica that has stopped last knew a leader. */
  #ledUntilMs: number | null = null
  /** For the next log that is created. */
  #incarnation: number | undefined
  #asksAgainAtMs = Infinity

  /** Begins to open the replica. */
  constructor(spec: ReplicaSpec, ports: LifecyclePorts, runner: ReplicaRunner<Running>) {
    this.spec = spec
    this.#ports = ports
    this.#runner = runner
    this.rebuild = new StateRebuild({
      dataDir: ports.config.dataDir,
      volume: ports.disk.volumes.data,
      partition: spec.name,
      hasPeers: () => ports.members.peers.length > 0,
      onProblem: ports.onProblem,
    })
    this.#attempt = this.#begin(() => Promise.resolve())
  }

  get state(): ReplicaState<Running> {
    return this.#state
  }

  /** Also while it closes, and afterwards. */
  get running(): Running | undefined {
    return 'running' in this.#state ? this.#state.running : undefined
  }

  /** The latest one since the node was opened. */
  get repair(): Repair | null {
    return this.#repair
  }

  /** Set when this replica has stopped because its partition has lost committed entries. */
  get loss(): ClustorError | null {
    return this.#loss
  }

  /** Resolves when what ran before the latest restart, or before `close`, has ended. */
  get closed(): Promise<void> {
    return this.#closed
  }

  /** Whether a failure goes to the caller of `opened` instead of the node's owner. */
  get isAwaited(): boolean {
    return this.#isAwaited
  }

  /** Whether an offline rollback waits for the other nodes before the log is opened. */
  get isFencing(): boolean {
    return this.#isFencing
  }

  get reopening(): Pick<Reopening, 'recent' | 'isScheduled'> {
    return this.#reopening
  }

  /** As in a replica's status. It goes on rising while a replica that has stopped cannot be reopened. */
  get leaderlessMs(): number {
    if (this.running !== undefined) return this.running.replica.status().leaderlessMs
    const ledUntilMs = this.#outage === null ? null : this.#ledUntilMs
    return ledUntilMs === null ? 0 : Math.round(performance.now() - ledUntilMs)
  }

  /** Null while it runs, is being repaired, or waits for space. */
  get outage(): Outage | null {
    if (this.#outage === null) return null
    const { error, sinceMs } = this.#outage
    const nowMs = performance.now()
    return {
      error,
      failingMs: sinceMs === null ? Infinity : nowMs - sinceMs,
      attemptAgeMs: nowMs - this.#reopening.failedAttemptMs,
      hasten: () => this.#reopening.hasten(),
    }
  }

  /** Resolves when the replica runs, after any repair. @throws why it does not. */
  async opened(): Promise<Running> {
    for (let attempt = this.#attempt; ; attempt = this.#attempt) {
      try {
        return await attempt.done
      } catch (error) {
        if (attempt === this.#attempt) throw error
      }
    }
  }

  /** Acts on something that was found while the replica runs. */
  report(finding: Finding): ReplicaAction {
    if (this.#state.kind !== 'running') return 'keep'
    const { commitIndex, lastIndex, lastTerm } = this.#state.running.replica.status()
    const action = this.#decide(finding)
    if (finding.log === 'contradicted') this.#loss = finding.error
    if (action === 'halt') this.#ports.halt(finding.error)
    if (action === 'leave-cluster') this.#leaveCluster(finding)
    if (action === 'rebuild-state') this.rebuild.noteDamage(finding.error.message)
    if (action === 'reopen' || action === 'rebuild-state') this.restart(() => Promise.resolve())
    if (action === 'replace')
      this.replace({ ...finding, end: { commitIndex, lastIndex, lastTerm } })
    return action
  }

  /** Gives up a log whose epoch a rollback ends, also if the replica does not run. @returns false if nothing was changed. */
  leaveEpoch(nextEpoch: number): boolean {
    const finding = abandoned(this.spec.name, nextEpoch)
    if (this.#decide(finding) !== 'replace') return false
    this.replace(finding)
    return true
  }

  /** Closes the replica, whatever its state, and gets a new copy from the other nodes. */
  replace(finding: Finding): void {
    const repair = (this.#repair = new Repair(this.spec.name, finding))
    this.restart((signal) => this.#replaceLog(finding, repair, signal))
  }

  /** Closes the replica, runs a task while nothing has its files open, and opens it again with another machine and handle. */
  restart(task: (signal: AbortSignal) => Promise<unknown>): void {
    this.#outage = null
    this.#restart(task)
  }

  #restart(task: (signal: AbortSignal) => Promise<unknown>): void {
    if (this.#state.kind === 'closing') return
    const ended = (this.#closed = this.#end())
    this.#enter({ kind: 'opening' })
    this.#loss = null
    this.#attempt = this.#begin((signal) => ended.then(() => task(signal)))
  }

  /** Acts on the error that has stopped the running replica. */
  noteStopped(error: ClustorError): void {
    if (this.#state.kind !== 'running') return
    const { machine, replica } = this.#state.running
    this.#ledUntilMs = performance.now() - replica.status().leaderlessMs
    const [finding, recovery] = [findingOf(error), recoveryOf(error)]
    this.#ports.countFailure(error)
    if (finding !== null) {
      if (this.report(finding) === 'keep') this.#outage = { error, sinceMs: null }
    } else if (recovery === 'wait-for-space') {
      this.#reopenLater(error)
    } else if (recovery === 'reopen' && machine[reopenable] === true) {
      retire(machine)
      this.#outage = { error, sinceMs: performance.now() }
      this.#reopenLater(error)
    } else if (recovery !== 'examine') {
      this.#outage = { error, sinceMs: null }
    }
  }

  #noteFailedOpen(error: ClustorError): void {
    this.#ports.countFailure(error)
    if (!mayPass(error)) this.#outage = { error, sinceMs: null }
    else if (this.#outage !== null) this.#outage = { ...this.#outage, error }
    if (mayPass(error) && !this.#isAwaited) this.#reopenLater(error)
  }

  #reopenLater(error: ClustorError): void {
    this.#reopening.schedule(error, () => this.#restart(() => Promise.resolve()))
  }

  /** To be called every few seconds. */
  tend(): void {
    const state = this.#state
    if (state.kind !== 'running' || performance.now() < this.#asksAgainAtMs) return
    const { abstains, role, leader } = state.running.replica.status()
    if (!abstains || role === 'stopped') this.#asksAgainAtMs = Infinity
    else if (leader === null) {
      // A change that was under way may have made the lost log a member again: then nobody talks to the new one.
      this.#asksAgainAtMs = Infinity
      this.#release(this.#attempt.ending.signal).then(
        () => (this.#asksAgainAtMs = performance.now() + askAgainMs),
        () => undefined,
      )
    }
  }

  /** Its files stay. */
  close(): Promise<void> {
    const { running } = this
    if (this.#state.kind !== 'closing') this.#closed = this.#end()
    this.#enter({ kind: 'closing', running })
    return this.#closed
  }

  #enter(state: ReplicaState<Running>): void {
    const [from, to] = [this.#state.kind, state.kind]
    invariant(predecessors[to].includes(from), 'P7', { partition: this.spec.name, from, to })
    this.#state = state
  }

  async #end(): Promise<void> {
    const { running } = this
    const { ending, done } = this.#attempt
    this.#reopening.cancel()
    ending.abort(new ClustorError('ERR_CLOSED', `partition ${this.spec.name} was closed`))
    await (running === undefined ? Promise.allSettled([done]) : this.#runner.stop(running))
  }

  #begin(prepare: (signal: AbortSignal) => Promise<unknown>): Attempt<Running> {
    const ending = new AbortController()
    const { signal } = ending
    const done = prepare(signal).then(() => this.#open(signal))
    done.catch((cause: unknown) => {
      if (signal.aborted) return
      const error = asClustorError(withDiskCode(cause))
      this.#enter({ kind: 'failed', error })
      this.#noteFailedOpen(error)
      const isNews = !this.#isAwaited && error.message !== this.#lastFailure
      this.#lastFailure = error.message
      if (isNews) this.#ports.onProblem(stopped(this.spec.name, error))
    })
    return { ending, done }
  }

  async #open(signal: AbortSignal): Promise<Running> {
    const { spec } = this
    await this.#ports.found.finally(() => signal.throwIfAborted())
    for (let otherCopies: ReplicaEvidence['otherCopies'] = 'unknown'; ;) {
      const finding = await this.#tryToRun(signal).catch((error: unknown) => {
        const found = findingOf(error)
        if (found === null) throw error
        return found
      })
      if ('replica' in finding) return finding
      signal.throwIfAborted()
      const action = this.#decide(finding, otherCopies)
      if (action === 'ask-peers') otherCopies = await findOtherCopies(this.#ports, spec, signal)
      else if (action === 'forget') await this.#ports.logs.noteReleased(spec.name, spec.created, 0)
      else if (action === 'replace') {
        this.#repair = new Repair(spec.name, finding)
        await this.#replaceLog(finding, this.#repair, signal)
      } else {
        if (action === 'leave-cluster') this.#leaveCluster(finding)
        throw finding.error
      }
    }
  }

  async #tryToRun(signal: AbortSignal): Promise<Running | Finding> {
    const directory = path.join(this.#ports.config.dataDir, this.spec.name)
    if (hasSleepNote(directory)) await discardSleepNote(directory)
    const replaced = await readReplacedLog(this.#ports.config.dataDir, this.spec.name)
    this.#isReplacement = replaced !== null
    await fencePeers(this.#ports, this.spec, signal, () => {
      this.#isFencing = true
      this.#releaseCaller()
    }).finally(() => (this.#isFencing = false))
    const found = await examineLog(this.#ports, this.spec, {
      mayCreate: this.#decide({ log: 'absent' }) === 'create',
      incarnation: this.#incarnation,
      isReplacement: this.#isReplacement,
      // Not within the transport's call, which may come from the replica's own loop.
      onRefused: (error) =>
        queueMicrotask(() => {
          const finding = findingOf(error)
          if (finding !== null && !signal.aborted) this.report(finding)
        }),
    })
    if ('error' in found) return found
    this.#log = found
    const running = await this.#runner.start(found, replaced?.votesFrom, signal)
    if (signal.aborted) await this.#runner.stop(running)
    signal.throwIfAborted()
    this.#enter({ kind: 'running', running })
    this.#isAwaited = false
    this.#lastFailure = ''
    this.#outage = null
    if (this.#reopening.recent !== null) running.replica.deferCampaigns(probationMs)
    if (running.replica.status().abstains) {
      this.#repair ??= new Repair(this.spec.name, null)
      this.#asksAgainAtMs = performance.now() + askAgainMs
    }
    this.#repair?.noteRunning(running.replica)
    this.#runner.started(running)
    return running
  }

  #decide(
    { log, state, voters }: Pick<Finding, 'log' | 'state' | 'voters'>,
    otherCopies: ReplicaEvidence['otherCopies'] = 'unknown',
  ): ReplicaAction {
    const circumstances = circumstancesOf(
      this.#ports,
      this.spec,
      this.running?.replica.status(),
      voters,
    )
    return decide({
      ...circumstances,
      log,
      state: state ?? 'intact',
      otherCopies,
      isReplacement: this.#isReplacement,
      isRebuildable:
        state === 'damaged' && this.#log !== null && this.rebuild.seemsPossible(this.#log),
    })
  }

  /** Sets the closed log aside as soon as the others no longer count on it. */
  async #replaceLog(finding: Finding, repair: Repair, signal: AbortSignal): Promise<void> {
    const { config, members, logs, onProblem, onOldDirectory } = this.#ports
    const { name, created } = this.spec
    const { error, epochMin = 0, incarnationMin } = finding
    signal.throwIfAborted()
    this.#enter({ kind: 'awaiting-removal' })
    this.#outage = null
    this.#releaseCaller()
    onProblem(about(name, 'gets a new copy from the other nodes', error))
    if (epochMin > 0) await logs.noteEpoch(name, created, epochMin)
    const { index, epoch } = await this.#release(signal, (why) => repair.noteObstacle(why))
    signal.throwIfAborted()
    this.#enter({ kind: 'opening' })
    await noteOrigin(config.dataDir, name, { clusterId: members.clusterId, created })
    await replaceLog(config.dataDir, name, index)
    await logs.noteReleased(name, created, epoch)
    repair.noteReleased()
    this.#incarnation = incarnationMin && Math.max(incarnationMin, Date.now())
    if (finding.affectsDirectory === true) onOldDirectory(name)
  }

  /** The node does not wait for a replica that depends on its peers. */
  #releaseCaller(): void {
    if (this.#runner.onRepair !== undefined) this.#isAwaited = false
    this.#runner.onRepair?.()
  }

  #release(signal: AbortSignal, onWait?: (why: string) => void): ReturnType<typeof requestRelease> {
    const { name, created } = this.spec
    const epochMin = this.#ports.logs.get(name, created)?.epochMin ?? 0
    return requestRelease(this.#ports, { name, created, epochMin }, signal, onWait)
  }

  /** A rolled-back log may still be the best copy, so the node leaves only when the partition has a leader without it. */
  #leaveCluster({ log, error }: Finding): void {
    const { leaveCluster, onProblem, signal } = this.#ports
    if (log !== 'rolled-back') {
      leaveCluster(error)
      return
    }
    onProblem(error)
    askLeader(this.#ports, { call: 'confirm', partition: this.spec.name }, signal).then(
      () => leaveCluster(error),
      () => undefined,
    )
  }
}

const about = (partition: string, what: string, cause: ClustorError): ClustorError =>
  new ClustorError(cause.code, `partition ${partition} ${what}: ${cause.message}`, {
    cause,
    fields: { ...cause.fields, partition },
  })

export const stopped = (partition: string, cause: ClustorError): ClustorError =>
  about(partition, 'stopped', cause)
