import type { Config } from './config/config.js'
import { addConsolePage } from './console/page.js'
import { Databases } from './tables/databases.js'
import { Eraser } from './events/eraser.js'
import { agreeOnFounding } from './cluster/founding.js'
import { checkAccess } from './api/api-keys.js'
import { Callers } from './api/callers.js'
import { healthChecks } from './telemetry/health.js'
import type { Logger } from './telemetry/log.js'
import { Members } from './cluster/members.js'
import { Metrics } from './telemetry/metrics.js'
import { Notary } from './events/notary.js'
import { openMasterKey } from './cluster/open-master-key.js'
import { Peers } from './cluster/peers.js'
import { Reader } from './events/reader.js'
import { rejoinRecovered } from './cluster/rejoin.js'
import { Replica } from './cluster/replica.js'
import type { Services } from './services.js'
import { Tenants } from './events/tenants.js'
import { Tracer } from './telemetry/tracer.js'
import { Writer } from './events/writer.js'
import { RateLimit } from './api/rate-limit.js'
import { observe } from './telemetry/observe.js'
import { reportOutsideServices } from './telemetry/outside-services.js'
import { awaitPeer } from './cluster/ping.js'

/** Opens the replica, and makes everything that stands on it.
 *  @param hasRecovered whether this node has just left its cluster to go on alone. */
export async function createServices(
  config: Config,
  logger: Logger,
  hasRecovered: boolean,
): Promise<Services> {
  if (config.storage.sync_mode === 'async') {
    const message =
      'Appends are answered before the disk has them: a power failure may lose the last ones'
    logger.warn({ sync_mode: 'async' }, message)
  }
  const members = new Members(config)
  const metrics = new Metrics()
  const keys = checkAccess(config)
  const peers = new Peers(config)
  const tracer = await Tracer.open(config, logger)
  for (const member of members.others)
    awaitPeer(member, logger).catch((error: unknown) => {
      logger.error({ peer: member.id }, String(error))
    })
  if (!hasRecovered) await rejoinRecovered(config, { members, peers, logger })
  const replica = await Replica.open({ config, members, peers, metrics, logger })
  const usesGate = (gate: string): boolean => replica.usesGate(gate)
  try {
    const { founding, master } = await agreeOnFounding(replica, {
      cluster: config.server.cluster_name,
      hasRecovered,
      openMaster: (known) => openMasterKey(config, { members, peers, usesGate }, known),
    })
    const signingKey = await master.unwrap(founding.signingKey)
    const gate = new Callers({ config, keys, metrics, node: replica.node, founding })
    peers.token = gate.trustNodes(signingKey)
    const tenants = new Tenants(replica.log.state, master)
    const notary = new Notary(replica.log, signingKey, tenants)
    const databases = new Databases({
      config,
      tenants,
      log: replica.log,
      logger,
      origin: founding.origin,
    })
    const services = {
      config,
      members,
      peers,
      replica,
      tenants,
      master,
      notary,
      writer: new Writer({ config, replica, tenants, notary, master }),
      reader: new Reader(replica.log, tenants),
      databases,
      eraser: new Eraser(replica.log, databases, () => replica.forgetEntries()),
      metrics,
      health: replica.health,
      logger,
      tracer,
      gate,
      rateLimit: new RateLimit(config.server.rate_limit_rps, () => {
        metrics.rateLimited.inc()
      }),
    }
    observe(services)
    reportOutsideServices(services)
    addConsolePage(replica.pages, services)
    const connections = async (): Promise<number> =>
      (await metrics.connectionsActive.get()).values[0]?.value ?? 0
    for (const [name, check] of Object.entries(healthChecks(config, connections, databases))) {
      replica.health.add(name, check)
    }
    return services
  } catch (error) {
    await replica.close()
    throw error
  }
}
