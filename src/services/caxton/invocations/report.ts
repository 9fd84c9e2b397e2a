/** Invocations as the API shows them. */
import { splitAddress } from '../state/address.js'
import { busyInstances } from '../state/instances.js'
import type { Instance } from '../state/instances.js'
import { invocationId, parkedUntil } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { Journal, Step } from '../state/journal.js'
import type { AgentMachine } from '../state/machine.js'
import type { DeadLetter, Message, Waiting } from '../state/types.js'

export const statuses = [
  'queued',
  'running',
  'waiting',
  'retrying',
  'suspended',
  'cancelling',
  'failed',
] as const

export interface InvocationRow {
  readonly id: string
  readonly status: (typeof statuses)[number]
  readonly conversation_id: string
  /** When the message arrived, or became a dead letter. */
  readonly since: string
  /** The targets of the calls that have no answer. */
  readonly waits_for: readonly string[]
  readonly error: string | null
}

/** An invocation that has not succeeded yet. */
export type Found =
  { readonly instance: Instance; readonly waiting: Waiting } | { readonly letter: DeadLetter }

const answerCharactersMax = 1_000

/** The messages in all mailboxes, and the dead letters. @param scope an agent, or one of its keys. */
export function allInvocations(
  { residents, post }: AgentMachine,
  scope: string | undefined,
): Found[] {
  const live = [...residents.values()]
    .flatMap(busyInstances)
    .flatMap((instance) => instance.mailbox.map((waiting) => ({ instance, waiting })))
  const dead = post.deadLetters.entries().map(([, letter]) => ({ letter }))
  return [...live, ...dead].filter((found) => {
    const address = addressOf(found)
    return scope === undefined || scope === address || scope === splitAddress(address).name
  })
}

export const idOf = (found: Found): string =>
  invocationId({ address: addressOf(found), message: messageOf(found).message_id })

export function rowOf(found: Found): InvocationRow {
  const common = { id: idOf(found), conversation_id: messageOf(found).conversation_id }
  if ('letter' in found) {
    const { at, reason } = found.letter
    return { ...common, status: 'failed', since: timeOf(at), waits_for: [], error: reason }
  }
  const open = openStepsOf(found.waiting)
  const reason = open.findLast(({ retry }) => retry !== undefined)?.retry?.reason
  const error = reason ?? (found.waiting.tries > 0 ? found.instance.counters.lastError : null)
  return {
    ...common,
    status: statusOf(found.instance, found.waiting, { isRetrying: error !== null }),
    since: timeOf(found.waiting.at),
    waits_for: open.map(({ call }) => call.target),
    error,
  }
}

/** With the contents of the message, the requests and the answers. */
export function detailsOf(found: Found): object {
  const { message, journal, signals = [] } = 'letter' in found ? found.letter : found.waiting
  return {
    ...rowOf(found),
    sender: message.sender,
    content: message.content,
    signals: Object.fromEntries(signals.map(({ name, text }) => [name, JSON.parse(text)])),
    steps: indexOf(journal).steps.map(stepOf),
    difference: differenceOf(journal),
  }
}

const addressOf = (found: Found): string =>
  'letter' in found
    ? (found.letter.address ?? found.letter.message.receiver)
    : found.instance.address

const messageOf = (found: Found): Message =>
  ('letter' in found ? found.letter : found.waiting).message

const timeOf = (ms: number): string => new Date(Math.min(ms, 8.64e15)).toISOString()

function statusOf(
  { agent, begun }: Instance,
  waiting: Waiting,
  { isRetrying }: { readonly isRetrying: boolean },
): InvocationRow['status'] {
  if (agent.wanted !== 'running') return 'suspended'
  if (waiting.cancelledAt !== undefined) return 'cancelling'
  if (isRetrying) return 'retrying'
  if (begun !== waiting.message.message_id) return 'queued'
  return parkedUntil(waiting) > Date.now() ? 'waiting' : 'running'
}

/** Only a parked turn has said which calls it still wants, so the timers that another may have cleared are left out. */
function openStepsOf(waiting: Waiting): Step[] {
  const steps = indexOf(waiting.journal).steps.filter(({ answer }) => answer === undefined)
  return parkedUntil(waiting) > 0
    ? steps.filter(({ call }) => waiting.parked?.steps.includes(call.step))
    : steps.filter(({ call }) => call.target !== 'sleep')
}

function stepOf({ call, retry, task, answer }: Step): object {
  const due = answer === undefined ? (retry?.due ?? call.due) : undefined
  return {
    call: call.target,
    content: call.excerpt,
    failed_attempts: retry?.attempt,
    last_failure: retry?.reason,
    task_id: task,
    due_at: due === undefined ? undefined : timeOf(due),
    answered_at: answer && timeOf(answer.at),
    answer: answer?.text.slice(0, answerCharactersMax),
  }
}

function differenceOf(journal: Journal = []): object | undefined {
  const last = journal.findLast(({ kind }) => kind === 'divergence' || kind === 'replay')
  return last?.kind === 'divergence'
    ? { step: last.step, recorded: last.recorded, now: last.now }
    : undefined
}
