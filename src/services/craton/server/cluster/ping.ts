import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import type { Logger } from '../telemetry/log.js'
import type { Member } from './members.js'

const pingMs = 3000

interface Ping {
  readonly peer: string
  readonly result: string
  readonly ms: number | null
}

const pingResults: Readonly<Record<string, string>> = {
  ENOTFOUND: 'no such host: check the name',
  EAI_AGAIN: 'no such host: check the name',
  ECONNREFUSED: 'connection refused: no node listens there',
  ETIMEDOUT: 'timeout: a firewall, or the host is down',
  EHOSTUNREACH: 'no route to the host',
}

/** Opens a connection to `HOST:PORT`, and says what came of it. */
export function reach(peer: string): Promise<Ping> {
  const colon = peer.lastIndexOf(':')
  const start = performance.now()
  return new Promise((resolve) => {
    const socket = connect({
      host: peer.slice(0, colon),
      port: Number(peer.slice(colon + 1)),
    })
    const end = (result: string, ms: number | null = null): void => {
      socket.destroy()
      resolve({ peer, result, ms })
    }
    socket.setTimeout(pingMs, () => {
      end('timeout: a firewall, or the host is down')
    })
    socket.once('connect', () => {
      end('ok', Math.round((performance.now() - start) * 10) / 10)
    })
    socket.once('error', ({ code = '', message }: NodeJS.ErrnoException) => {
      end(pingResults[code] ?? message)
    })
  })
}

/** Logs why a peer that has not been heard since the start cannot be reached, once for each reason. Of connections that end later, the engine tells. */
export async function awaitPeer(
  member: Member,
  logger: Logger,
  signal?: AbortSignal,
): Promise<void> {
  for (let logged = ''; ;) {
    await setTimeout(pingMs, undefined, { ref: false })
    if (member.seenMs !== null || signal?.aborted === true) return
    const { peer: address, result } = await reach(member.clusterAddress)
    if (result === 'ok') return
    if (result !== logged)
      logger.warn({ peer: member.id, address }, `No connection to a peer: ${result}`)
    logged = result
  }
}
