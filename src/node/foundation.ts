/** What a node reads from its options and its disk before it listens. */
import { existsSync } from 'node:fs'
import path from 'node:path'

import type { ClustorError } from '../base/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import { adoptionGate, ownGates } from '../control-plane/gates.js'
import { absolutePlace, lastingPath } from '../os/absolute-paths.js'
import type { PathPins } from '../os/pinned-paths.js'
import { Credentials } from '../security/credentials.js'
import { openArchive } from '../snapshot/backup/archive.js'
import type { Archive } from '../snapshot/backup/archive.js'
import { LeveledLogger } from '../telemetry/log-level.js'
import { problemTeller } from '../telemetry/logger.js'
import { assertAddressFree, parsePlace } from '../transport/sockets.js'
import type { Machines } from './control/directory-reconciler.js'
import { TaskGroup } from './common/task-group.js'
import { prepareDataDirectory } from './common/data-directory.js'
import { giveUpHeadroom } from './common/log-headroom.js'
import { NodeVolumes } from './common/node-volumes.js'
import { NodeKeys } from './keys/node-keys.js'
import { AnchorTable } from './members/anchors.js'
import { ClusterMembers } from './members/cluster-members.js'
import { nodeFileNames, repairNodeFile } from './members/node-file.js'
import type { NodeOptions } from './node-options.js'
import { assertControlOptions, readConfig } from './read-config.js'
import { claimDirectory } from './serve/directory-claim.js'
import type { DirectoryClaim } from './serve/directory-claim.js'
import { assertProtected } from './serve/protection.js'
import { RecentEvents } from '../telemetry/recent-events.js'

export interface Foundation {
  readonly config: NodeConfig
  readonly volumes: NodeVolumes
  readonly claim: DirectoryClaim
  readonly keys: NodeKeys
  readonly members: ClusterMembers
  readonly anchorTable: AnchorTable
  readonly credentials: Credentials | undefined
  /** Where partitions are backed up; null: nowhere. */
  readonly archive: Archive | null
  /** Absent: a cluster without a control plane. */
  readonly machines: Machines | undefined
  readonly votersMax: number | undefined
  /** Resolves with the first reason that `leaveCluster` was given. */
  readonly leftBehind: Promise<ClustorError>
  /** The data of this node no longer count, and the others go on without it. */
  readonly leaveCluster: (reason: ClustorError) => void
  /** What the node gives up when a log is out of date. */
  readonly staleScope: () => 'replica' | 'node'
  readonly recentEvents: RecentEvents
  /** Nodes compare this instead of the absolute path, because their working directories may differ. */
  readonly givenBackupTo: string | null
  readonly tasks: TaskGroup
  /** Aborted when the node closes or halts. */
  readonly signal: AbortSignal
  readonly logger: LeveledLogger | undefined
  readonly onProblem: (error: ClustorError) => void
}

/** @throws as Node.open. */
export async function openFoundation(
  options: Omit<NodeOptions, 'admin' | 'registry'>,
  pins: PathPins,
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
  const recentEvents = new RecentEvents()
  const report = problemTeller(tell, logger)
  const onProblem = (error: ClustorError): void => {
    recentEvents.addProblem(error)
    report(error)
  }
  const { backupTo: givenBackupTo, ...settings } = readConfig(rest)
  const backupTo = absolutePlace(givenBackupTo, (place) => lastingPath(place, pins))
  const config = { ...settings, backupTo }
  const keys = new NodeKeys({ config, given })
  assertControlOptions(options, config)
  assertProtected(config)
  const volumes = new NodeVolumes(config)
  for (const volume of volumes.all) await prepareDataDirectory(volume.directory, volume)
  const claim = await claimDirectory(config.dataDir)
  let credentials: Credentials | undefined
  try {
    if (claim.listener !== null) await giveUpHeadroom(volumes.data)
    await assertNewNodeCanListen(config)
    const archive = config.backupTo === null ? null : await openArchive(config.backupTo)
    const knownGates =
      machines === undefined ? [] : [...ownGates, ...(adopt ? [adoptionGate] : []), ...gates]
    // Whatever can refuse the configuration comes before `node.json` records it.
    const { tls, cluster } = config
    credentials =
      rest.credentials?.retain() ??
      (tls ? await Credentials.open(tls, cluster, onProblem) : undefined)
    await repairNodeFile(config.dataDir, onProblem)
    const members = await ClusterMembers.open(config, volumes.data, knownGates)
    const anchorTable = new AnchorTable(config.dataDir, onProblem)
    credentials?.obey(members.rules)
    const tasks = new TaskGroup()
    let leaveCluster: Foundation['leaveCluster'] = () => undefined
    const leftBehind = new Promise<ClustorError>((resolve) => (leaveCluster = resolve))
    return {
      ...{ config, claim, keys, members, anchorTable, credentials, archive, machines, votersMax },
      ...{ logger, onProblem, leftBehind, leaveCluster, tasks, signal: tasks.signal },
      volumes,
      recentEvents,
      givenBackupTo,
      staleScope: () => (members.hasControl && !rejoinWhenStale ? 'replica' : 'node'),
    }
  } catch (error) {
    credentials?.close()
    claim.listener?.close()
    throw error
  }
}

/** A new node records its identity and its members before it listens, so its addresses are tried first. */
async function assertNewNodeCanListen({
  dataDir,
  listen,
  clientListen,
}: NodeConfig): Promise<void> {
  if (existsSync(path.join(dataDir, nodeFileNames.original))) return
  for (const address of [listen, clientListen]) {
    if (address !== '') await assertAddressFree(parsePlace(address))
  }
}
