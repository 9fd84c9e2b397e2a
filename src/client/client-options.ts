/** The options of `Client.connect`, and their check. */
import type tls from 'node:tls'

import { ClustorError } from '../base/errors.js'
import type { Random } from '../base/random.js'
import type { OptionsOf } from '../config/options.js'
import type { TlsSettings } from '../config/tls-settings.js'
import { optionTable } from '../config/options.js'
import { readOption, resolveGroup } from '../config/resolve.js'
import { parsePlace } from '../transport/sockets.js'
import { systemTimers } from '../os/timers.js'
import { ClusterIdentity } from './cluster-identity.js'
import type { ClientContext } from './context.js'

/** How to reach a cluster. Every option of the group `client` may be given too. */
export interface ClientOptions extends Partial<OptionsOf<'client'>> {
  /** Client addresses of some of its nodes, `host:port`; others are found through them. `unix:DIR/admin.sock` is the node of this
   *  machine whose data directory is DIR. */
  readonly endpoints: readonly string[]
  /** The cluster's name; absent: whatever cluster answers. */
  readonly cluster?: string | undefined
  /** Directory that `clustor security issue` made for this client: cert.pem, key.pem, ca.pem. Or these files by name. */
  readonly identity?: string | TlsSettings | undefined
  /** The same as options of Node.js; without both: plain TCP. */
  readonly tls?: tls.ConnectionOptions | undefined
  /** Time that a connection attempt may take. */
  readonly connectTimeoutMs?: number | undefined
  /** Ends `connect`; has no effect on a connected client. */
  readonly signal?: AbortSignal | undefined
}

export function readEndpoints({ endpoints }: ClientOptions): readonly string[] {
  for (const endpoint of endpoints) parsePlace(endpoint)
  if (endpoints.length > 0) return [...new Set(endpoints)]
  throw new ClustorError('ERR_INVALID_ARGUMENT', 'endpoints is empty; name at least one node')
}

export function readContext(
  options: ClientOptions,
  secure: ClientContext['secure'],
): ClientContext {
  const {
    endpoints: _endpoints,
    signal: _signal,
    cluster = null,
    tls: _tls,
    identity: _identity,
    connectTimeoutMs = optionTable.connectTimeoutMs.default,
    ...values
  } = options
  const source = 'Client.connect'
  return {
    options: resolveGroup(['client'], [{ source, values }]),
    connectTimeoutMs: Number(readOption('connectTimeoutMs', connectTimeoutMs, source)),
    cluster,
    clusterIdentity: new ClusterIdentity(),
    secure,
    timers: systemTimers,
    random: processRandom,
  }
}

/** Spreads pauses; nothing is decided by it. */
export const processRandom: Random = { nextUint32: () => Math.floor(Math.random() * 2 ** 32) }
