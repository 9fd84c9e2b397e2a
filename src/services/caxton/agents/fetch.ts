import { isUtf8 } from 'node:buffer'
import type { Agent } from 'undici'
import { PermanentError } from '../invocations/retries.js'
import type { FetchAnswer } from '../sandbox/guest/bridge.js'
import type { Call } from '../sandbox/protocol.js'
import type { AgentPlan } from '../state/types.js'

type FetchCall = Extract<Call, { op: 'fetch' }>

export interface FetchOptions {
  /** For the whole exchange. */
  readonly timeoutMs?: number
  /** Aborted when the agent no longer wants the answer. */
  readonly signal?: AbortSignal
  /** Replaces the network in the test harness. */
  readonly transport?: typeof fetch
  /** Hears the text of a successful response of unknown length while it arrives. */
  readonly onPart?: ((part: FetchAnswer & { readonly body: string }) => void) | undefined
  /** Called once the response has turned out to be a stream. */
  readonly onStreaming?: (() => void) | undefined
}

/** As long as the SDKs of OpenAI and Anthropic wait. */
const defaultTimeoutMs = 600_000
/** A model's event stream takes about 250 bytes a token. */
const bodyBytesMax = 8 * 1024 * 1024
/** A body of any other type counts as a stream once it has been arriving for so long. */
const streamAfterMs = 1_000

/** Unlike the default one, it does not give up on a silent server after five minutes. It keeps to HTTP/1.1: over HTTP/2,
 *  an answer has no status text, and the requests of all agents to a host would share one connection and fail together. */
let dispatcher: Agent | undefined

/** `fetch` over that dispatcher. It takes no `Request`. */
export const networkFetch: typeof fetch = async (url, init) => {
  const undici = await import('undici')
  dispatcher ??= new undici.Agent({ headersTimeout: 0, bodyTimeout: 0, allowH2: false })
  const options = { ...(init as object), dispatcher }
  return (await undici.fetch(url as URL, options)) as unknown as Response
}

/** Calls a host that the agent was granted, and adds the secret headers for it. @throws for any other host. */
export async function fetchGranted(
  agent: Pick<AgentPlan, 'name' | 'hosts' | 'secrets'>,
  call: FetchCall,
  idempotencyKey: string,
  {
    timeoutMs = defaultTimeoutMs,
    signal,
    onPart,
    onStreaming,
    transport = networkFetch,
  }: FetchOptions = {},
): Promise<unknown> {
  const { url, headers } = checkRequest(agent, call)
  if (!headers.has('idempotency-key')) headers.set('idempotency-key', idempotencyKey)
  const ended = new AbortController()
  const abort = (): void => ended.abort()
  const timer = setTimeout(
    () => ended.abort(timedOut(url, timeoutMs)),
    Math.min(timeoutMs, 2 ** 31 - 1),
  )
  let streamTimer: NodeJS.Timeout | undefined
  signal?.addEventListener('abort', abort)
  try {
    signal?.throwIfAborted()
    const response = await transport(url, {
      method: call.method,
      headers: [...headers],
      body: call.base64 === undefined ? call.body : Buffer.from(call.base64, 'base64'),
      // A granted host must not lead to another one.
      redirect: 'manual',
      signal: ended.signal,
    })
    const head = headOf(response)
    const isStream = /event-stream|ndjson/.test(head.headers['content-type'] ?? '')
    if (onStreaming !== undefined)
      streamTimer = setTimeout(onStreaming, isStream ? 0 : streamAfterMs)
    const bytes = await readBody(response, url, call.binary === true ? onPart : undefined)
    if (call.binary === true) return { ...head, ...losslessBody(bytes) }
    return { status: head.status, headers: head.headers, body: new TextDecoder().decode(bytes) }
  } catch (error) {
    throw withReason(error as Error)
  } finally {
    clearTimeout(timer)
    clearTimeout(streamTimer)
    signal?.removeEventListener('abort', abort)
  }
}

/** @throws PermanentError for a request that cannot be sent. */
function checkRequest(
  agent: Parameters<typeof grantedHeaders>[0],
  { url: given, method, headers, body, base64 }: FetchCall,
): { url: URL; headers: Headers } {
  try {
    const url = new URL(given)
    const granted = grantedHeaders(agent, url, headers)
    // It refuses an invalid method, credentials in the URL, and a body with GET.
    new Request(url, { method, body: (body ?? base64) === undefined ? null : '' })
    return { url, headers: granted }
  } catch (error) {
    throw new PermanentError((error as Error).message, { cause: error })
  }
}

/** The headers of a request, with the agent's secrets for its host. @throws for a host that was not granted. */
export function grantedHeaders(
  { name, hosts, secrets = {} }: Pick<AgentPlan, 'name' | 'hosts' | 'secrets'>,
  url: URL,
  given: HeadersInit,
): Headers {
  const granted = grantFor(url, hosts)
  if (granted === undefined) {
    throw new PermanentError(
      `${name} may not reach ${url.protocol}//${url.host}: grant ${addressOf(url)} with --hosts, or \`hosts\` in app.yaml`,
    )
  }
  const headers = new Headers(given)
  // Another name would reach another site behind the same address.
  headers.delete('host')
  for (const [header, value] of Object.entries(secrets[granted] ?? {})) headers.set(header, value)
  return headers
}

const timedOut = ({ host }: URL, timeoutMs: number): Error =>
  new Error(
    `the request to ${host} exceeded its timeout of ${timeoutMs} ms; raise node.fetch_timeout`,
  )

/** "fetch failed" says what went wrong only in its cause, and the agent gets nothing but the message. */
function withReason(error: Error): Error {
  const { message = '', code = '' } = (error.cause ?? {}) as { message?: string; code?: string }
  const reason = message === '' ? code : message
  return reason === '' ? error : new Error(`${error.message}: ${reason}`, { cause: error })
}

function headOf({ status, statusText, headers }: Response): FetchAnswer {
  const cookies = headers.getSetCookie()
  const head = { status, statusText, headers: Object.fromEntries(headers) }
  return cookies.length > 1 ? { ...head, cookies } : head
}

const losslessBody = (bytes: Buffer): Pick<FetchAnswer, 'body' | 'base64'> =>
  isUtf8(bytes) ? { body: bytes.toString() } : { base64: bytes.toString('base64') }

/** A grant without a port is for HTTPS on 443. Otherwise an agent could send its secrets in the clear, or reach other services of
 *  the host, such as this node's own API. */
export function grantFor(url: URL, hosts: readonly string[]): string | undefined {
  if (url.protocol !== 'http:' && url.protocol !== 'https:') return undefined
  return [url.origin, addressOf(url), ...(url.protocol === 'https:' ? [url.host] : [])].find(
    (grant) => hosts.includes(grant),
  )
}

const addressOf = ({ hostname, port, protocol }: URL): string =>
  `${hostname}:${port === '' ? (protocol === 'http:' ? 80 : 443) : port}`

async function readBody(
  response: Response,
  { host }: URL,
  onPart: FetchOptions['onPart'],
): Promise<Buffer> {
  const listener = response.ok && !response.headers.has('content-length') ? onPart : undefined
  const [head, decoder] = [headOf(response), new TextDecoder('utf-8', { ignoreBOM: true })]
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > bodyBytesMax)
      throw new PermanentError(`the answer of ${host} has more than ${bodyBytesMax} bytes`)
    chunks.push(chunk)
    listener?.({ ...head, body: decoder.decode(chunk, { stream: true }) })
  }
  return Buffer.concat(chunks)
}
