import { hostname } from 'node:os'
import type { MemberSetting, Settings } from './settings.js'

/** Nodes by name, with their addresses. */
export type Members = Readonly<Record<string, MemberSetting>>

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
