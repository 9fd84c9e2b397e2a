import type { StateChange, Turn } from './commands.js'
import { isOutOfOrder } from './mailbox.js'
import type { Agent, AgentPlan, Waiting } from './types.js'
import { weightOf } from '../base/json.js'
import { lastingAnswers } from './call-answers.js'

type Writable<Value> = { -readonly [Key in keyof Value]: Value[Key] }

/** An agent with what belongs to it alone. */
export interface Resident {
  readonly agent: Writable<Agent>
  /** Values are texts: JSON for JavaScript agents, latin1 bytes for modules. */
  readonly state: Map<string, string>
  stateCharacters: number
  mailbox: Waiting[]
  /** The weight of the contents in the mailbox. */
  mailboxBytes: number
  /** The message whose turn has made calls. No other may come first: on another state it would make other calls. */
  begun?: string | undefined
}

/** Pauses before a message is tried again; after the last one it is a dead letter. */
export const retryDelaysMs = [1_000, 2_000, 4_000] as const
const crashWindowMs = 60_000
const crashesMax = 5
export const brokenMs = 60_000

export function newResident(plan: AgentPlan & { readonly id: string }, at: number): Resident {
  return {
    agent: {
      ...plan,
      deployedAt: at,
      wanted: 'running',
      node: null,
      epoch: 1,
      sequence: 0,
      turns: 0,
      failures: 0,
      crashes: [],
      brokenUntil: 0,
      lastError: null,
    },
    state: new Map(),
    stateCharacters: 0,
    mailbox: [],
    mailboxBytes: 0,
  }
}

/** Another version of the code: state, mailbox and place stay, what an older version still does is refused. */
export function redeploy({ agent }: Resident, plan: AgentPlan, at: number): void {
  Object.assign(agent, plan, { id: agent.id })
  agent.deployedAt = at
  agent.wanted = 'running'
  agent.epoch += 1
  agent.brokenUntil = 0
  agent.crashes = []
  agent.lastError = null
}

/** Whether a turn is the next one of its agent.
 *  @returns its message, or why not: `early` when turns before it are still to come. */
export function admitTurn(
  { agent, mailbox, begun }: Resident,
  turn: Turn,
): { readonly position: number } | 'stale' | 'early' {
  if (turn.epoch !== agent.epoch || turn.sequence <= agent.sequence) return 'stale'
  if (turn.sequence > agent.sequence + 1) return 'early'
  if (turn.run !== undefined && (turn.follows ?? turn.run) !== (agent.run ?? '')) return 'stale'
  if ((begun ?? turn.message) !== turn.message) return 'stale'
  const position = mailbox.findIndex(({ message }) => message.message_id === turn.message)
  return position < 0 || isOutOfOrder(mailbox, position) ? 'stale' : { position }
}

export function changeState(resident: Resident, changes: readonly StateChange[]): void {
  const { state } = resident
  for (const [key, value] of changes) {
    const before = state.get(key)
    if (before !== undefined) resident.stateCharacters -= key.length + before.length
    if (value === null) {
      state.delete(key)
    } else {
      state.set(key, value)
      resident.stateCharacters += key.length + value.length
    }
  }
}

/** Notes a failed turn: its message waits for the next try.
 *  @returns the message when it has had its last try. */
export function noteFailure(resident: Resident, position: number, turn: Turn): Waiting | null {
  const { agent, mailbox } = resident
  const waiting = mailbox[position]
  if (waiting === undefined) return null
  agent.failures += 1
  agent.lastError = turn.error ?? null
  agent.crashes = [...agent.crashes.filter((time) => time > turn.at - crashWindowMs), turn.at]
  if (agent.crashes.length >= crashesMax) {
    agent.brokenUntil = turn.at + brokenMs
    agent.crashes = []
  }
  const delayMs = retryDelaysMs[waiting.tries]
  const answers = lastingAnswers(waiting)
  if (delayMs === undefined) return { ...consume(resident, position), answers }
  mailbox[position] = {
    ...waiting,
    tries: waiting.tries + 1,
    notBefore: turn.at + delayMs,
    answers,
  }
  return null
}

/** Takes a message out of the mailbox. */
export function consume(resident: Resident, position: number): Waiting {
  const { mailbox } = resident
  const waiting = (position === 0 ? mailbox.shift() : mailbox.splice(position, 1)[0]) as Waiting
  resident.mailboxBytes -= weightOf(waiting.message.content)
  return waiting
}
