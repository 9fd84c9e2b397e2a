import { isUtf8 } from 'node:buffer'
import type { FetchAnswer } from '../sandbox/guest/bridge.js'
import type { Call } from '../sandbox/protocol.js'
import type { AgentPlan } from '../state/types.js'

const timeoutMs = 30_000
/** A model's event stream takes about 250 bytes a token. */
const bodyBytesMax = 8 * 1024 * 1024

/** Calls a host that the agent was granted, and adds the secret headers for it. @throws for any other host. */
export async function fetchGranted(
  { name, hosts, secrets = {} }: Pick<AgentPlan, 'name' | 'hosts' | 'secrets'>,
  call: Extract<Call, { op: 'fetch' }>,
  idempotencyKey: string,
): Promise<unknown> {
  const url = new URL(call.url)
  const granted = grantFor(url, hosts)
  if (granted === undefined) {
    throw new Error(
      `${name} may not reach ${url.protocol}//${url.host}: grant ${addressOf(url)} with --hosts, or \`hosts\` in app.yaml`,
    )
  }
  const headers = new Headers(call.headers)
  // Another name would reach another site behind the same address.
  headers.delete('host')
  for (const [header, value] of Object.entries(secrets[granted] ?? {})) headers.set(header, value)
  if (!headers.has('idempotency-key')) headers.set('idempotency-key', idempotencyKey)
  const response = await fetch(url, {
    method: call.method,
    headers,
    body: call.base64 === undefined ? call.body : Buffer.from(call.base64, 'base64'),
    // A granted host must not lead to another one.
    redirect: 'manual',
    signal: AbortSignal.timeout(timeoutMs),
  })
  const bytes = await readBody(response, url)
  if (call.binary === true) return { ...headOf(response), ...losslessBody(bytes) }
  const { status, headers: received } = headOf(response)
  return { status, headers: received, body: new TextDecoder().decode(bytes) }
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
function grantFor(url: URL, hosts: readonly string[]): string | undefined {
  if (url.protocol !== 'http:' && url.protocol !== 'https:') return undefined
  return [url.origin, addressOf(url), ...(url.protocol === 'https:' ? [url.host] : [])].find(
    (grant) => hosts.includes(grant),
  )
}

const addressOf = ({ hostname, port, protocol }: URL): string =>
  `${hostname}:${port === '' ? (protocol === 'http:' ? 80 : 443) : port}`

async function readBody({ body }: Response, { host }: URL): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > bodyBytesMax)
      throw new Error(`the answer of ${host} has more than ${bodyBytesMax} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
