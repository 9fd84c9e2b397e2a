/** A2A tasks are invocations: any node knows them, and they outlast its restart. */
import { randomUUID } from 'node:crypto'
import { Message, Task, TaskState } from '@a2a-js/sdk'
import type {
  AgentCard,
  CancelTaskRequest,
  GetTaskRequest,
  ListTasksRequest,
  ListTasksResponse,
  SendMessageRequest,
} from '@a2a-js/sdk'
import {
  RequestMalformedError,
  TaskNotCancelableError,
  TaskNotFoundError,
  UnsupportedOperationError,
} from '@a2a-js/sdk/errors'
import { DefaultRequestHandler, InMemoryTaskStore } from '@a2a-js/sdk/server'
import { CaxtonError } from '../base/errors.js'
import { isRecord } from '../base/json.js'
import type { Host } from '../host/host.js'
import { cancelInvocation } from '../invocations/control.js'
import { allInvocations, conversationOf, lookUp, refOf } from '../invocations/report.js'
import type { Found } from '../invocations/report.js'
import {
  conversationFor,
  receiverFor,
  refOfRequest,
  scopedToConversation,
  submitInConversation,
} from '../invocations/requests.js'
import { readQuestion } from '../messages/intake.js'
import { contentOfParts, includesJson, partsOfContent } from '../remote/parts.js'
import { splitAddress } from '../state/address.js'
import { invocationId, parseInvocationId } from '../state/invocations.js'
import { cancelledReason, errorOf } from '../state/results.js'
import type { Agent, Message as Reply } from '../state/types.js'

interface TaskIds {
  readonly taskId: string
  readonly contextId: string
}

/** What the handler knows of its HTTP request. */
export interface TaskRequest {
  readonly host: Host
  readonly agent: Agent
  readonly isAdmin: boolean
  readonly isConnected: () => boolean
  /** Marks the response as one after which the request should be repeated. */
  readonly onUnavailable: () => void
}

/** A client that asks to return immediately still gets a reply that comes within this time. */
const immediateMs = 1_000
/** How often a blocking request checks that its client is still there. */
const connectionCheckMs = 10_000
const fastTimeoutMs = 600_000
const pageSizes = { usual: 50, max: 100 }

const notUsed = (): Promise<void> => Promise.reject(new UnsupportedOperationError())

/** The SDK's handler still refuses what the card does not offer. */
export class TaskHandler extends DefaultRequestHandler {
  readonly #host: Host
  readonly #agent: Agent
  readonly #request: TaskRequest

  constructor(request: TaskRequest, card: AgentCard) {
    super(card, new InMemoryTaskStore(), { execute: notUsed, cancelTask: notUsed })
    this.#host = request.host
    this.#agent = request.agent
    this.#request = request
  }

