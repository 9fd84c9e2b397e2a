import { McpServer } from '@modelcontextprotocol/server'
import type { ServerContext } from '@modelcontextprotocol/server'
import type { Host } from '../host/host.js'
import { version } from '../version.js'
import type { Visit } from './exchange.js'
import {
  complete,
  getPrompt,
  isTemplate,
  offeredPrompts,
  offeredResources,
  readResource,
} from './offers.js'
import { callTool, offeredTools } from './tools.js'

export type AgentServer = McpServer['server']

const listChanged = true

/** The agents as one MCP server. Each request sees what is deployed at its moment. */
export function createServer(
  host: Host,
  era: 'legacy' | 'modern',
  closed: AbortSignal,
): AgentServer {
  const { server } = new McpServer({ name: 'caxton', version }, { capabilities: { logging: {} } })
  server.registerCapabilities({
    tools: { listChanged },
    prompts: { listChanged },
    resources: { listChanged, subscribe: true },
    completions: {},
  })
  const visit = (context: ServerContext): Visit => ({
    host,
    context,
    // eslint-disable-next-line @typescript-eslint/no-deprecated -- Clients of 2025 say it only once.
    session: era === 'legacy' ? (server.getClientCapabilities() ?? {}) : undefined,
    // In 2026 a disconnect is a cancellation. In 2025 only the notification is.
    isCancelled: () =>
      host.isOpen && !closed.aborted && (era === 'modern' || server.transport !== undefined),
  })
  addLists(server, host)
  server.setRequestHandler('tools/call', ({ params }, context) => callTool(visit(context), params))
  server.setRequestHandler('prompts/get', ({ params }, context) =>
    getPrompt(visit(context), params),
  )
  server.setRequestHandler('resources/read', ({ params }, context) =>
    readResource(visit(context), params.uri),
  )
  server.setRequestHandler('completion/complete', ({ params }, context) =>
    complete(visit(context), params),
  )
  return server
}

function addLists(server: AgentServer, { machine }: Host): void {
  server.setRequestHandler('tools/list', () => ({
    tools: offeredTools(machine.agents()).map(
      ({ name, title, description, inputSchema, outputSchema, annotations }) => ({
        name,
        title,
        description,
        inputSchema: { ...inputSchema, type: 'object' as const },
        outputSchema,
        annotations,
      }),
    ),
  }))
  server.setRequestHandler('prompts/list', () => ({
    prompts: offeredPrompts(machine.agents()).map(({ id, offer }) => ({ ...offer, name: id })),
  }))
  server.setRequestHandler('resources/list', () => ({
    resources: offeredResources(machine.agents())
      .filter((each) => !isTemplate(each))
      .map(({ id, offer }) => ({ ...offer, uri: id })),
  }))
  server.setRequestHandler('resources/templates/list', () => ({
    resourceTemplates: offeredResources(machine.agents())
      .filter(isTemplate)
      .map(({ id, offer }) => ({ ...offer, uriTemplate: id })),
  }))
}
