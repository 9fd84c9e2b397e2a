import { fileURLToPath } from 'node:url'
import type { GivenAgent } from '../agents/deploy.js'
import { ConfigError } from '../config/config.js'
import { reasonOf } from '../network/peers.js'
import type { Remote, RemoteAnswer, RemoteFetch } from '../remote/http.js'
import { listTools } from '../remote/mcp.js'
import { bundle } from './bundle.js'

export const isRemote = (source: string): boolean => /^https?:\/\//.test(source)

/** Makes an agent of an A2A agent or an MCP server that answers at a URL. It runs as any other agent does, and may reach that host
 *  alone. */
export async function readRemote(
  url: string,
  flags: { readonly name?: string; readonly header?: readonly string[] },
): Promise<GivenAgent> {
  const headers = readHeaders(flags.header ?? [])
  const card = await findCard(url, headers)
  const { origin, hostname } = new URL(card ?? url)
  const [kind, given] =
    card === null
      ? ['mcp', [{ url, headers: {} }, await toolsOf({ url, headers })]]
      : ['a2a', [{ url: card, headers: { 'a2a-version': '1.0' } }]]
  const text = `import { ${kind}Agent } from './${kind}.js'
const agent = ${kind}Agent(...${JSON.stringify(given)})
export default agent.handle
export const tools = agent.tools`
  const folder = fileURLToPath(new URL('../remote', import.meta.url))
  return {
    name: flags.name ?? hostname.replace(/[^a-zA-Z0-9._-]/g, ''),
    description: `${kind === 'mcp' ? 'the MCP server' : 'the A2A agent'} at ${card ?? url}`,
    hosts: [origin],
    secrets: { [origin]: headers },
    code: await bundle(url, { stdin: { contents: text, resolveDir: folder } }),
  }
}

const plainFetch: RemoteFetch = async (url, options): Promise<RemoteAnswer> => {
  const response = await fetch(url, { ...options, signal: AbortSignal.timeout(10_000) })
  const { ok, status } = response
  const headers = Object.fromEntries(response.headers)
  return { ok, status, headers, body: await response.text() }
}

async function toolsOf(remote: Remote): ReturnType<typeof listTools> {
  try {
    return await listTools(plainFetch, remote)
  } catch (error) {
    throw new ConfigError(
      `${remote.url} is neither an A2A agent nor an MCP server: ${reasonOf(error)}`,
    )
  }
}

interface Card {
  readonly supportedInterfaces?: readonly {
    readonly url: string
    readonly protocolBinding: string
  }[]
}

/** @returns where an A2A agent takes JSON-RPC; null when there is no card of one. */
async function findCard(url: string, headers: Record<string, string>): Promise<string | null> {
  const place = `${url.replace(/\/$/, '')}/.well-known/agent-card.json`
  const response = await fetch(place, { headers }).catch(() => null)
  if (response?.ok !== true) return null
  const card = (await response.json().catch(() => null)) as Card | null
  const known = card?.supportedInterfaces?.find(({ protocolBinding: by }) => by === 'JSONRPC')
  return known?.url ?? null
}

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
