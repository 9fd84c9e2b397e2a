/** What caxton adds to the engine's gate: its API keys, and the role that each route needs. */
import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { TLSSocket } from 'node:tls'
import { ClustorError } from 'clustor'
import type { Partition } from 'clustor'
import type { AdminRouteOptions } from 'clustor/admin'
import type { Caller, CallerRole } from 'clustor/security'
import { accessRules, isOnLoopback, LegacyAccess } from 'clustor/service'
import { ConfigError } from '../config/config.js'
import type { Settings } from '../config/settings.js'
import type { Command } from '../state/commands.js'
import type { AgentMachine } from '../state/machine.js'
import { accessRulesKey } from '../state/types.js'

/** The HTTP statuses of the gate's refusals. */
export const refusalStatuses: Readonly<Record<string, number>> = {
  ERR_CERTIFICATE: 401,
  ERR_FORBIDDEN: 403,
}

/** The first match of `METHOD /pattern` decides; any other route needs `admin`. */
const roles: readonly (readonly [RegExp, CallerRole])[] = [
  [/^\w+ \/(mcp$|a2a\/|v1\/(messages$|ask$|answers\/|invocations\/(signal|result)$))/, 'client'],
  [/^GET \/v1\/(config$|agents\/:name\/keys\/|invocations\/)/, 'admin'],
  [/^GET /, 'observer'],
  [/^POST \/v1\/cluster\/(ping|verify|rebalance|shed-load)$/, 'operator'],
  [/^POST \/v1\/invocations\/cancel$/, 'operator'],
  [
    /^POST \/v1\/(backups|breakers\/|emergency\/|memory\/gc$|profiles$|queues\/replay$)/,
    'operator',
  ],
  [
    /^POST \/v1\/(agents-(suspend|resume)$|agents\/:name\/(suspend|resume)$|messages\/analyze$)/,
    'operator',
  ],
]

/** Changes by operators and administrators are audited, without their bodies, which hold code and secrets. */
export function accessOf(method: string, url: string): AdminRouteOptions['config'] {
  const call = `${method === 'HEAD' ? 'GET' : method} ${url}`
  const role = roles.find(([pattern]) => pattern.test(call))?.[1] ?? 'admin'
  const isAudited = role !== 'client' && !call.startsWith('GET ') && !url.startsWith('/v1/peer/')
  return isAudited ? { role, call, auditsBody: false } : { role }
}

/** The holder of a configured key is an administrator. @returns null to let the gate decide by the connection.
 *  @throws ERR_CERTIFICATE for a TLS request with neither a known key nor a certificate. */
export function callerByKey(
  { socket, headers }: IncomingMessage,
  keys: readonly string[],
): Caller | null {
  const isSecure = socket instanceof TLSSocket
  // A key that has crossed a network in plain text is no longer a secret.
  if (keys.length === 0 || !(isSecure || isOnLoopback(socket))) return null
  const given = headers.authorization?.replace(/^Bearer /, '')
  if (given !== undefined && keys.some((key) => isEqual(key, given))) {
    return { name: 'api key', role: 'admin' }
  }
  if (!isSecure || socket.getPeerX509Certificate() !== undefined) return null
  const message =
    given === undefined
      ? 'send an API key as Authorization: Bearer KEY, or present a client certificate'
      : 'the API key is not one of security.api.keys'
  throw new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'missing' } })
}

/** Earlier releases made every certificate of the CA an administrator. @throws ConfigError */
export function legacyAccessOf(
  settings: Settings,
  machine: () => AgentMachine | null,
): LegacyAccess {
  const setting = 'security.api.rules'
  const value = accessRules.find((each) => each === settings[setting])
  if (value === undefined) {
    throw new ConfigError(`${setting} is ${settings[setting]}; use auto, strict or legacy`)
  }
  const isUpgraded = (): boolean => {
    const state = machine()
    return state !== null && state.nodes.size > 0 && !state.settings.has(accessRulesKey)
  }
  return new LegacyAccess({ setting, value, isUpgraded, roleOf: () => 'admin' })
}

/** Marks a cluster as new, before its first node registers. A cluster that has nodes but no mark was founded by an earlier release. */
export async function recordAccessRules(
  partition: Partition<AgentMachine>,
  proposals: { settle(command: Command): Promise<unknown> },
): Promise<void> {
  const isEmpty = ({ nodes }: AgentMachine): boolean => nodes.size === 0
  // An empty node that joins an existing cluster must catch up before it can tell.
  if (!partition.readLocal(isEmpty).value) return
  if (!(await partition.read(isEmpty, { anywhere: true }))) return
  await proposals.settle({ kind: 'set', at: Date.now(), key: accessRulesKey, value: 'strict' })
}

/** Takes as long for a wrong key as for the right one. */
const isEqual = (key: string, given: string): boolean => timingSafeEqual(hash(key), hash(given))

const hash = (text: string): Buffer => createHash('sha256').update(text).digest()
