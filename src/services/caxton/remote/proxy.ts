/** The code of proxy agents. It is bundled at deployment and runs in the sandbox. */
import type {
  A2aEndpoint,
  A2aOutcome,
  McpCall,
  McpOutcome,
  McpSession,
  RemoteCall,
  RemoteTool,
} from './calls.js'
import { callByFetch } from './fallback.js'
import type { RemoteFetch } from './fallback.js'

interface Message {
  readonly message_id: string
  readonly conversation_id: string
  readonly content: unknown
  readonly ask?: true
}

interface Context {
  readonly key?: string
  readonly fetch: RemoteFetch
  readonly state: {
    get(key: string): unknown
    set(key: string, value: unknown): void
    delete(key: string): void
    keys(prefix: string): string[]
  }
  log(text: string): void
  reply(content: unknown, options: { readonly performative: 'failure' }): void
}

interface Bridge {
  call(
    request: object,
    listener: { resolve(value: unknown): void; reject(error: Error): void },
  ): void
}

/** An agent whose tools are those of an MCP server. A plain message is answered with their list. */
export function mcpAgent(
  url: string,
  tools: readonly RemoteTool[],
  { hasState }: { hasState: boolean },
): object {
  const run =
    (tool: string) =>
    (given: unknown, ctx: Context): Promise<unknown> => {
      const call = { protocol: 'mcp', url, tool, arguments: given } as const
      return hasState && ctx.key !== undefined ? inKeySession(call, ctx) : perform(call, ctx)
    }
  const offered = tools.map(({ name, description = '' }) => `${name}: ${description}`)
  return {
    handle: () => `Call one of my tools:\n${offered.join('\n')}`,
    tools: Object.fromEntries(tools.map((tool) => [tool.name, { ...tool, run: run(tool.name) }])),
  }
}

/** Each key keeps the id of its session in its state, so the session outlasts a takeover. */
async function inKeySession(call: McpCall, ctx: Context): Promise<unknown> {
  const name = `session:${call.url}`
  const known = (ctx.state.get(name) ?? null) as McpSession | null
  const outcome = await perform({ ...call, session: known }, ctx)
  // A node of an earlier release ignores `session`, and gives the result alone.
  if (typeof outcome !== 'object' || outcome === null || !('session' in outcome)) return outcome
  const { session, result } = outcome as McpOutcome
  if (session === null) ctx.state.delete(name)
  else if (session.id !== known?.id) ctx.state.set(name, session)
  return result
}

const taskPrefix = 'task:'
/** Conversations are abandoned without notice, so only the latest ones can continue their task. */
const openTasksMax = 1_000

/** An agent that passes its messages to an A2A agent. A conversation is a context there. */
export function a2aAgent(endpoint: A2aEndpoint, { hasState }: { hasState: boolean }): object {
  const handle = async (message: Message, ctx: Context): Promise<unknown> => {
    const { content, message_id: id, conversation_id: contextId } = message
    const key = taskPrefix + contextId
    const open = ctx.state.get(key) as { taskId: string; contextId: string } | undefined
    // A repetition has the same id, but not one that the other side already knows if it is this cluster.
    const call = { ...endpoint, messageId: `${id}-sent`, contextId, content, ...open }
    const outcome = (await perform({ protocol: 'a2a', ...call }, ctx)) as A2aOutcome
    const { failure } = outcome
    if (open !== undefined) ctx.state.delete(key)
    if (failure === undefined) return outcome.content
    if (hasState && failure.state.endsWith('-required')) {
      ctx.state.set(key, { taskId: failure.task_id, contextId: failure.context_id })
      for (const old of ctx.state.keys(taskPrefix).slice(0, -openTasksMax)) ctx.state.delete(old)
    }
    ctx.log(`${id}: ${failure.error}`)
    if (message.ask)
      ctx.reply({ ...failure, content: outcome.content }, { performative: 'failure' })
    return undefined
  }
  return { handle, tools: {} }
}

function perform(call: RemoteCall, ctx: Context): Promise<unknown> {
  const bridge = (globalThis as Record<symbol, Bridge | undefined>)[Symbol.for('caxton')]
  if (bridge === undefined) return callByFetch(ctx.fetch, call)
  return new Promise((resolve, reject) => {
    bridge.call({ op: 'remote', ...call }, { resolve, reject })
  })
}
