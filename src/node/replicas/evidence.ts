/** Gathers what a node knows about one of its replicas. */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { RecoveredLog } from '../../wal/replica-log.js'
import { isInternal, partitionSettings } from '../common/partition-settings.js'
import { holdsAnchor } from '../members/anchors.js'
import type { AnchorTable } from '../members/anchors.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { nodeFileNames } from '../members/node-file.js'
import { PeerRegister } from '../members/peer-register.js'
import type { ReplicaEvidence } from './decide.js'
import { abandoned } from './findings.js'
import type { Finding } from './findings.js'
import type { KnownLogs } from './known-logs.js'
import type { PartitionDisk } from './partition-disk.js'
import { openStorage, storageSettings } from './partition-storage.js'
import type { PartitionStorage } from './partition-storage.js'
import { lastTermOf } from './survivor.js'

/** Where the evidence comes from. */
export interface EvidenceSources {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly logs: KnownLogs
  readonly anchorTable: AnchorTable
  readonly disk: PartitionDisk
  readonly keys: () => KeyRing | undefined
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly staleScope: () => ReplicaEvidence['staleScope']
}

/** Which replica is meant. */
export interface ReplicaSpec {
  readonly name: string
  /** Tells partitions apart that had one name at different times; 0 for one that `_control` has not created. */
  readonly created: number
  /** See `isTenant` of the control state. */
  readonly isTenant: boolean
  /** The voters before its first entry; by default the founders of the cluster. */
  readonly founders?: readonly ReplicaId[] | undefined
  /** Whether its members have changed since it was created, so that an empty log here is no founder's. */
  readonly hasChanged?: () => boolean
}

export interface OpenLog extends PartitionStorage {
  readonly register: PeerRegister
  /** Those of the node when the opening began. */
  readonly keys: KeyRing | undefined
}

export interface ExamineOptions {
  readonly mayCreate: boolean
  /** Of a log that is created; by default the current time. */
  readonly incarnation: number | undefined
  readonly isReplacement: boolean
  readonly onRefused: (error: ClustorError) => void
}

export const foundersOf = (members: ClusterMembers, spec: ReplicaSpec): readonly ReplicaId[] =>
  spec.founders ?? members.belonging?.founders ?? []

/** The evidence that does not depend on the log. @param status of the replica, if it runs. */
export function circumstancesOf(
  sources: EvidenceSources,
  spec: ReplicaSpec,
  status: PartitionStatus | undefined,
  voters = status?.configuration.incoming ?? [],
): Omit<ReplicaEvidence, 'log' | 'state' | 'isReplacement' | 'isRebuildable' | 'otherCopies'> {
  const { config, members, isConnected, staleScope } = sources
  const others = voters.filter((id) => id !== members.self && isConnected(id))
  return {
    isRunning: status !== undefined,
    hadLog: hadLog(sources, spec),
    isProgramOwned: spec.created === 0 && !isInternal(spec.name),
    hasPeers: members.peers.length > 0,
    isDispensable: !voters.includes(members.self) || others.length > voters.length / 2,
    hasNodeFile: existsSync(path.join(config.dataDir, nodeFileNames.original)),
    staleScope: staleScope(),
  }
}

/** `node.json` knows, unless it is an old copy or from an older version: then `_control` or the peers' anchors may. */
function hadLog({ logs, members, anchorTable }: EvidenceSources, spec: ReplicaSpec): boolean {
  const { name, created, hasChanged } = spec
  const record = logs.get(name, created)
  if (record !== undefined) return record.isReleased !== true
  const isAnchored = created > 0 && anchorTable.get(members.self, name)?.created === created
  return isAnchored || (hasChanged?.() === true && foundersOf(members, spec).includes(members.self))
}

/** Opens a log, and compares it with what `node.json` and the peers know of it.
 *  @returns a finding, with the log closed again, if it is out of date. @throws as openStorage. */
