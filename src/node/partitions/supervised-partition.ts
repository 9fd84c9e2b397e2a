/** One partition on its node. This class reports events to `transitions.ts`, and carries out the actions that it returns. */
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Partition, Replica } from '../../replica/replica.js'
import { unlessAborted } from '../../replica/snapshots/unless-aborted.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import type { ReplicaAction } from '../replicas/decide.js'
import type { ReplacedLog } from '../replicas/replaced-file.js'
import { circumstancesOf } from '../replicas/evidence.js'
import type { OpenLog, ReplicaSpec } from '../replicas/evidence.js'
import { abandoned } from '../replicas/findings.js'
import type { Finding } from '../replicas/findings.js'
import { probationMs, Reopening } from '../replicas/reopening.js'
import type { LogRepair, Repair } from '../replicas/repairs.js'
import { aboutPartition, ReplicaOpener } from '../replicas/replica-opener.js'
import type { Attempt, OpenerPorts } from '../replicas/replica-opener.js'
import { retire } from '../replicas/retired-machines.js'
import { findingOf, recoveryOf } from '../replicas/stop-causes.js'
import type { ReplicaHost } from './create-replica.js'
import type { OpenSlots } from './open-slots.js'
import { startPartition, stopPartition } from './running-partition.js'
import type { OpenPartitionOptions, RunningPartition } from './running-partition.js'
import type { Sleeper } from './sleeper.js'
import { failureIn, isUnderWay, next, runningOf } from './transitions.js'
import type { Action, Fault, PartitionEvent, PartitionState, Requester } from './transitions.js'

/** Which partition is wanted, by whom, and with which machine. */
export interface PartitionRequest extends ReplicaSpec, OpenPartitionOptions {
  readonly requester: Requester
}

/** What all partitions of a node share. */
export interface SupervisorPorts extends OpenerPorts {
  /** Resolves when the node has founded or joined its cluster. */
  readonly found: Promise<void>
  readonly host: ReplicaHost
  /** Limits the attempts for the cluster's partitions. */
  readonly openSlots: OpenSlots
  readonly halt: (reason: ClustorError) => void
  /** Is called after each event, before the actions. */
  readonly onState: (partition: SupervisedPartition) => void
  readonly onOpened: (partition: SupervisedPartition, replica: Partition) => void
  /** A replica has stopped, or is being replaced. */
  readonly onEnded: (replica: Replica, cause: string) => void
  readonly onFault: (error: ClustorError) => void
}

type Task = (attempt: Attempt) => Promise<unknown>

const absent: PartitionState = { kind: 'absent', failure: null }
const nothingOpen = Promise.resolve()

export class SupervisedPartition {
  /** The handle that `openPartition` has returned before the replica could run. */
  pendingHandle: Partition | null = null
  /** From the moment of falling asleep until the calls that have waited for the wake are passed on. */
  sleeper: Sleeper | null = null
  /** The repair that must begin as soon as the replica runs. */
  distrust: LogRepair | null = null
  readonly #ports: SupervisorPorts
  #request: PartitionRequest
  #state = absent
  /** Ends the current attempt, and later what runs for its replica. */
  #attempt: { readonly ending: AbortController; readonly done: Promise<void> } | null = null
  #closed = nothingOpen
  #waiters: ((state: PartitionState) => boolean)[] | null = null
  /** These two are dropped when the partition falls asleep, so that thousands of sleepers stay small. */
  #opener: ReplicaOpener | null = null
  #reopening: Reopening | null = null
  #repairBeforeSleep: LogRepair | null = null

  constructor(request: PartitionRequest, ports: SupervisorPorts) {
    this.#request = request
    this.#ports = ports
  }

  get spec(): PartitionRequest {
    return this.#request
  }

  get state(): PartitionState {
    return this.#state
  }

