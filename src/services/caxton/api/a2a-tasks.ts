/** A2A tasks are invocations: any node knows them, and they outlast its restart. */
import { createHash, randomUUID } from 'node:crypto'
import { Message, Task, TaskState } from '@a2a-js/sdk'
import type { AgentCard, CancelTaskRequest, GetTaskRequest, SendMessageRequest } from '@a2a-js/sdk'
import {
  RequestMalformedError,
  TaskNotCancelableError,
  TaskNotFoundError,
  UnsupportedOperationError,
} from '@a2a-js/sdk/errors'
import { DefaultRequestHandler, InMemoryTaskStore } from '@a2a-js/sdk/server'
import { CaxtonError } from '../base/errors.js'
import { idCharactersMax, isRecord, isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import { cancelInvocation } from '../invocations/control.js'
import { readQuestion } from '../messages/intake.js'
import { contentOfParts, includesJson, partsOfContent } from '../remote/parts.js'
import { addressOf, splitAddress } from '../state/address.js'
import { findInvocation, invocationId, parseInvocationId } from '../state/invocations.js'
import { cancelledReason } from '../state/post.js'
import type { Agent, Message as Reply } from '../state/types.js'

interface TaskIds {
  readonly taskId: string
  readonly contextId: string
}

/** How long a request waits for the reply before it is answered with a working task. */
const waitMs = { blocking: 60_000, immediate: 1_000 }

const notUsed = (): Promise<void> => Promise.reject(new UnsupportedOperationError())

/** The SDK's handler still refuses what the card does not offer. */
export class TaskHandler extends DefaultRequestHandler {
  readonly #host: Host
  readonly #agent: Agent

  constructor(host: Host, agent: Agent, card: AgentCard) {
    super(card, new InMemoryTaskStore(), { execute: notUsed, cancelTask: notUsed })
    this.#host = host
    this.#agent = agent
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
    const contextId = message.contextId === '' ? randomUUID() : message.contextId
    const receiver = this.#receiverOf(contextId)
    const ids = {
      taskId: invocationId({ address: receiver, message: message.messageId }),
      contextId,
    }
    // A client that sends text and names no media types gets JSON as text.
    const acceptsJson =
      includesJson(configuration?.acceptedOutputModes ?? []) ||
      message.parts.some((part) => part.content?.$case === 'data')
    const isImmediate = configuration?.returnImmediately === true && this.#agent.fast !== true
    try {
      const content = contentOfParts(message.parts, '')
      const given = { receiver, content, conversation_id: contextId, message_id: message.messageId }
      const timeoutMs = isImmediate ? waitMs.immediate : waitMs.blocking
      const reply = await this.#host.delivery.router.ask(readQuestion(given), timeoutMs)
      if (hasFailed(reply)) return endedTask(ids, reply, { acceptsJson })
      return messageOf(ids, reply.content, { acceptsJson })
    } catch (error) {
      if (!(error instanceof CaxtonError)) throw error
      if (error.code === 'ERR_NO_ANSWER' && this.#agent.fast !== true)
        return taskOf(ids, TaskState.TASK_STATE_WORKING)
      const reason = messageOf(ids, `${error.code}: ${error.message}`, { acceptsJson })
      return taskOf(ids, TaskState.TASK_STATE_FAILED, reason)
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

  #receiverOf(contextId: string): string {
    const { name, sessionKeys } = this.#agent
    if (sessionKeys !== true) return name
    const fits = addressOf(name, contextId).length <= idCharactersMax
    return addressOf(name, fits ? contextId : createHash('sha256').update(contextId).digest('hex'))
  }

  /** Another node may have accepted the message, so this one catches up first. */
  async #load(taskId: string): Promise<Task> {
    const { address = '', message = '' } = parseInvocationId(taskId) ?? {}
    const look = ({ residents, post }: Host['machine']): Task | undefined => {
      const question = findInvocation(residents, { address, message })?.waiting.message
      const reply = post.answerTo({ message_id: message, receiver: address })
      const contextId = (question ?? reply)?.conversation_id ?? ''
      if (question?.ask === true) return taskOf({ taskId, contextId }, TaskState.TASK_STATE_WORKING)
      return reply?.sender === address
        ? endedTask({ taskId, contextId }, reply, { acceptsJson: true })
        : undefined
    }
    const isOwn = splitAddress(address).name === this.#agent.name
    const task = isOwn ? await this.#host.partition.read(look, { anywhere: true }) : undefined
    if (task === undefined) throw new TaskNotFoundError(`Task not found: ${taskId}`)
    return task
  }
}

const hasFailed = ({ performative, content }: Reply): boolean =>
  performative === 'failure' || (isRecord(content) && content.isError === true)

function endedTask(ids: TaskIds, reply: Reply, modes: { readonly acceptsJson: boolean }): Task {
  const { performative, content } = reply
  if (!hasFailed(reply)) {
    const task = Task.fromJSON({ artifacts: [{ artifactId: 'reply' }] })
    task.artifacts[0]?.parts.push(...partsOfContent(content, modes))
    return { ...taskOf(ids, TaskState.TASK_STATE_COMPLETED), artifacts: task.artifacts }
  }
  const hasReason = performative === 'failure' && isRecord(content) && isText(content.error)
  const reason = hasReason ? content.error : content
  const state =
    reason === cancelledReason ? TaskState.TASK_STATE_CANCELED : TaskState.TASK_STATE_FAILED
  return taskOf(ids, state, messageOf(ids, reason, modes))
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
