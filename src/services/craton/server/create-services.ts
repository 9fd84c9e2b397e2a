import type { Identity } from '../store/identity.js'
import { readIdentity } from '../store/identity.js'
import { addConsolePage } from './console/page.js'
import { Databases } from './tables/databases.js'
import { Eraser } from './events/eraser.js'
import { Erasures } from './events/erasures.js'
import { agreeOnFounding, unwrapSigningKey } from './cluster/founding.js'
import type { checkAccess } from './api/api-keys.js'
import { Callers } from './api/callers.js'
import { healthChecks } from './telemetry/health.js'
import { Notary } from './events/notary.js'
import { openMasterKey } from './cluster/open-master-key.js'
import { Reader } from './events/reader.js'
import type { EngineParts } from './cluster/engine.js'
import type { Replica } from './cluster/replica.js'
import type { Services } from './services.js'
import { Tenants } from './events/tenants.js'
import type { Tracer } from './telemetry/tracer.js'
import { Writer } from './events/writer.js'
import { RateLimit } from './api/rate-limit.js'
import {
  observe,
  observeBackups,
  observeDamage,
  observeDisk,
  observeIndex,
} from './telemetry/observe.js'
import { reportOutsideServices } from './telemetry/outside-services.js'
import { Dispatcher } from './events/dispatcher.js'
import { EventIndex } from './events/event-index.js'
import { backupCopies } from '../store/backup-copies.js'
import { segmentCopies } from './cluster/fetch-segment.js'
import { Scrubber } from './events/scrubber.js'
import { BackupReports } from './telemetry/backup-reports.js'

export interface ServiceParts extends EngineParts {
  readonly keys: ReturnType<typeof checkAccess>
  readonly tracer: Tracer
}

/** Makes everything that stands on the replica. */
export async function createServices(parts: ServiceParts, replica: Replica): Promise<Services> {
  const { config, members, peers, metrics, logger, keys, tracer } = parts
  const usesGate = (gate: string): boolean => replica.usesGate(gate)
  const { founding, master } = await agreeOnFounding(replica, {
    cluster: config.server.cluster_name,
    identity: readOwnIdentity(config.storage.data_dir),
    openMaster: (known) => openMasterKey(config, { members, peers, usesGate }, known),
  })
  const signingKey = await unwrapSigningKey(replica, master, founding)
  const gate = new Callers({ config, keys, metrics, node: replica.node, founding })
  peers.token = gate.trustNodes(signingKey)
  const tenants = new Tenants(replica.log, master)
  const notary = new Notary(replica.log, signingKey, tenants)
  const index = new EventIndex(replica.log, tenants, config.storage.data_dir)
  const databases = new Databases({ config, tenants, members, log: replica.log, index, logger })
  const writer = new Writer({ config, replica, tenants, notary, master })
  const reader = new Reader(replica.log, tenants, index)
  const services = {
    config,
    members,
    peers,
    replica,
    tenants,
    master,
    notary,
    writer,
    reader,
    index,
    dispatcher: new Dispatcher(replica.log, index.names),
    scrubber: new Scrubber({
      log: replica.log,
      index,
      logger,
      readCopies: async function* (...range) {
        yield* backupCopies(config.storage.data_dir)(...range)
        yield* segmentCopies(members, peers)(...range)
      },
    }),
    erasures: new Erasures({ config, replica, tenants, reader, writer }),
    databases,
    eraser: new Eraser({
      log: replica.log,
      databases,
      index,
      tenants,
      forgetEntries: () => replica.forgetEntries(),
    }),
    backups: new BackupReports(config, replica.log),
    metrics,
    health: replica.health,
    logger,
    tracer,
    gate,
    rateLimit: new RateLimit(config.server.rate_limit_rps, () => {
      metrics.rateLimited.inc()
    }),
  }
  addReports(services)
  return services
}

/** Adds the metrics, health checks, reasons and the console's page. */
function addReports(services: Services): void {
  const { config, databases, metrics, replica } = services
  observe(services)
  observeBackups(services)
  observeIndex(services)
  observeDamage(services)
  observeDisk(services)
  reportOutsideServices(services)
  addConsolePage(replica.pages, services)
  const connections = async (): Promise<number> =>
    (await metrics.connectionsActive.get()).values[0]?.value ?? 0
  for (const [name, check] of Object.entries(healthChecks(config, connections, databases))) {
    replica.health.add(name, check)
  }
}

/** A node that serves writes the file again, so a damaged one must not keep it from starting. */
function readOwnIdentity(dataDirectory: string): Identity | null {
  try {
    return readIdentity(dataDirectory)
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw error
  }
}
