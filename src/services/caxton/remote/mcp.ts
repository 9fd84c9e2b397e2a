/** The MCP client. It runs on the node, and in the command that deploys a proxy. */
import { setImmediate } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { Client, ProtocolError, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import type { CallToolResult, RequestOptions } from '@modelcontextprotocol/client'
import { isText } from '../base/json.js'
import { version } from '../version.js'
import type { Connection, McpCall, McpOutcome, McpSession, RemoteTool } from './calls.js'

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
export async function callTool(call: McpCall, connection: Connection): Promise<unknown> {
  const params = { name: call.tool, arguments: call.arguments as Record<string, unknown> }
  const use = (client: Client, options: RequestOptions): Promise<unknown> =>
    client.callTool(params, options).then(contentOf, (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error
      return { content: [{ type: 'text', text: error.message }], isError: true }
    })
  if (call.session === undefined) return inSession(call.url, connection, use)
  const resumed = call.session && (await resume(call.url, call.session, connection, use))
  return resumed ?? keepSession(open(call.url, connection), use)
}

type Use<Result> = (client: Client, options: RequestOptions) => Promise<Result>

interface Link {
  readonly client: Client
  readonly transport: StreamableHTTPClientTransport
  readonly options: RequestOptions
  /** Resolves when the server has been told of an aborted call, which closing the client would prevent. */
  readonly notified: () => Promise<unknown>
}

function open(url: string, { fetch, signal }: Connection, session?: McpSession): Link {
  const client = new Client({ name: 'caxton', version }, { versionNegotiation: { mode: 'auto' } })
  let cancellation: Promise<unknown> | undefined
  const transport = new StreamableHTTPClientTransport(new URL(url), {
    ...(session && { sessionId: session.id, protocolVersion: session.protocolVersion }),
    // The session is also ended after the deadline, but the result does not wait long for that.
    fetch: (target, init = {}) => {
      const isCancellation =
        signal.aborted &&
        init.method === 'POST' &&
        isText(init.body) &&
        (JSON.parse(init.body) as { method?: string }).method === 'notifications/cancelled'
      const end =
        init.method === 'DELETE' || isCancellation
          ? AbortSignal.timeout(goodbyeMs)
          : AbortSignal.any([signal, init.signal ?? signal])
      const response = fetch(target, { ...init, signal: end })
      if (isCancellation) cancellation = response.catch(() => undefined)
      return response
    },
  })
  const notified = async (): Promise<unknown> =>
    signal.aborted && setImmediate().then(() => cancellation)
  return { client, transport, notified, options: { signal, timeout: noTimeoutMs } }
}

async function inSession<Result>(
  url: string,
  connection: Connection,
  use: Use<Result>,
): Promise<Result> {
  const { client, transport, options, notified } = open(url, connection)
  try {
    await client.connect(transport, options)
    return await use(client, options)
  } finally {
    await notified()
    await transport.terminateSession().catch(() => undefined)
    await client.close()
  }
}

/** A session that a failed call has started is ended, since nobody learns its id. */
async function keepSession(
  { client, transport, options, notified }: Link,
  use: Use<unknown>,
): Promise<McpOutcome> {
  const isNew = transport.sessionId === undefined
  try {
    await client.connect(transport, options)
    const result = await use(client, options)
    const { sessionId: id, protocolVersion = '' } = transport
    return { session: id === undefined ? null : { id, protocolVersion }, result }
  } catch (error) {
    await notified()
    if (isNew) await transport.terminateSession().catch(() => undefined)
    throw error
  } finally {
    await client.close()
  }
}

/** @returns null if the server has forgotten the session, and so has not run the tool. The protocol says 404; many answer 400. */
async function resume(
  url: string,
  session: McpSession,
  connection: Connection,
  use: Use<unknown>,
): Promise<McpOutcome | null> {
  const seen = { isForgotten: false }
  const fetch: Connection['fetch'] = async (target, init) => {
    const response = await connection.fetch(target, init)
    seen.isForgotten ||= init?.method === 'POST' && [400, 404].includes(response.status)
    return response
  }
  const outcome = await keepSession(open(url, { ...connection, fetch }, session), use).catch(
    (error: unknown) => {
      if (!seen.isForgotten) throw error
      return null
    },
  )
  return seen.isForgotten ? null : outcome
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