  /** A reply that comes in time is an A2A message, and anything else a task. */
  override async sendMessage({
    message,
    configuration,
  }: SendMessageRequest): Promise<Message | Task> {
    if (message === undefined || message.messageId === '')
      throw new RequestMalformedError('message.messageId is required.')
    if (message.taskId !== '') {
      await this.#load(message.taskId)
      throw new UnsupportedOperationError('a task takes no further message; send it without taskId')
    }
    // A client that sends text and names no media types gets JSON as text.
    const acceptsJson =
      includesJson(configuration?.acceptedOutputModes ?? []) ||
      message.parts.some((part) => part.content?.$case === 'data')
    const content = contentOfParts(message.parts, '')
    let { contextId } = message
    try {
      if (contextId === '')
        contextId = await conversationFor(this.#host, this.#agent, message.messageId, message.parts)
      const given = readQuestion({
        receiver: receiverFor(this.#agent, contextId),
        content,
        conversation_id: contextId,
        message_id: message.messageId,
      })
      const { question, reply } = await this.#ask(given, configuration)
      const ids = { taskId: invocationId(refOfRequest(question)), contextId }
      if (reply === undefined) return taskOf(ids, TaskState.TASK_STATE_WORKING)
      if (hasFailed(reply)) return endedTask(ids, reply, { acceptsJson })
      return messageOf(ids, reply.content, { acceptsJson })
    } catch (error) {
      if (!(error instanceof CaxtonError)) throw error
      // A failed task would be final, but this message has no task, or one that may still succeed.
      const text = `${error.code}: ${error.message}`
      if (error.status < 500)
        throw new RequestMalformedError(`${text}; ${error.help ?? 'correct the request'}`)
      this.#request.onUnavailable()
      const context = contextId === message.contextId ? '' : `, and the contextId ${contextId}`
      throw new Error(`${text}; repeat the request with the same messageId${context}`, {
        cause: error,
      })
    }
  }

  /** The latest come first. */
  override async listTasks(request: ListTasksRequest): Promise<ListTasksResponse> {
    const { contextId, status, pageToken, pageSize = pageSizes.usual } = request
    const since = Date.parse(request.statusTimestampAfter ?? '1970-01-01')
    if (!(pageSize >= 1 && pageSize <= pageSizes.max) || Number.isNaN(since))
      throw new RequestMalformedError(
        `pageSize must be from 1 to ${pageSizes.max}, and statusTimestampAfter an ISO 8601 time`,
      )
    if (status === TaskState.UNRECOGNIZED || !/^(\d+ .+)?$/s.test(pageToken))
      throw new RequestMalformedError(
        'status must be a task state, and pageToken the nextPageToken of an earlier response',
      )
    // The id of a context is all that separates its client from the others.
    if (contextId === '' && (!this.#request.isAdmin || this.#agent.sessionKeys === true))
      return { tasks: [], nextPageToken: '', pageSize, totalSize: 0 }
    const all = await this.#host.partition.read(
      (machine) => allInvocations(machine, this.#agent.name),
      { anywhere: true },
    )
    const matching = all
      .filter((found) => isTask(found) && changedAt(found) >= since)
      .filter((found) => contextId === '' || contextId === conversationOf(found))
      .filter(
        (found) =>
          status === TaskState.TASK_STATE_UNSPECIFIED || status === stateOf(replyOf(found)),
      )
      .map((found) => ({ found, token: `${changedAt(found)} ${invocationId(refOf(found))}` }))
      .sort((left, right) => (left.token < right.token ? 1 : -1))
    const rest = matching.filter(({ token }) => pageToken === '' || token < pageToken)
    const tasks = rest.slice(0, pageSize).map(({ found }) => taskOfInvocation(found))
    return {
      tasks:
        request.includeArtifacts === true
          ? tasks
          : tasks.map((task) => ({ ...task, artifacts: [] })),
      nextPageToken: rest.length > pageSize ? (rest[pageSize - 1]?.token ?? '') : '',
      pageSize,
      totalSize: matching.length,
    }
  }

  override getTask({ id }: GetTaskRequest): Promise<Task> {
    return this.#load(id)
  }

  /** The task stays working while its turn compensates. */
  override async cancelTask({ id }: CancelTaskRequest): Promise<Task> {
    if ((await this.#load(id)).status?.state === TaskState.TASK_STATE_WORKING) {
      await cancelInvocation(this.#host, id).catch((error: unknown) => {
        if (!(error instanceof CaxtonError) || error.code !== 'ERR_NO_INVOCATION') throw error
      })
    }
    const task = await this.#load(id)
    const ended = [TaskState.TASK_STATE_COMPLETED, TaskState.TASK_STATE_FAILED]
    if (ended.some((state) => state === task.status?.state))
      throw new TaskNotCancelableError(`the task ${id} has ended`)
    return task
  }

  /** @returns no reply if the task is still working when the client or this node stops waiting. */
  async #ask(
    given: Reply,
    configuration: SendMessageRequest['configuration'],
  ): Promise<{ question: Reply; reply?: Reply }> {
    const { router } = this.#host.delivery
    if (this.#agent.fast === true) {
      const question = scopedToConversation(given)
      return { question, reply: await router.ask(question, fastTimeoutMs) }
    }
    const isBlocking = configuration?.returnImmediately !== true
    const question = await submitInConversation(this.#host, given)
    do {
      try {
        return {
          question,
          reply: await router.result(question, isBlocking ? connectionCheckMs : immediateMs),
        }
      } catch (error) {
        const { code } = error as CaxtonError
        if (code === 'ERR_UNREACHABLE') break
        if (code !== 'ERR_NO_ANSWER') throw error
      }
    } while (isBlocking && this.#request.isConnected())
    return { question }
  }

  /** Another node may have accepted the message, so this one catches up first. */
  async #load(taskId: string): Promise<Task> {
    const { address = '', message = '' } = parseInvocationId(taskId) ?? {}
    const look = (machine: Host['machine']): Task | undefined => {
      const found = lookUp(machine, { address, message })
      return found !== undefined && isTask(found) ? taskOfInvocation(found) : undefined
    }
    const isOwn = splitAddress(address).name === this.#agent.name
    const task = isOwn ? await this.#host.partition.read(look, { anywhere: true }) : undefined
    if (task === undefined) throw new TaskNotFoundError(`Task not found: ${taskId}`)
    return task
  }
}

const isTask = (found: Found): boolean =>
  'record' in found ? found.record.isAsk : found.waiting.message.ask === true

const changedAt = (found: Found): number => ('record' in found ? found.record : found.waiting).at

const replyOf = (found: Found): Reply | undefined =>
  'record' in found ? found.record.reply : undefined

function stateOf(reply: Reply | undefined): TaskState {
  if (reply === undefined) return TaskState.TASK_STATE_WORKING
  if (!hasFailed(reply)) return TaskState.TASK_STATE_COMPLETED
  return errorOf(reply) === cancelledReason
    ? TaskState.TASK_STATE_CANCELED
    : TaskState.TASK_STATE_FAILED
}

function taskOfInvocation(found: Found): Task {
  const ids = { taskId: invocationId(refOf(found)), contextId: conversationOf(found) }
  const reply = replyOf(found)
  const task =
    reply === undefined ? taskOf(ids, stateOf(reply)) : endedTask(ids, reply, { acceptsJson: true })
  const timestamp = new Date(changedAt(found)).toISOString()
  return { ...task, status: task.status && { ...task.status, timestamp } }
}

const hasFailed = ({ performative, content }: Reply): boolean =>
  performative === 'failure' || (isRecord(content) && content.isError === true)

function endedTask(ids: TaskIds, reply: Reply, modes: { readonly acceptsJson: boolean }): Task {
  const { content } = reply
  if (!hasFailed(reply)) {
    const task = Task.fromJSON({ artifacts: [{ artifactId: 'reply' }] })
    task.artifacts[0]?.parts.push(...partsOfContent(content, modes))
    return { ...taskOf(ids, TaskState.TASK_STATE_COMPLETED), artifacts: task.artifacts }
  }
  return taskOf(ids, stateOf(reply), messageOf(ids, errorOf(reply) ?? content, modes))
}

const taskOf = ({ taskId: id, contextId }: TaskIds, state: TaskState, message?: Message): Task => ({
  ...Task.fromJSON({ id, contextId }),
  status: { state, message, timestamp: new Date().toISOString() },
})

const messageOf = (
  ids: TaskIds,
  content: unknown,
  modes: { readonly acceptsJson: boolean },
): Message => ({
  ...Message.fromJSON({ messageId: randomUUID(), role: 'ROLE_AGENT', ...ids }),
  parts: partsOfContent(content, modes),
})
