/** Servers of the official MCP and A2A SDKs, on loopback. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { AgentCard, Task } from '@a2a-js/sdk'
import { LegacyJsonRpcTransportHandler } from '@a2a-js/sdk/compat/v0_3/server'
import {
  AgentEvent,
  DefaultRequestHandler,
  InMemoryTaskStore,
  JsonRpcTransportHandler,
  ServerCallContext,
  UnauthenticatedUser,
} from '@a2a-js/sdk/server'
import type { AgentExecutor } from '@a2a-js/sdk/server'
import {
  createMcpHandler,
  INVALID_PARAMS,
  McpServer,
  ProtocolError,
  WebStandardStreamableHTTPServerTransport,
} from '@modelcontextprotocol/server'
import type { CallToolResult } from '@modelcontextprotocol/server'
import Fastify from 'fastify'
import { sendWebResponse, toWebRequest } from '../../mcp/web-request.js'

export interface RemoteServer {
  readonly url: string
  /** The tools that ran, or the first parts of the messages that arrived. */
  readonly calls: unknown[]
  readonly requests: Request[]
  readonly close: () => Promise<void>
}

async function serve(
  calls: unknown[],
  handle: (request: Request) => Promise<Response> | Response,
): Promise<RemoteServer> {
  const app = Fastify({ forceCloseConnections: true })
  const requests: Request[] = []
  app.all('/*', async (request, reply) => {
    requests.push(toWebRequest(request, reply))
    await sendWebResponse(reply, await handle(toWebRequest(request, reply)))
  })
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  return { url, calls, requests, close: () => app.close() }
}

const text = (said: string): CallToolResult['content'] => [{ type: 'text', text: said }]

const results: Readonly<Record<string, CallToolResult>> = {
  greet: { content: text('hello') },
  pay: { content: text('charged, but no receipt'), isError: true },
  weather: { content: text('mild'), structuredContent: { celsius: 14 } },
  huge: { content: text('x'.repeat(5_000_000)) },
}

/** Lists one tool on each page. In 2025 it keeps sessions, in 2026 none. */
export async function serveMcp(
  year: 2025 | 2026,
): Promise<RemoteServer & { readonly sessions: Map<string, unknown> }> {
  const calls: unknown[] = []
  const names = Object.keys(results)
  const create = (): McpServer['server'] => {
    const { server } = new McpServer({ name: 'far', version: '1' })
    server.registerCapabilities({ tools: {} })
    server.setRequestHandler('tools/list', ({ params }) => {
      const page = Number(params?.cursor ?? 0)
      const tools = [{ name: names[page] ?? '', inputSchema: { type: 'object' as const } }]
      return page + 1 < names.length ? { tools, nextCursor: String(page + 1) } : { tools }
    })
    server.setRequestHandler(
      'tools/call',
      async ({ params: { name, arguments: given } }, { mcpReq }) => {
        calls.push(name)
        if (given?.hangs === true) {
          await once(mcpReq.signal, 'abort')
          calls.push('aborted')
        }
        const result = results[name]
        if (result === undefined) throw new ProtocolError(INVALID_PARAMS, `no tool ${name}`)
        return result
      },
    )
    return server
  }
  const sessions = new Map<string, WebStandardStreamableHTTPServerTransport>()
  const inSession = async (request: Request): Promise<Response> => {
    const known = sessions.get(request.headers.get('mcp-session-id') ?? '')
    if (known !== undefined) return known.handleRequest(request)
    if (request.headers.has('mcp-session-id')) return new Response(null, { status: 404 })
    const transport = new WebStandardStreamableHTTPServerTransport({
      sessionIdGenerator: randomUUID,
      onsessioninitialized: (id): void => void sessions.set(id, transport),
      onsessionclosed: (id): void => void sessions.delete(id),
    })
    await create().connect(transport)
    return transport.handleRequest(request)
  }
  const stateless = createMcpHandler(create, { legacy: 'reject' })
  const handle = year === 2025 ? inSession : (request: Request) => stateless.fetch(request)
  return { ...(await serve(calls, handle)), sessions }
}

/** A text names the state in which its task ends; anything else completes, with the message's parts as the artifact. */
export async function serveA2a(protocolVersion: '1.0' | '0.3'): Promise<RemoteServer> {
  const calls: unknown[] = []
  const store = new InMemoryTaskStore()
  const executor: AgentExecutor = {
    execute: ({ userMessage: { parts }, taskId: id, contextId, task }, bus) => {
      const said: unknown = parts[0]?.content?.value
      calls.push(said)
      const state = /^[A-Z_]+$/.test(String(said)) ? String(said) : 'COMPLETED'
      const reason = task === undefined ? 'which one?' : 'continued'
      const message = { messageId: randomUUID(), role: 'ROLE_AGENT', parts: [{ text: reason }] }
      const made = Task.fromJSON({
        id,
        contextId,
        status: { state: `TASK_STATE_${state}`, message },
        artifacts: state === 'COMPLETED' && task === undefined ? [{ artifactId: 'a' }] : [],
      })
      made.artifacts[0]?.parts.push(...parts)
      bus.publish(AgentEvent.task(made))
      bus.finished()
      return Promise.resolve()
    },
    cancelTask: () => Promise.resolve(),
  }
  const isLegacy = protocolVersion === '0.3'
  const user = new UnauthenticatedUser()
  const context = new ServerCallContext({ user, requestedVersion: protocolVersion })
  return serve(calls, async (request) => {
    const card = cardAt(new URL('/rpc', request.url).href, protocolVersion)
    if (request.method === 'GET') return Response.json(card)
    const body = (await request.json()) as { method: string; params: { id: string } }
    // A task that was left working is complete once somebody has polled it.
    const polled = /^(GetTask|tasks\/get)$/.test(body.method)
      ? await store.load(body.params.id, context)
      : undefined
    if (polled !== undefined) {
      const done = { status: { state: 'TASK_STATE_COMPLETED' }, artifacts: [lateArtifact] }
      await store.save(
        Task.fromJSON({ id: polled.id, contextId: polled.contextId, ...done }),
        context,
      )
    }
    const handler = new DefaultRequestHandler(AgentCard.fromJSON(card), store, executor)
    const Transport = isLegacy ? LegacyJsonRpcTransportHandler : JsonRpcTransportHandler
    return Response.json(await new Transport(handler).handle(body, context))
  })
}

const lateArtifact = { artifactId: 'a', parts: [{ text: 'late' }] }

function cardAt(url: string, protocolVersion: string): object {
  const modes = ['text/plain', 'application/json']
  return {
    name: 'far',
    description: 'far',
    version: '1',
    capabilities: {},
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: [],
    ...(protocolVersion === '0.3'
      ? { url, protocolVersion: '0.3.0', preferredTransport: 'JSONRPC' }
      : { supportedInterfaces: [{ url, protocolBinding: 'JSONRPC', protocolVersion }] }),
  }
}
