import { randomUUID } from 'node:crypto'
import { A2A_PROTOCOL_VERSION, AgentCard, Role } from '@a2a-js/sdk'
import {
  AgentEvent,
  DefaultRequestHandler,
  InMemoryTaskStore,
  JsonRpcTransportHandler,
  ServerCallContext,
  UnauthenticatedUser,
} from '@a2a-js/sdk/server'
import type { AgentExecutor } from '@a2a-js/sdk/server'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { Host } from '../host/host.js'
import type { Agent } from '../state/types.js'
import { version } from '../version.js'
import { residentOf } from './agents.js'
import { readQuestion } from '../messages/intake.js'

/** `/a2a/NAME`: an agent for other agents, by the A2A protocol over JSON-RPC. */
export function a2aRoutes(host: Host, app: FastifyInstance): void {
  app.get<{ Params: { name: string } }>('/a2a/:name/.well-known/agent-card.json', (request) =>
    AgentCard.toJSON(cardOf(residentOf(host, request.params.name).agent, request)),
  )
  app.post<{ Params: { name: string }; Body: Record<string, unknown> }>(
    '/a2a/:name',
    async (request) => {
      const { agent } = residentOf(host, request.params.name)
      const handler = new DefaultRequestHandler(
        cardOf(agent, request),
        new InMemoryTaskStore(),
        executorOf(host, agent.name),
      )
      const asked = request.headers['a2a-version']
      const context = new ServerCallContext({
        user: new UnauthenticatedUser(),
        ...(typeof asked === 'string' ? { requestedVersion: asked } : {}),
      })
      return new JsonRpcTransportHandler(handler).handle(request.body, context)
    },
  )
}

function cardOf({ name, description, tools }: Agent, request: FastifyRequest): AgentCard {
  const url = `${request.protocol}://${request.headers.host ?? 'localhost'}/a2a/${encodeURIComponent(name)}`
  const modes = ['text/plain', 'application/json']
  return AgentCard.fromJSON({
    name,
    description: description === '' ? `The agent ${name}` : description,
    version,
    supportedInterfaces: [
      { url, protocolBinding: 'JSONRPC', protocolVersion: A2A_PROTOCOL_VERSION },
    ],
    capabilities: { streaming: false, pushNotifications: false },
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: [
      { id: name, name, description: description === '' ? name : description, tags: [] },
      ...tools.map((tool) => ({
        id: tool.name,
        name: tool.name,
        description: tool.description ?? tool.name,
        tags: [],
      })),
    ],
  })
}

/** A message of the protocol is a message to the agent, in the conversation that its context names. */
const executorOf = (host: Host, agent: string): AgentExecutor => ({
  async execute({ userMessage, contextId, taskId }, bus) {
    const text = userMessage.parts
      .map(({ content }) => (content?.$case === 'text' ? content.value : ''))
      .join('')
    const { content } = await host.delivery.router.ask(
      readQuestion({
        receiver: agent,
        content: text,
        conversation_id: contextId,
        message_id: userMessage.messageId,
      }),
    )
    const answer = typeof content === 'string' ? content : JSON.stringify(content)
    bus.publish(
      AgentEvent.message({
        messageId: randomUUID(),
        role: Role.ROLE_AGENT,
        parts: [
          {
            content: { $case: 'text', value: answer },
            metadata: undefined,
            filename: '',
            mediaType: 'text/plain',
          },
        ],
        contextId,
        taskId,
        extensions: [],
        metadata: undefined,
        referenceTaskIds: [],
      }),
    )
    bus.finished()
  },
  async cancelTask() {
    // Answers come in one piece: there is nothing to cancel.
  },
})
