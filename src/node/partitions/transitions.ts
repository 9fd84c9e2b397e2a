/** What a partition does next on its node, in any state, as one pure table (docs/explanation/liveness.md).
 *  `SupervisedPartition` reports the events and carries out the actions, and `decide` says what becomes of damaged data.
 *
 *  Two replicas never share a log (P7): every way out of a state that may have files open has the action `stop`, and `open` waits
 *  until those files are closed. */
import { reopenable } from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Finding } from '../replicas/findings.js'
import { isTemporary } from '../replicas/stop-causes.js'
import type { Recovery } from '../replicas/stop-causes.js'
import type { RunningPartition } from './running-partition.js'

/** Who has asked for a partition: the `program` by `openPartition`, the `node` for `_control`, or the `cluster` through `_control`. */
export type Requester = 'program' | 'node' | 'cluster'

/** An error that has stopped a replica, or has kept it from opening. */
export interface Fault {
  readonly error: ClustorError
  /** The value from which `error` was made. A caller that waits gets it unchanged. */
  readonly thrown: unknown
  readonly recovery: Recovery
  /** What the error says about the replica's data. */
  readonly finding: Finding | null
  readonly atMs: number
}

/** The latest fault, and what is kept from earlier ones until the replica runs again. */
export interface Failure extends Fault {
  /** Since when the node has been reopening the replica in vain; null if it only waits for space, or does not reopen it. */
  readonly sinceMs: number | null
  /** The status with which the replica stopped; null if none ran before the failure. */
  readonly last: { readonly status: PartitionStatus; readonly atMs: number } | null
}

/** What every state without a running replica holds. */
interface Unserved {
  /** Who waits for the outcome: `openPartition` for a program, and `node.ready()` for the other two. Null once the replica has run. */
  readonly caller: Requester | null
  readonly failure: Failure | null
}

interface Failed extends Unserved {
  readonly failure: Failure
  /** The replica that has stopped, which still has its files and answers `readLocal`. Absent if an attempt to open one has failed. */
  readonly running?: RunningPartition | undefined
}

export type OpenCause = 'start' | 'wake' | 'retry' | 'restart'

interface States {
  /** It is not in the supervisor's map. */
  absent: { readonly failure: Failure | null }
  /** Nothing may be voted or stored before it is known whose votes count. */
  'awaiting-cluster': Unserved
  /** With `isFencing`, an offline rollback waits for the other nodes before the log is opened. */
  opening: Unserved & { readonly cause: OpenCause; readonly isFencing: boolean }
  /** Its log is lost, and it waits until the leader no longer counts on that log. */
  repairing: Unserved
  running: { readonly running: RunningPartition }
  /** It is closed until it is needed (docs/explanation/sleep.md). */
  asleep: object
  /** A timer will open it again. */
  retrying: Failed
  /** Somebody has to act, or its data has yet to be examined. */
  stopped: Failed
  /** When the node closes, a partition stays in this state, with its last status. */
  closing: { readonly running?: RunningPartition | undefined }
}

interface Events {
  /** A new request fails with "open already" before this event, unless the partition is absent or has failed to open. */
  want: { readonly requester: Requester }
  'cluster-found': object
  /** The attempt cannot go on before the peers have accepted a rollback, or have released a lost log. */
  'awaits-peers': { readonly need: 'fence' | 'release' }
  'peers-answered': object
  opened: { readonly running: RunningPartition }
  /** The status is that of a replica that has stopped. Without it, an attempt has failed. */
  failed: { readonly fault: Fault; readonly status?: PartitionStatus }
  'retry-due': object
  /** A finding or an operator needs the files closed for a task. */
  restart: object
  sleep: object
  wake: object
  close: object
  closed: object
}

type Tagged<Table, Kind extends keyof Table> = Kind extends unknown
  ? { readonly kind: Kind } & Table[Kind]
  : never
export type PartitionState<Kind extends keyof States = keyof States> = Tagged<States, Kind>
export type PartitionEvent<Kind extends keyof Events = keyof Events> = Tagged<Events, Kind>

