import { weightOf } from '../base/json.js'
import { addressOf, splitAddress } from './address.js'
import { Timers } from './timers.js'
import type { Agent, Message, Waiting } from './types.js'

export type Writable<Value> = { -readonly [Key in keyof Value]: Value[Key] }

export type Counters = Writable<
  Pick<Agent, 'sequence' | 'run' | 'turns' | 'failures' | 'lastError'>
>

/** What handles one message at a time: an agent without a key, or one key of an agent. */
export interface Instance {
  readonly agent: Writable<Agent>
  readonly key: string | undefined
  readonly address: string
  /** Without a key this is the agent, whose `turns`, `failures` and `lastError` include those of its keys. */
  readonly counters: Counters
  /** Values are texts: JSON for JavaScript agents, latin1 bytes for modules. */
  readonly state: Map<string, string>
  stateCharacters: number
  mailbox: Waiting[]
  /** The weight of the contents in the mailbox. */
  mailboxBytes: number
  /** All mailboxes of the agent together; its instances share this object. */
  readonly totals: { waiting: number; bytes: number }
  /** The message whose turn has made calls. No other may come first: on another state it would make other calls. */
  begun?: string | undefined
  timers?: Timers | undefined
}

/** An agent with what belongs to it: its instance without a key, and those with one. */
export interface Resident extends Instance {
  readonly instances: Map<string, Instance>
  /** The snapshots and digests that have not read this agent yet. Not part of the state. */
  readonly views: Set<{ preserve(instance: Instance): void }>
  /** The conversations that have failed since the last success. */
  failing?: readonly string[] | undefined
}

export type Residents = ReadonlyMap<string, Resident>

/** So many timers that are due may wait in a mailbox for their first try. */
export const firedMax = 64

export const emptyResident = (agent: Writable<Agent>): Resident => ({
  ...emptyInstance({ agent, totals: { waiting: 0, bytes: 0 } }, undefined, agent),
  instances: new Map(),
  views: new Set(),
})

export const emptyInstance = (
  { agent, totals }: Pick<Instance, 'agent' | 'totals'>,
  key: string | undefined,
  counters: Counters,
): Instance => ({
  agent,
  key,
  address: addressOf(agent.name, key),
  counters,
  state: new Map(),
  stateCharacters: 0,
  mailbox: [],
  mailboxBytes: 0,
  totals,
  begun: undefined,
  timers: undefined,
})

/** Whoever changes an instance or its agent must have got it from here, or call `preserve`. */
export function instanceOf(
  resident: Resident | undefined,
  key: string | undefined,
): Instance | undefined {
  const instance = key === undefined ? resident : resident?.instances.get(key)
  if (resident !== undefined) preserve(resident, instance)
  return instance
}

/** Lets open views copy an agent, and one of its keys, before they change. */
export function preserve(resident: Resident, instance?: Instance): void {
  if (resident.views.size === 0) return
  for (const view of resident.views) {
    view.preserve(resident)
    if (instance !== undefined) view.preserve(instance)
  }
}

export function instanceAt(residents: Residents, address: string): Instance | undefined {
  const { name, key } = splitAddress(address)
  return instanceOf(residents.get(name), key)
}

export const appOf = (residents: Residents, address: string): string | undefined =>
  residents.get(splitAddress(address).name)?.agent.app

/** The instances of an agent whose mailboxes hold something. */
export const busyInstances = (resident: Resident): Instance[] =>
  [
    resident,
    ...(resident.totals.waiting > resident.mailbox.length ? resident.instances.values() : []),
  ].filter(({ mailbox }) => mailbox.length > 0)

/** A key exists from its first message on. */
export function openInstance(resident: Resident, key: string | undefined): Instance {
  const known = instanceOf(resident, key)
  if (known !== undefined || key === undefined) return known ?? resident
  // Not below any turn of an earlier instance with this key, whose entries may be applied once more.
  const counters = { sequence: resident.agent.turns, turns: 0, failures: 0, lastError: null }
  const instance = emptyInstance(resident, key, counters)
  resident.instances.set(key, instance)
  return instance
}

/** A key that holds nothing takes no memory. */
export function closeIfEmpty(resident: Resident, { key, state, mailbox, timers }: Instance): void {
  if (key !== undefined && state.size === 0 && mailbox.length === 0 && timers === undefined)
    resident.instances.delete(key)
}

export function enqueue(instance: Instance, waiting: Waiting): void {
  instance.mailbox.push(waiting)
  count(instance, waiting, 1)
}

/** Takes a message out of the mailbox. */
export function consume(instance: Instance, position: number): Waiting {
  const { mailbox } = instance
  const waiting = (position === 0 ? mailbox.shift() : mailbox.splice(position, 1)[0]) as Waiting
  count(instance, waiting, -1)
  return waiting
}

function count(instance: Instance, { message }: Waiting, step: 1 | -1): void {
  const bytes = step * weightOf(message.content)
  instance.mailboxBytes += bytes
  instance.totals.bytes += bytes
  instance.totals.waiting += step
}

export function setTimer(instance: Instance, message: Message): void {
  instance.timers ??= new Timers()
  instance.timers.set(message)
}

/** Also a timer that is due and has not been handled yet. @returns such a one. */
export function cancelTimer(instance: Instance, id: string): Waiting | undefined {
  instance.timers?.delete(id)
  if (instance.timers?.size === 0) instance.timers = undefined
  const position = instance.mailbox.findIndex(
    ({ message }) => message.timer === id && message.message_id !== instance.begun,
  )
  return position < 0 ? undefined : consume(instance, position)
}

/** Timers that were set before format 2 wait in the mailbox with a `notBefore`, and are not counted. */
export const firedCount = ({ mailbox }: Instance): number =>
  mailbox.filter(({ message, notBefore }) => message.due !== undefined && notBefore === 0).length

/** Moves timers that are due into the mailbox. @returns their messages, with their causes. */
export function fireTimers(instance: Instance, at: number): Message[] {
  const due = instance.timers?.takeDue(at, Math.max(0, firedMax - firedCount(instance))) ?? []
  if (instance.timers?.size === 0) instance.timers = undefined
  for (const { cause, ...message } of due)
    enqueue(instance, { message, at, tries: 0, notBefore: 0 })
  return due
}
