import type { Duplex } from 'node:stream'
import type tls from 'node:tls'

import { ClustorError } from '../base/errors.js'
import type { Random } from '../base/random.js'
import type { OptionsOf } from '../config/options.js'
import type { Timers } from '../base/timers.js'
import type { ClusterIdentity } from './cluster-identity.js'

/** What the parts of one client share. */
export interface ClientContext {
  readonly options: OptionsOf<'client'>
  /** Time for a connection attempt; also the longest silence of a node that owes an answer. */
  readonly connectTimeoutMs: number
  /** Null: any cluster. */
  readonly cluster: string | null
  readonly clusterIdentity: ClusterIdentity
  readonly secure: (() => tls.ConnectionOptions) | undefined
  readonly timers: Timers
  readonly random: Random
  /** Tells a node that its program uses `keyValue`. */
  readonly onStoreCall?: (partition: string) => void
  /** Only for the client with which a node forwards its own requests. */
  readonly ofNode?: NodeRoutes
}

/** How a node reaches itself and its peers. */
interface NodeRoutes {
  /** Null for an endpoint that needs a socket. */
  connectInMemory(endpoint: string): Duplex | null
  /** The endpoint of the member that a refusal names; null if it names none that is known. */
  endpointNamedBy(refusal: ClustorError): string | null
}

/** The client was closed before the answer came. */
export const clientClosed = (): ClustorError =>
  new ClustorError('ERR_CLOSED', 'the client was closed')

/** The same failure with another outcome: what a client knows can be less than what the node said. */
export function withOutcome(error: ClustorError, outcome: 'unknown' | 'not-applied'): ClustorError {
  if (error.outcome === outcome) return error
  const { code, message, cause, fields } = error
  return new ClustorError(code, message, { outcome, cause, fields })
}

/** The deadline passed; says what stood in the way last. */
export function deadlinePassed(
  lastError: ClustorError | null,
  outcome: 'unknown' | 'not-applied',
): ClustorError {
  const reason = lastError === null ? 'no response in time' : lastError.message
  return new ClustorError('ERR_TIMEOUT', `timed out: ${reason}`, {
    outcome,
    cause: lastError ?? undefined,
  })
}

/** The caller's signal. */
export const aborted = (signal: AbortSignal, outcome: 'unknown' | 'not-applied'): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the caller aborted the request', {
    outcome,
    cause: signal.reason,
  })

/** When a node that has too much to do wants to be asked again; null when it did not say. */
export function retryAfterMsOf({ code, fields }: ClustorError): number | null {
  const { retryAfterMs } = fields
  return code === 'ERR_BUSY' && typeof retryAfterMs === 'number' ? retryAfterMs : null
}

/** Up to a quarter more, so that those who were refused together do not come back together. */
export const spread = (pauseMs: number, random: Random): number =>
  pauseMs * (1 + random.nextUint32() / 2 ** 34)
