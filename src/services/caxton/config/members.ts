import { hostname } from 'node:os'
import type { NodeOptions } from 'clustor'
import type { MemberSetting, Settings } from './settings.js'

/** Nodes by name, with their addresses. */
export type Members = Readonly<Record<string, MemberSetting>>

/** The founding members as the engine wants them. Its own port for clients is not used: callers come through the API. */
export function memberTable(
  settings: Settings,
  table: Members,
): Pick<NodeOptions, 'members' | 'listen' | 'clientListen'> {
  const listen = settings['coordination.cluster.bind_addr']
  const members = Object.entries(table)
  const own = { listen, clientListen: '127.0.0.1:0' }
  if (members.length === 0) return own
  return {
    ...own,
    members: Object.fromEntries(
      members.map(([name, { cluster }]) => [
        name,
        { listen: cluster, clientListen: unusedAddress(cluster) },
      ]),
    ),
  }
}

/** The engine's table wants an address for clients; nobody is told this one. */
function unusedAddress(cluster: string): string {
  const [, host = '', port = ''] = /^(.*):(\d+)$/.exec(cluster) ?? []
  return `${host}:${((Number(port) + 30_000) % 65_535) + 1}`
}

/** The address of the API that others use: the host that this node is known by, when it listens everywhere. */
export function advertisedApi(settings: Settings, listening: string): string {
  const [, host = '', port = ''] = /^(.*):(\d+)$/.exec(listening) ?? []
  const scheme = settings['security.cluster.mtls.enabled'] ? 'https' : 'http'
  if (host !== '0.0.0.0' && host !== '[::]') return `${scheme}://${listening}`
  return `${scheme}://${knownHost(settings)}:${port}`
}

/** The address that the other nodes use. */
export function advertisedCluster(settings: Settings): string {
  const bound = settings['coordination.cluster.bind_addr']
  const [, host = '', port = ''] = /^(.*):(\d+)$/.exec(bound) ?? []
  return host === '0.0.0.0' || host === '[::]' ? `${knownHost(settings)}:${port}` : bound
}

const knownHost = (settings: Settings): string =>
  settings['coordination.cluster.advertise_addr']?.replace(/:\d+$/, '') ?? hostname()
