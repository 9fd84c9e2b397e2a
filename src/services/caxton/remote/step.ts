/** Runs a proxy's call on the node, within the hosts that the agent was granted. */
import { isListOf, isRecord, isText } from '../base/json.js'
import { BusyError, PermanentError, isTransientStatus } from '../invocations/retries.js'
import type { A2aCall, Connection, RemoteCall, TaskRecord } from './calls.js'

export interface Reach {
  readonly transport: typeof fetch
  /** For the whole call. */
  readonly timeoutMs: number
  /** Adds the agent's secrets. @throws for a host that it was not granted. */
  readonly headersFor: (url: URL, given: Headers) => Headers
  /** The same for every try of this step. */
  readonly key: string
  readonly signal: AbortSignal
  readonly task?: TaskRecord | undefined
}

/** A result is stored in the log. */
const responseBytesMax = 4 * 1024 * 1024

/** The SDKs are loaded on first use, so a node without proxies does not pay for them. */
export const performRemote = (call: RemoteCall, reach: Reach): Promise<unknown> =>
  withConnection(call, reach, async (connection) =>
    call.protocol === 'mcp'
      ? (await import('./mcp.js')).callTool(call, connection)
      : (await import('./a2a.js')).sendMessage(call, connection, reach.task),
  )

export const cancelRemote = (call: A2aCall, taskId: string, reach: Reach): Promise<void> =>
  withConnection(call, reach, async (connection) =>
    (await import('./a2a.js')).cancelTask(call, taskId, connection),
  )

async function withConnection<Result>(
  call: RemoteCall,
  reach: Reach,
  use: (connection: Connection) => Promise<Result>,
): Promise<Result> {
  const ended = new AbortController()
  const { signal, timeoutMs } = reach
  const abort = (): void => ended.abort(signal.reason)
  const expire = (): void =>
    ended.abort(new Error(`no answer within ${timeoutMs} ms (node.fetch_timeout)`))
  const timer = setTimeout(expire, Math.min(timeoutMs, 2 ** 31 - 1))
  signal.addEventListener('abort', abort)
  const last: { response?: Response | undefined } = {}
  const connection = connectionOf(call, reach, ended, (response) => (last.response = response))
  try {
    signal.throwIfAborted()
    return await use(connection)
  } catch (error) {
    throw failureOf(call.url, (connection.signal.reason ?? error) as Error, last.response)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
  }
}

/** @param response to the last POST; none if that got no response. */
function failureOf(url: string, error: Error, response: Response | undefined): Error {
  const { message, cause } = error
  const text = `${url}: ${message.slice(0, 500)}${cause instanceof Error ? ` (${cause.message})` : ''}`
  const isRefused =
    response !== undefined && response.status >= 300 && !isTransientStatus(response.status)
  if (isRefused || error instanceof PermanentError || cause instanceof PermanentError)
    return new PermanentError(text, { cause: error })
  const retryAfter = response?.headers.get('retry-after') ?? undefined
  return Object.assign(new BusyError(text, { cause: error }), { retryAfter })
}

/** Whether what a sandbox sent is a call. Any agent can send one, not only a proxy. */
export function isRemoteCall(call: Readonly<Record<string, unknown>>): boolean {
  const { session = null } = call
  const hasSession =
    session === null ||
    (isRecord(session) && isListOf([session.id, session.protocolVersion], isText))
  if (call.protocol === 'mcp') return isText(call.url) && isText(call.tool) && hasSession
  const { url, protocolBinding, protocolVersion, messageId, contextId } = call
  return (
    call.protocol === 'a2a' &&
    isListOf([url, protocolBinding, protocolVersion, messageId, contextId], isText) &&
    isListOf(call.inputModes, isText) &&
    isListOf(call.outputModes, isText)
  )
}

function connectionOf(
  call: RemoteCall,
  { transport, headersFor, key }: Reach,
  ended: AbortController,
  onPost: (response: Response | undefined) => void,
): Connection {
  let posts = 0
  // Whether a kept session must be renewed may differ between attempts, and with it the number of a request.
  const nameOf = ({ body }: RequestInit): string | number =>
    'session' in call && isText(body)
      ? String((JSON.parse(body) as { method?: string }).method)
      : (posts += 1)
  return {
    signal: ended.signal,
    fetch: async (target, init = {}) => {
      const url = new URL(target instanceof Request ? target.url : target)
      const headers = headersFor(url, new Headers(init.headers))
      if (init.method === 'POST') headers.set('idempotency-key', `${key}-${nameOf(init)}`)
      if (init.method === 'POST') onPost(undefined)
      // A granted host must not lead to another one.
      const response = await transport(url, { ...init, headers: [...headers], redirect: 'manual' })
      if (init.method === 'POST') onPost(response)
      if (response.body === null) return response
      return new Response(response.body.pipeThrough(limitBytes(ended)), response)
    },
  }
}

/** Aborts the whole call, since an SDK would answer a broken stream by connecting again. */
function limitBytes(call: AbortController): TransformStream<Uint8Array, Uint8Array> {
  let bytes = 0
  return new TransformStream({
    transform(chunk, stream) {
      bytes += chunk.length
      if (bytes > responseBytesMax)
        call.abort(new PermanentError(`its response has more than ${responseBytesMax} bytes`))
      call.signal.throwIfAborted()
      stream.enqueue(chunk)
    },
  })
}
