import type { ClustorError } from '../base/errors.js'
import { systemTimers } from '../os/timers.js'
import { ClusterIdentity } from './cluster-identity.js'
import { clientClosed } from './context.js'
import type { ClientContext } from './context.js'
import { NodeConnection } from './node-connection.js'

/** Makes a client's handshake with an address, and hangs up. @returns why that failed; null if it did not. */
export function probeAddress(
  address: string,
  settings: Pick<ClientContext, 'cluster' | 'secure' | 'connectTimeoutMs'> & {
    readonly paddingBytes?: number
  },
  signal: AbortSignal,
): Promise<ClustorError | null> {
  return new Promise((resolve) => {
    const context = { ...settings, timers: systemTimers, clusterIdentity: new ClusterIdentity() }
    const connection = new NodeConnection(address, { ...context, isProbe: true })
    const hangUp = (): void => connection.close(clientClosed())
    signal.addEventListener('abort', hangUp)
    connection.addUser({
      connectionReady: hangUp,
      connectionEnded: ({ wasReady }, error) => {
        signal.removeEventListener('abort', hangUp)
        resolve(wasReady ? null : error)
      },
    })
  })
}