export type Action =
  /** Report `cluster-found` as soon as that is so. */
  | 'await-cluster'
  /** Cancel the timer and the attempt, and close the replica. If that fails, so does the next attempt, or the caller's close. */
  | 'stop'
  /** Begin an attempt, when the files are closed. It ends with `opened` or `failed`. */
  | 'open'
  /** Refuse the replica's machine from now on, because a factory may return the same object again. */
  | 'retire-machine'
  /** Set the timer for `retry-due`, with a growing delay. */
  | 'schedule-retry'
  /** Carry out what `decide` says about the failure's finding: a `restart` to examine, rebuild or replace the data, the
   *  node's end, or nothing. */
  | 'examine'
  /** Give a failed attempt to `onProblem`. A replica that stops reports that itself. */
  | 'report'

export type Step = readonly [state: PartitionState, ...actions: Action[]]

type Row<Kind extends keyof States> = {
  readonly [Name in keyof Events]: (
    state: PartitionState<Kind>,
    event: PartitionEvent<Name>,
  ) => Step
}

/** The event comes too late, or asks for what is under way. */
const ignore = (state: PartitionState): Step => [state]

function impossible(state: PartitionState, event: PartitionEvent): Step {
  invariant(false, 'P7', { state: state.kind, event: event.kind })
}

const opening = (cause: OpenCause, { caller, failure }: Unserved): PartitionState => ({
  kind: 'opening',
  cause,
  isFencing: false,
  caller,
  failure,
})

function restart(state: PartitionState): Step {
  const caller = 'caller' in state ? state.caller : null
  return [opening('restart', { caller, failure: null }), 'stop', 'open']
}

const close = (state: PartitionState): Step => [
  { kind: 'closing', running: runningOf(state) },
  'stop',
]

/** A failed attempt is repeated on request, as after each change of `_control`. A replica that has stopped keeps its place. */
function wantAgain(state: PartitionState & Failed, { requester }: Events['want']): Step {
  if (state.running !== undefined) return [state]
  return [opening('start', { caller: requester, failure: state.failure }), 'stop', 'open']
}

/** Only a program waits for a replica that depends on its peers. */
function awaitPeers(state: PartitionState<'opening'>, { need }: Events['awaits-peers']): Step {
  const caller = state.caller === 'program' ? state.caller : null
  return need === 'fence'
    ? [{ ...state, caller, isFencing: true }]
    : [{ kind: 'repairing', caller, failure: null }]
}

function failToOpen({ caller, failure: earlier }: Unserved, { fault }: Events['failed']): Step {
  const failure = failureOf(fault, earlier?.sinceMs ?? null, earlier?.last ?? null)
  // `openPartition` and the node's start reject with the error, so it is neither retried nor reported.
  if (caller === 'program') return [{ kind: 'absent', failure }]
  if (caller === 'node') return [{ kind: 'stopped', caller, failure }]
  const report: Action[] = fault.error.message === earlier?.error.message ? [] : ['report']
  return isTemporary(fault.recovery)
    ? [{ kind: 'retrying', caller, failure }, 'schedule-retry', ...report]
    : [{ kind: 'stopped', caller, failure }, ...report]
}

function failWhileRunning({ running }: States['running'], event: Events['failed']): Step {
  const { fault, status } = event
  // A program's own machine may hold state outside of itself, which a replay would change twice.
  const isRefused = fault.recovery === 'reopen' && running.machine[reopenable] !== true
  const recovery = isRefused ? 'stay' : fault.recovery
  const last = status === undefined ? null : { status, atMs: fault.atMs }
  const failed = { caller: null, failure: failureOf({ ...fault, recovery }, null, last), running }
  if (fault.finding !== null) return [{ kind: 'stopped', ...failed }, 'examine']
  if (recovery === 'reopen')
    return [{ kind: 'retrying', ...failed }, 'retire-machine', 'schedule-retry']
  if (recovery === 'wait-for-space') return [{ kind: 'retrying', ...failed }, 'schedule-retry']
  return [{ kind: 'stopped', ...failed }]
}