  /** Also after it has stopped, and while it closes. */
  get running(): RunningPartition | undefined {
    return runningOf(this.#state)
  }

  /** The latest repair since the partition last slept. */
  get repair(): Repair | null {
    return this.#opener?.repair ?? null
  }

  /** The latest repair since the node was opened, or the one that is due. */
  get repairRow(): LogRepair | null {
    return this.repair?.row ?? this.distrust ?? this.#repairBeforeSleep
  }

  /** Whether its log has been replaced since the node was opened, or is being replaced. */
  get isRepaired(): boolean {
    return this.repair !== null || this.#repairBeforeSleep !== null
  }

  /** Null unless it has failed for a cause that may pass. */
  get reopening(): Pick<Reopening, 'recent' | 'failedAttemptMs' | 'hasten'> | null {
    return this.#reopening
  }

  /** Resolves when what ran before the latest restart, sleep or close has ended. */
  get closed(): Promise<void> {
    return this.#closed
  }

  want(request: PartitionRequest): void {
    this.#request = request
    this.#opener = null
    this.#dispatch({ kind: 'want', requester: request.requester })
  }

  /** Resolves when the replica runs, after any repair. @throws why it does not. */
  async opened(): Promise<RunningPartition> {
    const state = await this.#when((each) => !isUnderWay(each))
    if (state.kind === 'running') return state.running
    const failure = failureIn(state)
    if (failure === null) throw this.#closedError()
    throw failure.thrown
  }

  /** Resolves when its requester need not wait any longer. @throws why the partition has not run for the requester yet. */
  async settled(): Promise<void> {
    const state = await this.#when((each) => !isUnderWay(each) || each.caller === null)
    if ('caller' in state && state.caller !== null) throw state.failure?.thrown
    if (state.kind === 'closing' && this.#request.requester === 'node') throw this.#closedError()
  }

  /** Acts on something that was found in the open log, or in the machine's files. */
  report(finding: Finding): ReplicaAction {
    const { running } = this
    if (running === undefined || this.#state.kind === 'closing') return 'keep'
    const [opener, { commitIndex, lastIndex, lastTerm }] = [this.#own(), running.replica.status()]
    const action = opener.decide(finding, running.replica)
    if (action === 'halt') this.#ports.halt(finding.error)
    if (action === 'leave-cluster') opener.leaveCluster(finding)
    if (action === 'rebuild-state') opener.rebuild.noteDamage(finding.error.message)
    if (action === 'reopen' || action === 'rebuild-state') this.restart()
    if (action === 'replace')
      this.replace({ ...finding, end: { commitIndex, lastIndex, lastTerm } })
    return action
  }

  /** Whether the other nodes can give it a new copy. @param voters of its closed log. */
  isDispensable(voters: readonly ReplicaId[]): boolean {
    return circumstancesOf(this.#ports, this.spec, undefined, voters).isDispensable
  }

  /** Gives up a log whose epoch a rollback ends, also if the replica does not run. @returns false if nothing was changed. */
  leaveEpoch(nextEpoch: number): boolean {
    const finding = abandoned(this.spec.name, nextEpoch)
    if (this.#own().decide(finding, this.running?.replica) !== 'replace') return false
    this.replace(finding)
    return true
  }

  /** Closes the replica, whatever its state, and gets a new copy from the other nodes. */
  replace(finding: Finding): void {
    this.#restart(finding.error.message, this.#own().beginRepair(finding))
  }

  /** Closes the replica, runs a task while nothing has its files open, and opens it again with another machine and handle. */
  restart(task?: (signal: AbortSignal) => Promise<unknown>): void {
    this.#restart(
      'it was reopened for a repair or a rollback',
      task && (({ signal }) => task(signal)),
    )
  }

  /** To be called every few seconds. */
  resumeRepair(): void {
    if (this.#state.kind === 'running' && this.#attempt !== null)
      this.#own().resumeRepair(this.#state.running.replica, this.#attempt.ending.signal)
  }

  sleep(sleeper: Sleeper): void {
    this.sleeper = sleeper
    this.#repairBeforeSleep = this.repair?.row ?? this.#repairBeforeSleep
    this.#opener = null
    this.#reopening = null
    this.#dispatch({ kind: 'sleep' })
  }

  /** Runs a task on the files of a sleeping partition. A wake or a close waits for it. */
  whileAsleep(task: () => Promise<void>, onError: (error: unknown) => void): void {
    this.#closed = this.#closed.then(task).catch(onError)
  }

  wake(): void {
    this.#dispatch({ kind: 'wake' })
  }

  /** Closes it with the node. Its files and its last status stay. */
  shutDown(): Promise<void> {
    this.#dispatch({ kind: 'close' })
    return this.#closed
  }

  /** Closes it, and removes it from its supervisor. */
  async close(): Promise<void> {
    try {
      await this.shutDown()
    } finally {
      this.#dispatch({ kind: 'closed' })
    }
  }

  #restart(cause: string, task: Task | undefined): void {
    if (this.#state.kind === 'running') this.#ports.onEnded(this.#state.running.replica, cause)
    this.#dispatch({ kind: 'restart' }, task)
  }

  /** @param task runs before the log is opened, if the event leads to that. */
  #dispatch(event: PartitionEvent, task?: Task): void {
    const running = this.running
    const [state, ...actions] = next(this.#state, event)
    this.#state = state
    if (!isUnderWay(state)) this.pendingHandle = null
    this.#ports.onState(this)
    const waiters = this.#waiters?.filter((isDone) => !isDone(state)) ?? []
    this.#waiters = waiters.length > 0 ? waiters : null
    for (const action of actions) this.#perform(action, running, task)
  }

  /** @param running the replica of the previous state. */
  #perform(action: Action, running: RunningPartition | undefined, task?: Task): void {
    const failure = failureIn(this.#state)
    switch (action) {
      case 'await-cluster':
        this.#ports.found.then(
          () => this.#dispatch({ kind: 'cluster-found' }),
          (thrown: unknown) => {
            if (this.#state.kind === 'awaiting-cluster') this.#failToOpen(thrown)
          },
        )
        break
      case 'stop':
        this.#stop(running)
        break
      case 'open':
        this.#open(task)
        break
      case 'retire-machine':
        if (running) retire(running.machine)
        break
      case 'schedule-retry':
        this.#reopening ??= new Reopening()
        if (failure)
          this.#reopening.schedule(failure.error, () => this.#dispatch({ kind: 'retry-due' }))
        break
      case 'examine':
        if (failure?.finding) this.report(failure.finding)
        break
      case 'report':
        if (failure) this.#ports.onProblem(this.#problemOf(failure.error))
    }
  }

  #stop(running: RunningPartition | undefined): void {
    const attempt = this.#attempt
    this.#attempt = null
    this.#reopening?.cancel()
    if (attempt === null) return
    attempt.ending.abort(this.#closedError())
    this.#closed = running === undefined ? attempt.done : stopPartition(this.#ports.host, running)
  }

  #open(task: Task | undefined): void {
    const ending = new AbortController()
    const { signal } = ending
    const tell = (event: PartitionEvent): unknown => signal.aborted || this.#dispatch(event)
    const attempt: Attempt = {
      signal,
      start: (log, replaced) => this.#start(log, replaced, signal),
      onAwaitingPeers: (need) => tell({ kind: 'awaits-peers', need }),
      onPeersAnswered: () => tell({ kind: 'peers-answered' }),
      onFinding: (finding) => signal.aborted || this.report(finding),
    }
    const run = async (): Promise<void> => {
      await this.#closed
      await task?.(attempt)
      signal.throwIfAborted()
      await unlessAborted(this.#takeSlot(), signal)
      await this.#own().open(attempt)
    }
    const done = run().catch((thrown: unknown) => {
      if (!signal.aborted) this.#failToOpen(thrown)
    })
    this.#attempt = { ending, done }
  }

  /** The slot is given back when the attempt ends, or waits for other nodes. A first attempt and a wake run in the slot of
   *  their requester, and a replica that has run needs none, so that slow openings do not prolong its outage. */
  #takeSlot(): Promise<void> {
    const needsSlot = (state: PartitionState): boolean =>
      state.kind === 'opening' && state.caller === 'cluster' && state.cause === 'retry'
    if (!needsSlot(this.#state)) return nothingOpen
    return new Promise((onTaken, reject) => {
      const hold = (): Promise<unknown> => {
        onTaken()
        return this.#when((state) => !needsSlot(state))
      }
      this.#ports.openSlots.run(this.spec.isTenant ? 'call' : 'always', hold).catch(reject)
    })
  }

  async #start(log: OpenLog, replaced: ReplacedLog | null, signal: AbortSignal): Promise<void> {
    const [{ host, onProblem, onOpened }, opener, request] = [
      this.#ports,
      this.#own(),
      this.#request,
    ]
    /** Of a replica that has stopped in its first turn, before its start has returned. */
    const early: { error?: ClustorError } = {}
    const onStopped = (error: ClustorError): void => {
      onProblem(aboutPartition(request.name, 'stopped', error))
      if (signal.aborted) return
      if (this.#state.kind === 'running') this.#noteStopped(this.#state.running, error)
      else early.error = error
    }
    const { rebuild } = opener
    const running = await startPartition(host, {
      request,
      log,
      replaced,
      rebuild,
      signal,
      onStopped,
    })
    if (signal.aborted) await stopPartition(host, running)
    signal.throwIfAborted()
    const { distrust } = this
    this.distrust = null
    this.#dispatch({ kind: 'opened', running })
    if ((this.#reopening?.recent ?? null) !== null) running.replica.deferCampaigns(probationMs)
    opener.noteRunning(running.replica)
    onOpened(this, running.replica)
    if (early.error !== undefined && !signal.aborted) this.#noteStopped(running, early.error)
    // Opening may have found a fault of its own, and replaced the log already.
    if (distrust === null || this.repair !== null) return
    const error = new ClustorError('ERR_LOG_ROLLED_BACK', distrust.damage)
    // The replica has not replayed its changes of members yet.
    this.report({ log: 'distrusted', error, voters: this.sleeper?.note?.voters })
  }

  #noteStopped({ replica }: RunningPartition, error: ClustorError): void {
    this.#ports.onEnded(replica, error.message)
    this.#dispatch({ kind: 'failed', fault: this.#faultOf(error, error), status: replica.status() })
  }

  #failToOpen(cause: unknown): void {
    // Whatever a factory throws for a partition of the cluster counts as a failure that may pass.
    const thrown =
      this.#isAwaitedByCluster() && !(cause instanceof ClustorError)
        ? new ClustorError('ERR_IO', `partition ${this.spec.name}: ${messageOf(cause)}`, { cause })
        : cause
    const fault = this.#faultOf(asClustorError(withDiskCode(thrown)), thrown)
    this.#dispatch({ kind: 'failed', fault })
  }

  #faultOf(error: ClustorError, thrown: unknown): Fault {
    this.#ports.onFault(error)
    const atMs = performance.now()
    return { error, thrown, recovery: recoveryOf(error), finding: findingOf(error), atMs }
  }

  /** A partition that has not run yet has not stopped either. */
  #problemOf(error: ClustorError): ClustorError {
    return this.#isAwaitedByCluster() ? error : aboutPartition(this.spec.name, 'stopped', error)
  }

  #isAwaitedByCluster(): boolean {
    return 'caller' in this.#state && this.#state.caller === 'cluster'
  }

  /** Resolves with the first state, from the present one on, that meets the condition. */
  #when(isReached: (state: PartitionState) => boolean): Promise<PartitionState> {
    return new Promise((resolve) => {
      const isDone = (state: PartitionState): boolean => {
        if (!isReached(state)) return false
        resolve(state)
        return true
      }
      if (!isDone(this.#state)) (this.#waiters ??= []).push(isDone)
    })
  }

  #own(): ReplicaOpener {
    return (this.#opener ??= new ReplicaOpener(this.spec, this.#ports))
  }

  #closedError(): ClustorError {
    return new ClustorError('ERR_CLOSED', `partition ${this.spec.name} was closed`)
  }
}
