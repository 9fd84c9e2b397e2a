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
  const granted = [url.host, url.hostname].find((host) => hosts.includes(host))
  if (granted === undefined) {
    throw new Error(
      `${name} may not reach ${url.host}: grant it with --hosts, or \`hosts\` in app.yaml`,
    )
  }
  const headers = new Headers(call.headers)
  for (const [header, value] of Object.entries(secrets[granted] ?? {})) headers.set(header, value)
  headers.set('idempotency-key', idempotencyKey)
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
