/** Invocations as the API shows them. */
import { splitAddress } from '../state/address.js'
import { busyInstances } from '../state/instances.js'
import type { Instance } from '../state/instances.js'
import type { InvocationRecord } from '../state/invocation-record.js'
import { findInvocation, invocationId, parkedUntil } from '../state/invocations.js'
import type { InvocationRef } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { Journal, Step } from '../state/journal.js'
import type { AgentMachine } from '../state/machine.js'
import { cancelledReason, errorOf } from '../state/results.js'
import type { DeadLetter, Message, Waiting } from '../state/types.js'

export const openStatuses = [
  'queued',
  'running',
  'waiting',
  'retrying',
  'paused',
  'suspended',
  'cancelling',
] as const
/** Lists leave these out unless they are asked for. */
export const settledStatuses = ['completed', 'cancelled', 'discarded'] as const
export const statuses = [...openStatuses, 'failed', ...settledStatuses] as const

export interface InvocationRow {
  readonly id: string
  readonly status: (typeof statuses)[number]
  readonly conversation_id: string
  /** When the message arrived, or the invocation ended. */
  readonly since: string
  /** The targets of the calls that have no answer. */
  readonly waits_for: readonly string[]
  readonly error: string | null
}

export interface OpenInvocation {
  readonly instance: Instance
  readonly waiting: Waiting
}

type EndedInvocation = Omit<InvocationRecord, 'app' | 'bytes' | 'receiver'>

export type Found = OpenInvocation | { readonly record: EndedInvocation }

const answerCharactersMax = 1_000

export const openInvocations = ({ residents }: AgentMachine): OpenInvocation[] =>
  [...residents.values()]
    .flatMap(busyInstances)
    .flatMap((instance) => instance.mailbox.map((waiting) => ({ instance, waiting })))

/** @param scope an agent, or one of its keys. */
export function allInvocations(machine: AgentMachine, scope: string | undefined): Found[] {
  const { records, ledger } = machine.post
  const ended = records?.ended() ?? ledger.deadLetters().map(recordOfLetter)
  return [...openInvocations(machine), ...ended.map((record) => ({ record }))].filter((found) => {
    const { address } = refOf(found)
    return scope === undefined || scope === address || scope === splitAddress(address).name
  })
}

/** The one place where the API, MCP and A2A learn the state of an invocation. @param ref its address may be a capability. */
export function lookUp({ residents, post }: AgentMachine, ref: InvocationRef): Found | undefined {
  const record = post.records?.find(ref)
  if (record !== undefined && record.status !== 'open') return { record }
  const open = findInvocation(residents, { ...ref, address: record?.address ?? ref.address })
  if (open !== undefined || post.records !== undefined) return open
  const reply = post.answerTo({ message_id: ref.message, receiver: ref.address })
  const failed = post.ledger
    .deadLetters()
    .filter(({ message }) => message.message_id === ref.message)
    .map(recordOfLetter)
    .find(({ address }) => address === ref.address)
  if (failed !== undefined) return { record: { ...failed, reply } }
  return reply?.sender === ref.address ? { record: recordOfReply(reply) } : undefined
}

export const refOf = (found: Found): InvocationRef =>
  'record' in found
    ? { address: found.record.address, message: found.record.message_id }
    : { address: found.instance.address, message: found.waiting.message.message_id }

export const conversationOf = (found: Found): string =>
  'record' in found ? found.record.conversation : found.waiting.message.conversation_id

export function statusOf(machine: AgentMachine, found: Found): InvocationRow['status'] {
  if ('record' in found) return found.record.status as InvocationRow['status']
  const { instance, waiting } = found
  if (instance.agent.wanted !== 'running') return 'suspended'
  if (pauseOf(machine, found) !== undefined) return 'paused'
  if (waiting.cancelledAt !== undefined) return 'cancelling'
  if (failureOf(found) !== null) return 'retrying'
  if (instance.begun !== waiting.message.message_id) return 'queued'
  return parkedUntil(waiting) > Date.now() ? 'waiting' : 'running'
}

