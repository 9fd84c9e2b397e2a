import { answersWithout, lastingAnswers } from './call-answers.js'
import { isAtLeast } from './commands.js'
import type { StateChange, Turn } from './commands.js'
import type { TurnOutcome } from './events.js'
import { consume, emptyResident } from './instances.js'
import type { Instance, Resident } from './instances.js'
import { indexOf } from './journal.js'
import { nodeOf } from './key-placement.js'
import { isOutOfOrder } from './mailbox.js'
import type { AgentPlan, KeyPlacement, Waiting } from './types.js'

export type { Resident } from './instances.js'

/** Pauses before a message is tried again; after the last one it is a dead letter. */
export const retryDelaysMs = [1_000, 2_000, 4_000] as const
const crashWindowMs = 60_000
const crashesMax = 5
export const brokenMs = 60_000

export function newResident(plan: AgentPlan & { readonly id: string }, at: number): Resident {
  return emptyResident({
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
  })
}

/** Another version of the code: state, mailbox and place stay, what an older version still does is refused. */
export function redeploy(resident: Resident, plan: AgentPlan, at: number): void {
  const { agent } = resident
  resident.failing = undefined
  Object.assign(agent, plan, { id: agent.id })
  agent.deployedAt = at
  agent.wanted = 'running'
  agent.epoch += 1
  agent.brokenUntil = 0
  agent.crashes = []
  agent.lastError = null
}

/** @returns whether the placement is the next revision, and was taken. */
export function spreadKeys(resident: Resident | undefined, placement: KeyPlacement): boolean {
  if (resident === undefined) return false
  if (placement.revision !== (resident.agent.keyPlacement?.revision ?? 0) + 1) return false
  resident.agent.keyPlacement = placement
  return true
}

/** Whether a turn is the next one of its agent.
 *  @returns its message, or why not: `early` when turns before it are still to come. */
export function admitTurn(
  { agent, key, counters, mailbox, begun }: Instance,
  turn: Turn,
): { readonly position: number } | 'stale' | 'early' {
  if (turn.epoch !== agent.epoch || turn.sequence <= counters.sequence) return 'stale'
  // Keys move without a new epoch, so that those that stay are not interrupted.
  if (agent.keyPlacement !== undefined && nodeOf(agent, key) !== turn.node) return 'stale'
  if (turn.sequence > counters.sequence + 1) return 'early'
  if (turn.run !== undefined && (turn.follows ?? turn.run) !== (counters.run ?? '')) return 'stale'
  if ((begun ?? turn.message) !== turn.message) return 'stale'
  const position = mailbox.findIndex(({ message }) => message.message_id === turn.message)
  const journal = mailbox[position]?.journal
  // A run with another seed or clock knows nothing of the calls that the journal has.
  if (journal !== undefined && !indexOf(journal).isOfRun(turn.seed, turn.startedAt)) return 'stale'
  return position < 0 || isOutOfOrder(mailbox, position) ? 'stale' : { position }
}

export function changeState(instance: Instance, changes: readonly StateChange[]): void {
  const { state } = instance
  for (const [key, value] of changes) {
    const before = state.get(key)
    if (before !== undefined) instance.stateCharacters -= key.length + before.length
    if (value === null) {
      state.delete(key)
    } else {
      state.set(key, value)
      instance.stateCharacters += key.length + value.length
    }
  }
}

/** Counts a committed turn for its instance and its agent. */
export function countTurn(resident: Resident, instance: Instance, turn: Turn): void {
  instance.counters.sequence = turn.sequence
  if (turn.run !== undefined) instance.counters.run = turn.run
  count(instance.counters, turn)
  if (instance !== resident) count(resident.agent, turn)
  else if (turn.format === undefined) countCrash(resident, turn)
}

function count(counters: Instance['counters'], { error }: Turn): void {
  counters.turns += 1
  if (error === undefined) return
  counters.failures += 1
  counters.lastError = error
}

/** The breaker before format 2, which the retries of two messages could open. */
function countCrash({ agent }: Resident, { at, error }: Turn): void {
  if (error === undefined) return
  agent.crashes = [...agent.crashes.filter((time) => time > at - crashWindowMs), at]
  if (agent.crashes.length < crashesMax) return
  agent.brokenUntil = at + brokenMs
  agent.crashes = []
}

/** Opens the breaker when several conversations have failed and none has succeeded since: then the agent is at fault rather than
 *  its messages, which should not use up their tries. A success closes it. */
export function noteOutcome(resident: Resident, conversation: string, { at, error }: Turn): void {
  if (error === undefined) {
    resident.failing = undefined
    resident.agent.brokenUntil = 0
    return
  }
  const failing = [...new Set([...(resident.failing ?? []), conversation])]
  resident.failing = failing.length < crashesMax ? failing : undefined
  if (failing.length >= crashesMax) resident.agent.brokenUntil = at + brokenMs
}

export function outcomeOf({ cancelledAt, tries }: Waiting, { error, isFinal }: Turn): TurnOutcome {
  if (error === undefined) return 'completed'
  if (cancelledAt !== undefined) return 'cancelled'
  return isFinal === true || tries >= retryDelaysMs.length ? 'failed' : 'retried'
}

/** Whether a turn has failed with a `FinalError`, which since format 5 is the agent's answer rather than a fault. */
export const isOwnAnswer = ({ format, isFinal, error = '' }: Turn): boolean =>
  isAtLeast(format, 5) && isFinal === true && /^FinalError\b/.test(error)

/** Lets the message of a failed turn wait for its next try.
 *  @returns the message when it has had its last try. */
export function postpone(instance: Instance, position: number, turn: Turn): Waiting | null {
  const waiting = instance.mailbox[position] as Waiting
  const delayMs = outcomeOf(waiting, turn) === 'retried' ? retryDelaysMs[waiting.tries] : undefined
  const answers =
    turn.format === undefined ? lastingAnswers(waiting) : answersWithout(waiting, turn.forget)
  if (delayMs === undefined) return { ...consume(instance, position), answers }
  instance.mailbox[position] = {
    ...waiting,
    tries: waiting.tries + 1,
    notBefore: turn.at + delayMs,
    answers,
  }
  // A key waits for the retry of a turn that made calls, which so finds the same state and makes the same calls.
  if (instance.key !== undefined && answers !== undefined) instance.begun = turn.message
  if (waiting.journal !== undefined) instance.begun = turn.message
  return null
}
