import type { Node } from 'clustor'
import type { Credentials } from 'clustor/security'
import type { Feed } from '../cluster/feeds.js'
import type { Peers } from '../cluster/peers.js'
import type { Versions } from '../cluster/versions.js'
import type { SecretFiles } from '../delivery/secret-files.js'
import type { Partitions } from '../partition/partitions.js'
import type { SystemLog } from '../telemetry/system-log.js'
import type { BootSettings } from './boot-settings.js'
import type { Maintenance } from './maintenance.js'

/** The parts of a running node, as routes, probes and metrics use them. */
export interface Services {
  readonly node: Node
  /** Where it answers HTTP. */
  readonly url: string
  readonly dataDir: string
  readonly partitions: Partitions
  readonly peers: Peers
  readonly versions: Versions
  readonly secrets: SecretFiles
  readonly bootSettings: BootSettings
  readonly maintenance: Maintenance
  /** None on a node that is its own control plane. */
  readonly feeds: readonly Feed[]
  /** Null without certificates. */
  readonly identity: Credentials | null
  readonly systemLog: SystemLog
  /** Closes the node, makes it the only voter of its logs, and opens it again. */
  readonly forceRecovery: () => void
}
