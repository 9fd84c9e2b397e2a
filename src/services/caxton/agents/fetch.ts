import type { Call } from '../sandbox/protocol.js'
import type { AgentPlan } from '../state/types.js'

const timeoutMs = 30_000
const bodyBytesMax = 1024 * 1024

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
    body: call.body,
    // A granted host must not lead to another one.
    redirect: 'manual',
    signal: AbortSignal.timeout(timeoutMs),
  })
  return {
    status: response.status,
    headers: Object.fromEntries(response.headers),
    body: await readBody(response, url),
  }
}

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

async function readBody({ body }: Response, { host }: URL): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > bodyBytesMax)
      throw new Error(`the answer of ${host} has more than ${bodyBytesMax} bytes`)
    chunks.push(chunk)
  }
  return new TextDecoder().decode(Buffer.concat(chunks))
}
