import type { AddressInfo, Server } from 'node:net'
import { promisify } from 'node:util'
import type { Config } from './config/config.js'
import { ConfigError, configKeys } from './config/config-keys.js'
import { forceRecover } from './cluster/force-recover.js'
import { listenOnSocket } from './api/admin-socket.js'
import { createFront } from './api/front.js'
import { createApi, createProbes } from './api/http.js'
import { IdentityKeeper } from './events/identity-keeper.js'
import { Logger } from './telemetry/log.js'
import { createServices } from './create-services.js'
import type { Services } from './services.js'
import { watchConsensus } from './cluster/watch-consensus.js'

/** Where a server listens, by what for. */
export interface Addresses {
  readonly api: string
  /** Health and SQL. */
  readonly front: string
  readonly metrics: string
}

/** A node of craton, running. */
export interface RunningServer {
  readonly services: Services
  readonly addresses: Addresses
  /** Ends all that runs; everything that was answered is on the disk. */
  close(): Promise<void>
}

/** How to start a node. */
export interface StartOptions {
  /** The majority is lost for good, and this node goes on alone. */
  readonly isForced: boolean
  /** Hears that the server cannot go on. */
  readonly onFault: (error: unknown) => void
}

export async function startServer(
  config: Config,
  { isForced, onFault }: StartOptions,
): Promise<RunningServer> {
  const logger = new Logger('craton_server', config.telemetry.log_level)
  const hasRecovered = isForced && (await forceRecover(config, logger))
  const services = await createServices(config, logger, hasRecovered)
  let identity: IdentityKeeper | null = null
  const [api, probes] = await Promise.all([createApi(services), createProbes(services)])
  await Promise.all([api.ready(), probes.ready()])
  const front = createFront(services, probes.server)
  const socket = await listenOnSocket(config.storage.data_dir, (request, response) => {
    api.routing(request, response)
  })
  const close = async (): Promise<void> => {
    await services.replica.handOver()
    front.close()
    socket?.close()
    socket?.closeAllConnections()
    await Promise.all([api.close(), probes.close()])
    await services.databases.close()
    await identity?.stop()
    await services.replica.close()
  }
  try {
    const { bind_address: bind, http_address: http } = config.server
    const addresses = {
      api: await listen(api.server, 'server.bind_address', bind),
      front: await listen(front, 'server.http_address', http),
      metrics: await listen(
        probes.server,
        'telemetry.metrics_address',
        config.telemetry.metrics_address,
      ),
    }
    api.server.keepAliveTimeout = config.server.idle_timeout
    for (const server of [api.server, front]) countConnections(server, services)
    identity = new IdentityKeeper(services, addresses.api)
    identity.run().catch(onFault)
    services.eraser.run().catch(onFault)
    watchConsensus(services).catch(onFault)
    return { services, addresses, close }
  } catch (error) {
    await close()
    throw error
  }
}

function countConnections(server: Server, { metrics, config }: Services): void {
  server.maxConnections = config.server.max_connections
  server.on('connection', (socket) => {
    metrics.connections.inc()
    metrics.connectionsActive.inc()
    socket.once('close', () => metrics.connectionsActive.dec())
  })
}

/** The ports that a second node of the same machine finds taken. */
const passedOver: Readonly<Record<string, string>> = {
  'server.http_address': configKeys.server.http_address.default,
  'telemetry.metrics_address': configKeys.telemetry.metrics_address.default,
}

/** @returns the address that it got: another one than asked for when a usual port is taken.
 *  @throws ConfigError for a configured one that cannot be had. */
async function listen(server: Server, key: string, address: string): Promise<string> {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon)
  const start = promisify((port: number, done: (error: Error | null) => void) => {
    server.once('error', done)
    server.listen(port, host, () => {
      server.off('error', done)
      done(null)
    })
  })
  try {
    await start(Number(address.slice(colon + 1)))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'EADDRINUSE' || passedOver[key] !== address) {
      throw new ConfigError([`${key}: cannot listen on ${address}: ${message}`])
    }
    await start(0)
  }
  return `${host}:${(server.address() as AddressInfo).port}`
}
