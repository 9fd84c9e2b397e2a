/** What a node reads from its options and its disk before it listens. */
import type { ClustorError } from '../base/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import { adoptionGate, ownGates } from '../control-plane/gates.js'
import { Credentials } from '../security/credentials.js'
import { openArchive } from '../snapshot/backup/archive.js'
import type { Archive } from '../snapshot/backup/archive.js'
import { LeveledLogger } from '../telemetry/log-level.js'
import { problemTeller } from '../telemetry/logger.js'
import type { KeyRing } from '../wal/key-ring.js'
import type { Machines } from './control/keeper.js'
import { prepareDataDirectory } from './data-directory.js'
import { NodeKeys } from './keys/node-keys.js'
import { AnchorTable } from './members/anchors.js'
import { ClusterMembers } from './members/cluster-members.js'
import { repairNodeFile } from './members/node-file.js'
import type { NodeOptions } from './node-options.js'
import { directoriesOf } from './partitions/volumes.js'
import { assertControlOptions, readConfig } from './read-config.js'
import { LeftBehind } from './recovery/set-aside.js'
import { assertProtected } from './serve/protection.js'

export interface Foundation {
  readonly config: NodeConfig
  readonly keys: NodeKeys
  readonly members: ClusterMembers
  readonly anchorTable: AnchorTable
  readonly credentials: Credentials | undefined
  /** Where partitions are backed up; null: nowhere. */
  readonly archive: Archive | null
  /** Absent: a cluster without a control plane. */
  readonly machines: Machines | undefined
  readonly votersMax: number | undefined
  /** Hears that the data of this node count no more, and that the others go on without it. */
  readonly leftBehind: LeftBehind
  readonly replacesStaleLogs: () => boolean
  readonly logger: LeveledLogger | undefined
  readonly onProblem: (error: ClustorError) => void
}

/** @param install gives new keys to the open partitions. @throws as Node.open. */
export async function openFoundation(
  options: Omit<NodeOptions, 'admin' | 'registry'>,
  install: (ring: KeyRing) => Promise<void>,
): Promise<Foundation> {
  const {
    logger: ownLogger,
    machines,
    gates = [],
    keys: given,
    onProblem: tell,
    ...others
  } = options
  const { adopt = false, rejoinWhenStale = false, votersMax, ...rest } = others
  const logger = ownLogger && new LeveledLogger(ownLogger)
  const onProblem = problemTeller(tell, logger)
  const config = readConfig(rest)
  const keys = new NodeKeys({ config, given, install })
  assertControlOptions(options, config)
  assertProtected(config)
  for (const directory of directoriesOf(config)) await prepareDataDirectory(directory)
  const archive = config.backupTo === null ? null : await openArchive(config.backupTo)
  const knownGates =
    machines === undefined ? [] : [...ownGates, ...(adopt ? [adoptionGate] : []), ...gates]
  await repairNodeFile(config.dataDir, onProblem)
  const members = await ClusterMembers.open(config, knownGates)
  const anchorTable = new AnchorTable(config.dataDir, onProblem)
  const { tls, cluster } = config
  const credentials =
    rest.credentials?.retain() ??
    (tls ? await Credentials.open(tls, cluster, onProblem) : undefined)
  credentials?.obey(members.rules)
  return {
    ...{
      config,
      keys,
      members,
      anchorTable,
      credentials,
      archive,
      machines,
      votersMax,
      logger,
      onProblem,
    },
    leftBehind: new LeftBehind(),
    replacesStaleLogs: () => members.hasControl && !rejoinWhenStale,
  }
}
