/** The MCP client. It runs on the node, and in the command that deploys a proxy. */
import { isDeepStrictEqual } from 'node:util'
import { Client, ProtocolError, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import type { CallToolResult, RequestOptions } from '@modelcontextprotocol/client'
import { version } from '../version.js'
import type { Connection, McpCall, RemoteTool } from './calls.js'

/** The connection's signal is the only deadline; the SDK would give up after a minute. */
const noTimeoutMs = 2 ** 31 - 1
const goodbyeMs = 2_000

/** The tools of all pages. */
export function listTools(url: string, connection: Connection): Promise<RemoteTool[]> {
  return inSession(url, connection, async (client, options) => {
    const { tools } = await client.listTools(undefined, options)
    return tools.map(({ name, description, inputSchema }) => ({ name, description, inputSchema }))
  })
}

/** An error that the server reports is a result with `isError`: the tool may have had its effect, so it must not run again.
 *  @throws when the server gave no answer. */
export function callTool(call: McpCall, connection: Connection): Promise<unknown> {
  const params = { name: call.tool, arguments: call.arguments as Record<string, unknown> }
  return inSession(call.url, connection, (client, options) =>
    client.callTool(params, options).then(contentOf, (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error
      return { content: [{ type: 'text', text: error.message }], isError: true }
    }),
  )
}

async function inSession<Result>(
  url: string,
  { fetch, signal }: Connection,
  use: (client: Client, options: RequestOptions) => Promise<Result>,
): Promise<Result> {
  const client = new Client({ name: 'caxton', version }, { versionNegotiation: { mode: 'auto' } })
  const transport = new StreamableHTTPClientTransport(new URL(url), {
    // The session is also ended after the deadline, but the result does not wait long for that.
    fetch: (target, init = {}) => {
      const end = init.method === 'DELETE' ? AbortSignal.timeout(goodbyeMs) : signal
      return fetch(target, { ...init, signal: AbortSignal.any([end, init.signal ?? end]) })
    },
  })
  const options = { signal, timeout: noTimeoutMs }
  try {
    await client.connect(transport, options)
    return await use(client, options)
  } finally {
    await transport.terminateSession().catch(() => undefined)
    await client.close()
  }
}

/** A result that is one text is that text. */
function contentOf({ content, structuredContent, isError }: CallToolResult): unknown {
  const [first] = content
  if (isError === true) return { content, structuredContent, isError }
  const isOnlyText =
    content.length === 1 && first?.type === 'text' && addsNothing(structuredContent, first.text)
  return isOnlyText ? first.text : { content, structuredContent }
}

/** Servers repeat structured content as text, and some wrap a text in `{ result }`. */
function addsNothing(structured: unknown, text: string): boolean {
  if (structured === undefined || isDeepStrictEqual(structured, { result: text })) return true
  try {
    return isDeepStrictEqual(structured, JSON.parse(text))
  } catch {
    return false
  }
}
