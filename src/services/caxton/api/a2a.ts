import { randomUUID } from 'node:crypto'
import { A2A_PROTOCOL_VERSION, AgentCard, Message, Task, TaskState } from '@a2a-js/sdk'
import { isLegacyJsonRpcMethod } from '@a2a-js/sdk/compat/v0_3'
import { LegacyJsonRpcTransportHandler } from '@a2a-js/sdk/compat/v0_3/server'
import {
  AgentEvent,
  DefaultRequestHandler,
  InMemoryTaskStore,
  JsonRpcTransportHandler,
  ServerCallContext,
  UnauthenticatedUser,
  validateVersion,
} from '@a2a-js/sdk/server'
import type { AgentExecutor, RequestContext } from '@a2a-js/sdk/server'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import { isRecord, isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import { readQuestion } from '../messages/intake.js'
import { contentOfParts, includesJson, partsOfContent } from '../remote/parts.js'
import type { Agent } from '../state/types.js'
import { version } from '../version.js'
import { residentOf } from './agents.js'

const legacyVersion = '0.3'

/** `/a2a/NAME`: an agent for other agents, by A2A 1.0 and 0.3 over JSON-RPC. */
export function a2aRoutes(host: Host, app: FastifyInstance): void {
  app.get<{ Params: { name: string } }>('/a2a/:name/.well-known/agent-card.json', (request) => {
    const card = cardOf(residentOf(host, request.params.name).agent, request)
    // Clients of 0.3 read these three fields, and clients of 1.0 ignore them.
    const legacy = {
      url: card.supportedInterfaces[0]?.url,
      preferredTransport: 'JSONRPC',
      protocolVersion: '0.3.0',
    }
    const isCurrent = request.headers['a2a-version'] === A2A_PROTOCOL_VERSION
    return { ...(AgentCard.toJSON(card) as object), ...(isCurrent ? {} : legacy) }
  })
  app.post<{ Params: { name: string } }>('/a2a/:name', (request) => {
    const { agent } = residentOf(host, request.params.name)
    return answer(request, cardOf(agent, request), executorOf(host, agent.name))
  })
}

/** The names of the methods tell the two versions apart, so the header `A2A-Version` is optional. */
async function answer(
  { body, headers }: FastifyRequest,
  card: AgentCard,
  executor: AgentExecutor,
): Promise<unknown> {
  const call = isRecord(body) ? body : {}
  const isLegacy = isLegacyJsonRpcMethod(call.method)
  const asked = headers['a2a-version']
  const implied = isLegacy ? legacyVersion : A2A_PROTOCOL_VERSION
  // A patch number does not count.
  const requestedVersion = isText(asked) && asked !== '' ? asked.split('.', 2).join('.') : implied
  const handler = new DefaultRequestHandler(card, new InMemoryTaskStore(), executor)
  const transport = new (isLegacy ? LegacyJsonRpcTransportHandler : JsonRpcTransportHandler)(
    handler,
  )
  try {
    validateVersion(requestedVersion, card, 'JSONRPC')
    const context = new ServerCallContext({ user: new UnauthenticatedUser(), requestedVersion })
    const response = await transport.handle(call, context)
    // The card offers no streaming; the SDK throws that error when the first event is read.
    return Symbol.asyncIterator in response ? (await response.next()).value : response
  } catch (error) {
    const refusal = isLegacy
      ? LegacyJsonRpcTransportHandler.mapToLegacyJSONRPCError(error)
      : JsonRpcTransportHandler.mapToJSONRPCError(error)
    return { jsonrpc: '2.0', id: call.id ?? null, error: refusal }
  }
}

function cardOf({ name, description, tools }: Agent, request: FastifyRequest): AgentCard {
  const url = `${request.protocol}://${request.headers.host ?? 'localhost'}/a2a/${encodeURIComponent(name)}`
  const modes = ['text/plain', 'application/json']
  return AgentCard.fromJSON({
    name,
    description: description === '' ? `The agent ${name}` : description,
    version,
    supportedInterfaces: [A2A_PROTOCOL_VERSION, legacyVersion].map((protocolVersion) => ({
      url,
      protocolBinding: 'JSONRPC',
      protocolVersion,
    })),
    capabilities: { streaming: false, pushNotifications: false },
    defaultInputModes: modes,
    defaultOutputModes: modes,
    // Both versions require `tags`, and an empty list would be left out.
    skills: [
      { id: name, name, description: description === '' ? name : description, tags: ['agent'] },
      ...tools.map((tool) => ({
        id: tool.name,
        name: tool.name,
        description: tool.description ?? tool.name,
        tags: ['tool'],
      })),
    ],
  })
}

/** A reply is an A2A message, and a failure a failed task. */
const executorOf = (host: Host, agent: string): AgentExecutor => ({
  async execute(context, bus) {
    const { userMessage, contextId, taskId, request } = context
    const { content, hasFailed } = await ask(host, agent, context)
    // A client that sends text and names no media types gets JSON as text.
    const acceptsJson =
      includesJson(request.configuration?.acceptedOutputModes ?? []) ||
      userMessage.parts.some((part) => part.content?.$case === 'data')
    const message = {
      ...Message.fromJSON({ messageId: randomUUID(), role: 'ROLE_AGENT', contextId, taskId }),
      parts: partsOfContent(content, { acceptsJson }),
    }
    const status = {
      state: TaskState.TASK_STATE_FAILED,
      message,
      timestamp: new Date().toISOString(),
    }
    bus.publish(
      hasFailed
        ? AgentEvent.task({ ...Task.fromJSON({ id: taskId, contextId }), status })
        : AgentEvent.message(message),
    )
    bus.finished()
  },
  async cancelTask() {
    // Answers come in one piece: there is nothing to cancel.
  },
})

/** A message of the protocol is a message to the agent, in the conversation that its context names. */
async function ask(
  host: Host,
  receiver: string,
  { userMessage, contextId }: RequestContext,
): Promise<{ content: unknown; hasFailed: boolean }> {
  try {
    const { content, performative } = await host.delivery.router.ask(
      readQuestion({
        receiver,
        content: contentOfParts(userMessage.parts, ''),
        conversation_id: contextId,
        message_id: userMessage.messageId,
      }),
    )
    if (performative !== 'failure')
      return { content, hasFailed: isRecord(content) && content.isError === true }
    const reason = isRecord(content) && isText(content.error) ? content.error : content
    return { content: reason, hasFailed: true }
  } catch (error) {
    if (!(error instanceof CaxtonError)) throw error
    return { content: `${error.code}: ${error.message}`, hasFailed: true }
  }
}