export async function examineLog(
  sources: EvidenceSources,
  spec: ReplicaSpec,
  options: ExamineOptions,
): Promise<OpenLog | Finding> {
  const { config, members, logs } = sources
  const { name: partition, created } = spec
  const keys = sources.keys()
  const storage = await openFiles(sources, spec, options)
  const { log } = storage
  try {
    const isEmpty = log.recovered.entries.lastIndex === 0
    const { epochMin = 0, isReleased = false } = logs.get(partition, created) ?? {}
    const register = await PeerRegister.open({
      partition,
      replica: members.self,
      directory: path.join(config.dataDir, partition),
      log,
      // A replica that lost its log has to be let in by the others, whatever it was before.
      isFounder: !options.isReplacement && foundersOf(members, spec).includes(members.self),
      epochOfRelease: isReleased && isEmpty ? epochMin : undefined,
      onRefused: options.onRefused,
    })
    const finding =
      register.epoch < epochMin
        ? abandoned(partition, epochMin)
        : compareWithAnchor(sources, partition, log.recovered, register.epoch)
    if (finding !== null) {
      await log.close()
      return finding
    }
    // A full disk must not keep an existing log closed: only a running replica can compact it.
    await logs.noteOpened(partition, created, register.epoch).catch((error: unknown) => {
      if (isEmpty) throw error
    })
    return { ...storage, register, keys }
  } catch (error) {
    await log.close()
    throw error
  }
}

const misreadings: readonly ErrorCode[] = ['ERR_IDENTITY_MISMATCH', 'ERR_FORMAT_NEWER']

async function openFiles(
  { config, members, logs, disk, keys }: EvidenceSources,
  spec: ReplicaSpec,
  { mayCreate, incarnation }: ExamineOptions,
): Promise<PartitionStorage> {
  const { name, created } = spec
  try {
    return await openStorage({
      ...storageSettings({ ...config, options: partitionSettings(config.options, spec) }),
      spendReserve: () => disk.spendReserve(),
      currentKeys: keys,
      directory: path.join(config.dataDir, name),
      mustExist: !mayCreate,
      identity: { cluster: config.cluster, partition: name, replica: members.self },
      incarnation: mayCreate ? incarnation : undefined,
    })
  } catch (cause) {
    // `node.json` has a checksum. It says that this node has opened the log before, and that this version knows all open gates.
    // So a file that names another owner or a newer format is damaged.
    const isOwn = members.hasControl && logs.get(name, created) !== undefined
    if (!isOwn || !(cause instanceof ClustorError) || !misreadings.includes(cause.code)) throw cause
    const message = `a file contradicts node.json: ${cause.message}`
    throw new ClustorError('ERR_LOG_CORRUPT', message, { cause, fields: cause.fields })
  }
}

function compareWithAnchor(
  { config, members, anchorTable }: EvidenceSources,
  partition: string,
  { incarnation, entries, hardState }: RecoveredLog,
  epoch: number,
): Finding | null {
  const replica = members.self
  const anchor = anchorTable.get(replica, partition)
  // Another log, or another epoch, is a matter of the peer register.
  const isSame = anchor?.incarnation === incarnation && anchor.epoch === epoch
  if (!isSame || holdsAnchor(entries, anchor)) return null
  const [{ index, term }, { lastIndex }] = [anchor, entries]
  // If the directory's own file knows better too, only this partition was put back.
  const own = anchorTable.found(replica, partition)
  const isWholeDirectory = own === undefined || holdsAnchor(entries, own)
  const message = `partition ${partition} of ${config.nodeId} once held entry ${index} of term ${term}, and its log ends with ${lastIndex}: the data directory was restored from an older copy, and the replica's later votes and acknowledgements are lost`
  const fields = { replica, partition, index, lastIndex, isWholeDirectory }
  return {
    log: 'rolled-back',
    error: new ClustorError('ERR_LOG_ROLLED_BACK', message, { fields }),
    affectsDirectory: isWholeDirectory,
    end: { commitIndex: hardState.commitIndex, lastIndex, lastTerm: lastTermOf(entries) },
  }
}
