import { A2A_PROTOCOL_VERSION, AgentCard } from '@a2a-js/sdk'
import { isLegacyJsonRpcMethod } from '@a2a-js/sdk/compat/v0_3'
import { LegacyJsonRpcTransportHandler } from '@a2a-js/sdk/compat/v0_3/server'
import {
  JsonRpcTransportHandler,
  ServerCallContext,
  UnauthenticatedUser,
  validateVersion,
} from '@a2a-js/sdk/server'
import { callerRoleOf } from 'clustor/admin'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { isRecord, isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import type { Agent } from '../state/types.js'
import { version } from '../version.js'
import { TaskHandler } from './a2a-tasks.js'
import type { TaskRequest } from './a2a-tasks.js'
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
  app.post<{ Params: { name: string } }>('/a2a/:name', (request, reply) => {
    const { agent } = residentOf(host, request.params.name)
    const card = cardOf(agent, request)
    const given: TaskRequest = {
      host,
      agent,
      isAdmin: callerRoleOf(request) === 'admin',
      isConnected: () => !request.socket.destroyed,
      onUnavailable: () => void reply.code(503),
    }
    return answer(request, card, new TaskHandler(given, card))
  })
}

/** The names of the methods tell the two versions apart, so the header `A2A-Version` is optional. */
async function answer(
  { body, headers }: FastifyRequest,
  card: AgentCard,
  handler: TaskHandler,
): Promise<unknown> {
  const call = isRecord(body) ? body : {}
  const isLegacy = isLegacyJsonRpcMethod(call.method)
  const asked = headers['a2a-version']
  const implied = isLegacy ? legacyVersion : A2A_PROTOCOL_VERSION
  // A patch number does not count.
  const requestedVersion = isText(asked) && asked !== '' ? asked.split('.', 2).join('.') : implied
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

/** The address that the client used. A proxy that ends TLS says so in a header, which can only make the scheme stricter. */
function publicOriginOf({ protocol, headers }: FastifyRequest): string {
  const isForwardedTls =
    /^https\b/i.test(String(headers['x-forwarded-proto'])) ||
    /^[^,]*\bproto="?https\b/i.test(headers.forwarded ?? '')
  return `${isForwardedTls ? 'https' : protocol}://${headers.host ?? 'localhost'}`
}

function cardOf({ name, description, tools }: Agent, request: FastifyRequest): AgentCard {
  const url = `${publicOriginOf(request)}/a2a/${encodeURIComponent(name)}`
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