export function rowOf(machine: AgentMachine, found: Found): InvocationRow {
  const common = {
    id: invocationId(refOf(found)),
    conversation_id: conversationOf(found),
    status: statusOf(machine, found),
  }
  if ('record' in found) {
    const { at, letter, reply, interrupted = [] } = found.record
    const stopped = interrupted.length === 0 ? undefined : `cancelled at ${interrupted.join(', ')}`
    const error =
      letter?.reason ?? stopped ?? (common.status === 'completed' ? null : errorOf(reply))
    return { ...common, since: timeOf(at), waits_for: [], error: error ?? null }
  }
  return {
    ...common,
    since: timeOf(found.waiting.at),
    waits_for: openStepsOf(found.waiting).map(({ call }) => call.target),
    error: pauseOf(machine, found) ?? failureOf(found),
  }
}

/** With the result, and with the message, the requests and the answers for as long as they are kept. */
export function detailsOf(machine: AgentMachine, found: Found): object {
  const { message, journal } = ('record' in found ? found.record.letter : found.waiting) ?? {}
  const { signals = [] } = 'record' in found ? found.record : found.waiting
  const { parent, reply } =
    ('record' in found ? found.record : machine.post.records?.find(refOf(found))) ?? {}
  return {
    ...rowOf(machine, found),
    parent: parent && invocationId(parent),
    sender: message?.sender ?? reply?.receiver,
    content: message?.content,
    result: reply?.content,
    signals: Object.fromEntries(signals.map(({ name, text }) => [name, JSON.parse(text)])),
    steps: message && indexOf(journal).steps.map(stepOf),
    difference: differenceOf(journal),
  }
}

/** Before format 4, only dead letters and the replies to questions are kept. */
const recordOfLetter = (letter: DeadLetter): EndedInvocation => ({
  message_id: letter.message.message_id,
  address: letter.address ?? letter.message.receiver,
  conversation: letter.message.conversation_id,
  isAsk: letter.message.ask === true,
  status: 'failed',
  at: letter.at,
  signals: letter.signals,
  letter,
})

const recordOfReply = (reply: Message): EndedInvocation => ({
  message_id: reply.in_reply_to ?? '',
  address: reply.sender,
  conversation: reply.conversation_id,
  isAsk: true,
  status: errorOf(reply) === cancelledReason ? 'cancelled' : 'completed',
  at: Date.now(),
  reply,
})

const timeOf = (ms: number): string => new Date(Math.min(ms, 8.64e15)).toISOString()

/** The addresses of the instances that do nothing until an operator acts. */
export const pausedInstances = (machine: AgentMachine): string[] =>
  [...machine.residents.values()]
    .filter(({ agent }) => agent.wanted === 'running')
    .flatMap((resident) => [resident, ...resident.instances.values()])
    .filter(
      (instance) =>
        machine.post.isPaused(instance) ||
        instance.mailbox.some(
          (waiting) => parkedUntil(waiting) > 0 && waiting.parked?.pause !== undefined,
        ),
    )
    .map(({ address }) => address)

function pauseOf(
  { post }: AgentMachine,
  { instance, waiting }: OpenInvocation,
): string | undefined {
  const { app } = instance.agent
  if (instance.begun === undefined && post.isPaused(instance))
    return `the app ${app} has too many dead letters; replay or discard them with \`caxton queue\``
  return parkedUntil(waiting) > 0 ? waiting.parked?.pause?.reason : undefined
}

/** Why a call or the turn will be tried again. */
function failureOf({ instance, waiting }: OpenInvocation): string | null {
  const reason = openStepsOf(waiting).findLast(({ retry }) => retry !== undefined)?.retry?.reason
  return reason ?? (waiting.tries > 0 ? instance.counters.lastError : null)
}

/** Only a parked turn has said which calls it still wants, so the timers that another may have cleared are left out. */
function openStepsOf(waiting: Waiting): Step[] {
  if (waiting.journal === undefined) return []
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
    key: call.key,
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