function failureOf(fault: Fault, sinceMs: number | null, last: Failure['last']): Failure {
  if (fault.recovery === 'reopen') return { ...fault, sinceMs: sinceMs ?? fault.atMs, last }
  return { ...fault, sinceMs: isTemporary(fault.recovery) ? sinceMs : null, last }
}

/** These events report on an action, so only a state that has begun the action can get them. */
const unexpected = {
  'cluster-found': impossible,
  'awaits-peers': impossible,
  'peers-answered': impossible,
  opened: impossible,
  failed: impossible,
  'retry-due': impossible,
  closed: impossible,
}

/** Total: a new state or event does not compile until each of its cells is decided. */
const transitions: { readonly [Kind in keyof States]: Row<Kind> } = {
  absent: {
    ...unexpected,
    want: (_, { requester }) => [
      { kind: 'awaiting-cluster', caller: requester, failure: null },
      'await-cluster',
    ],
    'cluster-found': ignore,
    restart: ignore,
    // It slept when the node last ran.
    sleep: () => [{ kind: 'asleep' }],
    wake: ignore,
    close: ignore,
    closed: ignore,
  },
  'awaiting-cluster': {
    ...unexpected,
    want: ignore,
    'cluster-found': (state) => [opening('start', state), 'open'],
    failed: failToOpen,
    restart: ignore,
    sleep: impossible,
    wake: ignore,
    close,
  },
  opening: {
    ...unexpected,
    want: ignore,
    'awaits-peers': awaitPeers,
    'peers-answered': (state) => [{ ...state, isFencing: false }],
    opened: (_, { running }) => [{ kind: 'running', running }],
    failed: failToOpen,
    restart,
    sleep: impossible,
    wake: ignore,
    close,
  },
  repairing: {
    ...unexpected,
    want: ignore,
    'peers-answered': (state) => [opening('restart', state)],
    failed: failToOpen,
    restart,
    sleep: impossible,
    wake: ignore,
    close,
  },
  running: {
    ...unexpected,
    want: ignore,
    failed: failWhileRunning,
    restart,
    sleep: () => [{ kind: 'asleep' }, 'retire-machine', 'stop'],
    wake: ignore,
    close,
  },
  asleep: {
    ...unexpected,
    want: ignore,
    restart: ignore,
    sleep: impossible,
    wake: () => [opening('wake', { caller: 'cluster', failure: null }), 'open'],
    close,
  },
  retrying: {
    ...unexpected,
    want: wantAgain,
    'retry-due': (state) => [opening('retry', state), 'stop', 'open'],
    restart,
    sleep: impossible,
    wake: ignore,
    close,
  },
  stopped: {
    ...unexpected,
    want: wantAgain,
    restart,
    sleep: impossible,
    wake: ignore,
    close,
  },
  closing: {
    ...unexpected,
    want: ignore,
    'cluster-found': ignore,
    restart: ignore,
    sleep: impossible,
    wake: ignore,
    close: ignore,
    closed: () => [{ kind: 'absent', failure: null }],
  },
}

/** The next state, and the actions to carry out in their order. @throws InvariantError for an event that cannot happen. */
export function next(state: PartitionState, event: PartitionEvent): Step {
  const cell = transitions[state.kind][event.kind]
  return (cell as (state: PartitionState, event: PartitionEvent) => Step)(state, event)
}

/** The replica that a state holds, whether it runs or has stopped. */
export const runningOf = (state: PartitionState): RunningPartition | undefined =>
  'running' in state ? state.running : undefined

export const failureIn = (state: PartitionState): Failure | null =>
  'failure' in state ? state.failure : null

/** Whether an attempt to open the partition is under way, or will begin when the cluster is found. */
export const isUnderWay = (
  state: PartitionState,
): state is PartitionState<'awaiting-cluster' | 'opening' | 'repairing'> =>
  state.kind === 'awaiting-cluster' || state.kind === 'opening' || state.kind === 'repairing'

/** Whether the last attempt to open the partition has failed, so that it has no replica. */
export const hasFailedToOpen = (
  state: PartitionState,
): state is PartitionState<'retrying' | 'stopped'> =>
  (state.kind === 'retrying' || state.kind === 'stopped') && state.running === undefined
