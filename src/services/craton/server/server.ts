import type { Server } from 'node:net'
import type { Config } from './config/config.js'
import { beginRecovery, endRecovery } from './cluster/force-recover.js'
import { listenOnSocket } from './api/admin-socket.js'
import { listen } from './api/listen.js'
import { createApi } from './api/http.js'
import { IdentityKeeper } from './events/identity-keeper.js'
import { Logger } from './telemetry/log.js'
import { createServices } from './create-services.js'
import type { Services } from './services.js'
import { watchConsensus } from './cluster/watch-consensus.js'
import { ProbePorts } from './api/probe-ports.js'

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
  const probes = new ProbePorts(config)
  try {
    const probeAddresses = await probes.listen()
    const hasRecovered = await beginRecovery(config, logger, { isForced })
    const services = await createServices(config, logger, hasRecovered)
    if (hasRecovered) endRecovery(config)
    const { api, close } = await serve(services, probes, onFault)
    return { services, addresses: { api, ...probeAddresses }, close }
  } catch (error) {
    probes.close()
    throw error
  }
}

async function serve(
  services: Services,
  probes: ProbePorts,
  onFault: StartOptions['onFault'],
): Promise<{ readonly api: string; readonly close: () => Promise<void> }> {
  const { config } = services
  let identity: IdentityKeeper | null = null
  const api = await createApi(services)
  await api.ready()
  const socket = await listenOnSocket(config.storage.data_dir, (request, response) => {
    api.routing(request, response)
  })
  const close = async (): Promise<void> => {
    await services.replica.handOver()
    probes.close()
    socket?.close()
    socket?.closeAllConnections()
    await api.close()
    await services.databases.close()
    await identity?.stop()
    await services.replica.close()
    await services.tracer.close()
  }
  try {
    const address = await listen(api.server, 'server.bind_address', config.server.bind_address)
    probes.serve(services)
    api.server.keepAliveTimeout = config.server.idle_timeout
    for (const server of [api.server, probes.front]) countConnections(server, services)
    identity = new IdentityKeeper(services, address)
    await identity.write()
    identity.run().catch(onFault)
    services.eraser.run().catch(onFault)
    watchConsensus(services).catch(onFault)
    return { api: address, close }
  } catch (error) {
    await close()
    throw error
  }
}

function countConnections(server: Server, { metrics, config, logger }: Services): void {
  server.maxConnections = config.server.max_connections
  let quietUntilMs = 0
  server.on('drop', () => {
    metrics.errors.inc({ type: 'max_connections' })
    if (performance.now() < quietUntilMs) return
    quietUntilMs = performance.now() + 10_000
    logger.warn(
      { max: server.maxConnections },
      'A connection was refused: server.max_connections are open',
    )
  })
  server.on('connection', (socket) => {
    metrics.connections.inc()
    metrics.connectionsActive.inc()
    socket.once('close', () => metrics.connectionsActive.dec())
  })
}
