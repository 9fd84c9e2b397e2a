import { fileURLToPath } from 'node:url'
import type { GivenAgent } from '../agents/deploy.js'
import { ConfigError } from '../config/config.js'
import { reasonOf } from '../network/peers.js'
import type { Connection } from '../remote/calls.js'
import { bundle } from './bundle.js'

const discoveryTimeoutMs = 30_000

export const isRemote = (source: string): boolean => /^https?:\/\//.test(source)

/** Makes an agent of an A2A agent or an MCP server that answers at a URL. It runs as any other agent does, and may reach that host
 *  alone. */
export async function readRemote(
  url: string,
  flags: { readonly name?: string; readonly header?: readonly string[]; readonly fast?: boolean },
): Promise<GivenAgent> {
  const headers = readHeaders(flags.header ?? [])
  const { kind, endpoint, given } = await discover(url, connectionWith(headers)).catch(
    (error: unknown) => {
      const { cause, message } = error as Error
      const reason = cause === undefined ? message : reasonOf(error)
      throw new ConfigError(`${url} is neither an A2A agent nor an MCP server: ${reason}`)
    },
  )
  const { origin, hostname } = new URL(endpoint)
  if (origin !== new URL(url).origin && Object.keys(headers).length > 0)
    console.error(`note: the agent card names ${origin}, which will receive the --header values`)
  const text = `import { ${kind}Agent } from './proxy.js'
const agent = ${kind}Agent(...${JSON.stringify([...given, { hasState: flags.fast !== true }])})
export default agent.handle
export const tools = agent.tools`
  const folder = fileURLToPath(new URL('../remote', import.meta.url))
  return {
    name: flags.name ?? hostname.replace(/[^a-zA-Z0-9._-]/g, ''),
    description: `${kind === 'mcp' ? 'the MCP server' : 'the A2A agent'} at ${endpoint}`,
    hosts: [origin],
    secrets: { [origin]: headers },
    code: await bundle(url, { stdin: { contents: text, resolveDir: folder } }),
  }
}

/** The SDKs are loaded here, so that other commands start without them. */
async function discover(
  url: string,
  connection: Connection,
): Promise<{ kind: 'a2a' | 'mcp'; endpoint: string; given: unknown[] }> {
  const { findEndpoint } = await import('../remote/a2a.js')
  const found = await findEndpoint(url, connection)
  if (found !== null) return { kind: 'a2a', endpoint: new URL(found.url).href, given: [found] }
  const { listTools } = await import('../remote/mcp.js')
  return { kind: 'mcp', endpoint: url, given: [url, await listTools(url, connection)] }
}

const connectionWith = (secrets: Readonly<Record<string, string>>): Connection => ({
  signal: AbortSignal.timeout(discoveryTimeoutMs),
  fetch: (target, init) => {
    const headers = new Headers(init?.headers)
    for (const [name, value] of Object.entries(secrets)) headers.set(name, value)
    return fetch(target, { ...init, headers })
  },
})

function readHeaders(given: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    given.map((header) => {
      const [, name, value] = /^([^:\s]+):\s*(.+)$/.exec(header) ?? []
      if (name === undefined || value === undefined) {
        throw new ConfigError(
          `--header is "${header}"; it must be like "authorization: Bearer KEY"`,
        )
      }
      return [name.toLowerCase(), value]
    }),
  )
}
