/** Instances as snapshots hold them. The keys are in one order, whoever made the object, since digests are compared; what an
 *  earlier release did not have is left out while it is empty. */
import type { Uploads } from './code-store.js'
import { emptyInstance, emptyResident, enqueue } from './instances.js'
import type { Counters, Instance, Resident } from './instances.js'
import type { InvocationRecord } from './invocation-record.js'
import type { KnownId } from './known-ids.js'
import { Timers } from './timers.js'
import type { Message, NodeRecord, Waiting } from './types.js'

type Contents = Pick<Instance, 'mailbox' | 'stateCharacters' | 'begun'> & {
  readonly state: readonly (readonly [string, string])[]
  readonly timers?: readonly Message[] | undefined
}

export type SavedResident = Contents & Pick<Resident, 'agent' | 'failing'>

/** Follows the record of its agent. */
export type SavedInstance = Contents & {
  readonly of: string
  readonly key: string
  readonly counters: Counters
}

/** A JSON record of a snapshot. */
export type SavedRecord =
  | KnownId[]
  | SavedInstance
  | SavedResident
  | { readonly invocations: readonly InvocationRecord[] }
  | {
      readonly nodes: [string, NodeRecord][]
      readonly removed: string[]
      readonly settings: [string, unknown][]
      readonly post: unknown[]
      readonly uploads?: Uploads
      readonly pieces?: [string, string][]
      readonly retired?: readonly number[]
    }

export const savedResident = (resident: Resident): SavedResident => ({
  agent: resident.agent,
  ...contentsOf(resident),
  failing: resident.failing,
})

export function savedInstance(instance: Instance): SavedInstance {
  const { sequence, run = '', turns, failures, lastError } = instance.counters
  return {
    of: instance.agent.name,
    key: instance.key ?? '',
    counters: { sequence, run, turns, failures, lastError },
    ...contentsOf(instance),
  }
}

export function loadResident(saved: SavedResident): Resident {
  const resident = emptyResident(saved.agent)
  resident.failing = saved.failing
  fill(resident, saved)
  return resident
}

export function loadInstance(resident: Resident | undefined, saved: SavedInstance): void {
  if (resident === undefined)
    throw new Error(`the snapshot has a key of ${saved.of} before that agent`)
  const instance = emptyInstance(resident, saved.key, saved.counters)
  fill(instance, saved)
  resident.instances.set(saved.key, instance)
}

const contentsOf = ({ mailbox, stateCharacters, state, begun, timers }: Instance): Contents => ({
  mailbox: mailbox.map(savedWaiting),
  stateCharacters,
  state: [...state],
  begun,
  timers: timers?.all(),
})

function savedWaiting(waiting: Waiting): Waiting {
  const { message, at, tries, notBefore, answers, journal, signals } = waiting
  const { deployment, parked, cancelledAt } = waiting
  return {
    message,
    at,
    tries,
    notBefore,
    answers,
    journal,
    signals,
    deployment,
    parked,
    cancelledAt,
  }
}

function fill(
  instance: Instance,
  { mailbox, stateCharacters, state, begun, timers }: Contents,
): void {
  for (const waiting of mailbox) enqueue(instance, waiting)
  for (const [key, value] of state) instance.state.set(key, value)
  instance.stateCharacters = stateCharacters
  instance.begun = begun
  instance.timers = timers === undefined ? undefined : new Timers(timers)
}
