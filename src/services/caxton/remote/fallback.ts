/** Nodes of earlier releases have no MCP or A2A client. While one of them runs a proxy, in a rolling upgrade or after a rollback,
 *  the proxy speaks the minimum of both protocols over `ctx.fetch`: MCP 2025-06-18, and text in A2A 1.0. */
import type { A2aCall, A2aOutcome, McpCall, RemoteCall } from './calls.js'

export type RemoteFetch = (
  url: string,
  options: { method: string; headers: Record<string, string>; body: string },
) => Promise<{ status: number; headers: Readonly<Record<string, string>>; body: string }>

interface Parts {
  readonly parts?: readonly { readonly text?: string }[]
}

interface Response {
  readonly id?: number
  readonly error?: { readonly message: string }
  readonly result?: {
    readonly content?: Parts['parts']
    readonly isError?: boolean
    readonly message?: Parts
    readonly task?: {
      readonly artifacts?: readonly Parts[]
      readonly status?: { readonly state?: string; readonly message?: Parts }
    }
  }
}

type Request = (body: {
  method: string
  params: object
  id?: number
}) => Promise<Response['result']>

export function callByFetch(fetch: RemoteFetch, call: RemoteCall): Promise<unknown> {
  const headers: Record<string, string> = {
    'content-type': 'application/json',
    accept: 'application/json, text/event-stream',
    ...(call.protocol === 'a2a'
      ? { 'a2a-version': '1.0' }
      : { 'mcp-protocol-version': mcpVersion }),
  }
  const request: Request = async (body) => {
    const text = JSON.stringify({ jsonrpc: '2.0', ...body })
    const answer = await fetch(call.url, { method: 'POST', headers: { ...headers }, body: text })
    if (answer.status >= 300) throw new Error(`${call.url} answered ${answer.status}`)
    const session = answer.headers['mcp-session-id']
    if (session !== undefined) headers['mcp-session-id'] = session
    if (body.id === undefined) return undefined
    const isStream = answer.headers['content-type']?.startsWith('text/event-stream') === true
    const texts = isStream ? (answer.body.match(eventData) ?? []) : [answer.body]
    const found = texts.map((each) => JSON.parse(each) as Response).find(({ id }) => id === body.id)
    if (found?.result === undefined)
      throw new Error(`${call.url}: ${found?.error?.message ?? 'it gave no answer'}`)
    return found.result
  }
  return call.protocol === 'mcp' ? callTool(request, call) : sendText(request, call)
}

/** `.` and `^` would also end a line at U+2028 and U+2029. */
const eventData = /(?<=(?:^|[\r\n])data: *)\{[^\r\n]*/g

const mcpVersion = '2025-06-18'

async function callTool(request: Request, call: McpCall): Promise<unknown> {
  const clientInfo = { name: 'caxton', version: '1' }
  const greeting = { protocolVersion: mcpVersion, capabilities: {}, clientInfo }
  await request({ method: 'initialize', params: greeting, id: 0 })
  await request({ method: 'notifications/initialized', params: {} })
  const params = { name: call.tool, arguments: call.arguments }
  const result = await request({ method: 'tools/call', params, id: 1 })
  const isOnlyText = result?.content?.length === 1 && result.isError !== true
  return (isOnlyText ? result.content[0]?.text : undefined) ?? result
}

async function sendText(request: Request, call: A2aCall): Promise<A2aOutcome> {
  const { messageId, contextId, taskId, content } = call
  const text = typeof content === 'string' ? content : JSON.stringify(content)
  const sent = { messageId, contextId, taskId, role: 'ROLE_USER', parts: [{ text }] }
  const { message, task } =
    (await request({ method: 'SendMessage', params: { message: sent }, id: 1 })) ?? {}
  const state = task?.status?.state ?? 'TASK_STATE_COMPLETED'
  if (state !== 'TASK_STATE_COMPLETED') throw new Error(`the remote task is in state ${state}`)
  const made = task?.artifacts ?? []
  const said = made.length > 0 ? made : [message ?? task?.status?.message]
  return { content: said.flatMap((one) => one?.parts?.map((part) => part.text) ?? []).join('\n') }
}
