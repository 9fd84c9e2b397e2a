import type { HealthChecks } from 'clustor/admin'
import type { MasterKeys } from '../keys/master-keys.js'
import type { Config } from './config/config.js'
import type { Databases } from './tables/databases.js'
import type { Eraser } from './events/eraser.js'
import type { Erasures } from './events/erasures.js'
import type { Callers } from './api/callers.js'
import type { Logger } from './telemetry/log.js'
import type { Members } from './cluster/members.js'
import type { Metrics } from './telemetry/metrics.js'
import type { Notary } from './events/notary.js'
import type { Peers } from './cluster/peers.js'
import type { Reader } from './events/reader.js'
import type { Replica } from './cluster/replica.js'
import type { Scrubber } from './events/scrubber.js'
import type { Tenants } from './events/tenants.js'
import type { Tracer } from './telemetry/tracer.js'
import type { Writer } from './events/writer.js'
import type { RateLimit } from './api/rate-limit.js'
import type { Dispatcher } from './events/dispatcher.js'
import type { EventIndex } from './events/event-index.js'
import type { BackupReports } from './telemetry/backup-reports.js'

/** What routes are made of. */
export interface Services {
  readonly config: Config
  readonly members: Members
  readonly peers: Peers
  readonly replica: Replica
  readonly tenants: Tenants
  readonly master: MasterKeys
  readonly notary: Notary
  readonly writer: Writer
  readonly reader: Reader
  readonly index: EventIndex
  readonly dispatcher: Dispatcher
  readonly databases: Databases
  readonly erasures: Erasures
  readonly eraser: Eraser
  readonly scrubber: Scrubber
  readonly backups: BackupReports
  readonly metrics: Metrics
  readonly health: HealthChecks
  readonly logger: Logger
  readonly tracer: Tracer
  readonly gate: Callers
  readonly rateLimit: RateLimit
}
