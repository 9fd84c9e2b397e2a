import { existsSync } from 'node:fs'
import path from 'node:path'
import { Node } from 'clustor'
import type { MachineFactory, NodeOptions, StateMachine } from 'clustor'
import { partitionName, putStateAside } from '../../store/aside.js'
import { EventLog } from '../../store/event-log.js'
import { configKeys } from '../config/config-keys.js'
import { trustsLoopback } from '../config/config.js'
import type { Config } from '../config/config.js'
import { credentialsOf } from '../config/credentials.js'
import type { Logger } from '../telemetry/log.js'
import type { Metrics } from '../telemetry/metrics.js'
import { segmentFetcher } from './fetch-segment.js'
import { cratonGates } from './gates.js'
import type { Members } from './members.js'
import type { Peers } from './peers.js'

/** Small, so that an erasure need not write much to fill one. */
export const walSegmentBytes = 8 * 1024 * 1024

/** The data directory of the engine's node. */
export const engineDirectory = ({ storage }: Config): string => path.join(storage.data_dir, 'wal')

export interface EngineParts {
  readonly config: Config
  readonly members: Members
  readonly peers: Peers
  readonly metrics: Metrics
  readonly logger: Logger
}

interface LogEvents {
  /** The engine has opened the event log, which it does again after a fault of its own log. */
  readonly onOpened: () => void
  /** See EventLogOptions. */
  readonly onOrphaned: () => void
}

/** Opens the engine's node, which then looks for its cluster. */
export function openEngine(parts: EngineParts, { onOpened, onOrphaned }: LogEvents): Promise<Node> {
  const { config, members, peers, metrics, logger } = parts
  const { storage, server, consensus, projections } = config
  // Without the Raft log nothing could build the state again.
  const hasRaftLog = existsSync(path.join(engineDirectory(config), partitionName))
  const craton: MachineFactory = async ({ partition }) => {
    if (partition !== partitionName) return unusedPartition
    const log = await EventLog.open({
      directory: storage.data_dir,
      checkpointInterval: projections.checkpoint_interval,
      fetchSegment: segmentFetcher(members, peers),
      hasPeers: members.others.length > 0,
      onOrphaned,
      discardState: hasRaftLog ? (damage) => discardState(parts, damage) : undefined,
    })
    onOpened()
    return log
  }
  return Node.open({
    cluster: server.cluster_name,
    nodeId: members.self.name,
    dataDir: engineDirectory(config),
    members: members.forEngine(),
    clientListen: 'none',
    machines: { craton },
    partitions: [partitionName],
    gates: cratonGates,
    adopt: true,
    // The records and the state are outside the engine's directory, and must be set aside with its log.
    rejoinWhenStale: true,
    // Every node votes: seven tolerate the loss of three.
    votersMax: Number.MAX_SAFE_INTEGER,
    electionTimeoutMsMin: consensus.election_timeout_min,
    electionTimeoutMsMax: consensus.election_timeout_max,
    heartbeatMs: consensus.heartbeat_interval,
    appendEntriesMax: consensus.max_entries_per_rpc,
    // What an erasure removes must not stay in a spare file or an older snapshot.
    segmentBytes: walSegmentBytes,
    sparesMax: 0,
    snapshotsKept: 1,
    logKeepBytes: 0,
    answerBeforeSync: storage.sync_mode === 'async',
    ...nodeTls(config),
    logger,
    registry: metrics.registry,
    // For the console, and on this machine only.
    admin: { ...consoleAddress(config), localRole: trustsLoopback(config) ? 'admin' : 'observer' },
  })
}

/** Sets the damaged state of a closed log aside. The engine then restores its snapshot and replays its log, as after a crash. */
export function discardState({ config, logger }: EngineParts, { message: reason }: Error): void {
  const aside = putStateAside(config.storage.data_dir)
  logger.warn({ aside, reason }, 'The state was damaged; it was put aside, and is built again')
}

/** Runs in a partition made by `clustor partitions create`, which must not open the one event log a second time. */
const unusedPartition: StateMachine = {
  admit: () => {
    throw new Error(`craton uses only the partition ${partitionName}: delete this one`)
  },
  apply: (batch) => batch.map(() => undefined),
}

/** Without an address the engine takes its usual port, or a free one if another node of this machine has that. */
function consoleAddress({ server: { console_port: port } }: Config): { readonly listen?: string } {
  return port === configKeys.server.console_port.default ? {} : { listen: `127.0.0.1:${port}` }
}

/** The certificates of this node, for the other nodes too. */
function nodeTls(config: Config): Pick<NodeOptions, 'credentials'> {
  const credentials = credentialsOf(config)
  return credentials?.files.caFile === undefined ? {} : { credentials }
}
