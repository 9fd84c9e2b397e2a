import type { Message } from '../../state/types.js'

export type Handler = (given: unknown, ctx: object) => unknown
export type Offer = Readonly<Record<string, unknown>>
type Offered = Readonly<Record<string, Offer | undefined>>

/** The exports of an agent's module. */
export interface AgentModule {
  readonly default?: Handler
  readonly tools?: Offered
  readonly prompts?: Offered
  readonly resources?: Offered
}

/** The content of a message that stands for a request of an MCP client, or for a tool call. */
interface Request {
  readonly mcp?: keyof typeof mcp
  readonly tool?: unknown
  readonly arguments?: unknown
  readonly name: string
  readonly given: unknown
  readonly path: string
  readonly list: 'prompts' | 'resources'
  readonly argument: { readonly name: string; readonly value: string }
}

export const said = (text: string): object[] => [{ role: 'user', content: { type: 'text', text } }]

/** Calls the export that the message is for. */
export function dispatch(agent: AgentModule, message: Message, ctx: object): unknown {
  const request = message.content as Request | null | undefined
  if (message.caller !== undefined && request?.mcp !== undefined && Object.hasOwn(mcp, request.mcp))
    return mcp[request.mcp](agent, request, ctx)
  const tool = typeof request?.tool === 'string' ? agent.tools?.[request.tool] : undefined
  const run = tool?.run as Handler | undefined
  if (run !== undefined) return run(request?.arguments ?? {}, ctx)
  return (agent as Required<AgentModule>).default(message, ctx)
}

const mcp = {
  async prompt(agent: AgentModule, { name, given }: Request, ctx: object): Promise<unknown> {
    const made = await (agent.prompts?.[name] as { get: Handler }).get(given, ctx)
    return typeof made === 'string' ? said(made) : made
  },
  async read(agent: AgentModule, { path }: Request, ctx: object): Promise<unknown> {
    // Both `a b` and `a%20b` fit the path `a%20b`, so the spelling of the client is tried first.
    for (const spell of [String, decodeURIComponent]) {
      for (const [template, offer] of Object.entries(agent.resources ?? {})) {
        const resource = offer as { mimeType?: string; read: Handler }
        const variables = variablesOf(template, path, spell)
        if (variables !== null)
          return { mimeType: resource.mimeType, value: await resource.read(variables, ctx) }
      }
    }
    return {}
  },
  complete(agent: AgentModule, { list, name, argument }: Request, ctx: object): unknown {
    const completers = agent[list]?.[name]?.complete as Record<string, Handler> | undefined
    return completers?.[argument.name]?.(argument.value, ctx) ?? []
  },
}

/** @param spell gives another spelling of a segment, which a fixed part of the template may have. */
function variablesOf(
  template: string,
  path: string,
  spell: (segment: string) => string,
): Record<string, string> | null {
  const [wanted, given] = [template.split('/'), path.split('/')]
  const variables: Record<string, string> = {}
  const fits = (part: string, position: number): boolean => {
    const segment = given[position] ?? ''
    if (!part.startsWith('{')) return part === segment || part === spell(segment)
    variables[part.slice(1, -1)] = decodeURIComponent(segment)
    return true
  }
  return wanted.length === given.length && wanted.every(fits) ? variables : null
}

/** What the agent exports for MCP clients. @throws for a module without a handler. */
export function offersOf(agent: AgentModule, describeTool: (tool: Offer) => object): object {
  if (typeof agent.default !== 'function')
    throw new Error('it has no "export default (message, ctx) => …"')
  return {
    tools: listOf(agent.tools, null, describeTool),
    prompts: listOf(agent.prompts, 'get', (prompt) => ({
      arguments: listOf(prompt.arguments, null, ({ required }) => ({
        required: required === true,
      })),
    })),
    resources: listOf(agent.resources, 'read', ({ mimeType }) => ({ mimeType })),
  }
}

function listOf(offered: unknown, needs: string | null, more: (offer: Offer) => object): object[] {
  return Object.entries((offered ?? {}) as Record<string, Offer>).map(([name, offer]) => {
    if (needs !== null && typeof offer[needs] !== 'function')
      throw new Error(`${name} has no function ${needs}`)
    return { name, description: offer.description, ...more(offer) }
  })
}
