import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { startNode } from '../control/start.js'
import type { Host } from '../host/host.js'
import { IdleListener } from '../network/idle-listener.js'

/** Time for the response to the start request to leave before the listener closes. */
const responseMs = 100

/** Call it while the host is open. @returns the task that answers on its API address until `cluster start` or the signal. */
export function standbyOf(host: Host): (signal: AbortSignal) => Promise<void> {
  const others = host.nodes().filter(({ id }) => id !== host.id)
  const credentials = host.credentials?.retain() ?? null
  const { legacyAccess: legacy, peers } = host
  return async (signal) => {
    const resumed = new AbortController()
    const resume = (): { node: string; step: string; result: string } => {
      resumed.abort()
      return { node: host.id, step: 'start', result: 'started' }
    }
    const listener = await IdleListener.open(host.config.values['api.listen'], {
      credentials,
      legacy,
      state: 'on standby; `caxton cluster start` resumes it',
      routes: {
        'GET /v1/cluster': () => ({ status: 'STANDBY', operations: 'NONE' }),
        'POST /v1/peer/start': resume,
        'POST /v1/cluster/start': async () => {
          peers.useCredentials(credentials)
          const started = others.map(({ id, address }) =>
            startNode(id, () => peers.callAddress(id, address, 'start', {})),
          )
          return { rows: [...(await Promise.all(started)), resume()] }
        },
      },
    })
    const ended = AbortSignal.any([signal, resumed.signal])
    if (!ended.aborted) await once(ended, 'abort')
    await delay(responseMs)
    await listener.close()
    peers.close()
    credentials?.close()
  }
}
