import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { RollbackPreview } from '../../control-plane/administration.js'
import { isHeldBy } from '../../control-plane/wanted-members.js'
import { verifyDirectory } from '../../wal/inspect.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import { hasRollbackFile, readRollbackFile } from '../replicas/rollback-file.js'
import { checkCoverage } from './backup-coverage.js'
import { findRollback, previewOf, withWholeGroups } from './find-backup.js'
import type { FoundBackup } from './find-backup.js'
import { forceRecovery } from './force-recovery.js'
import { beginHistory } from './new-history.js'
import type { OldHistory } from './new-history.js'
import { readAnyNodeFile } from '../members/node-file.js'
import type { Belonging } from '../members/node-file.js'
import { restoreTo } from './restore-backup.js'
import type { RestoredPartition, RestoreSource } from './restore-backup.js'
import { inspectSurvivor } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'

/** What to restore, and into which node. */
export interface ReplaceOptions extends RestoreSource {
  /** The data directory of a member of the cluster, which does not run. */
  readonly to: string
  /** Called before anything is changed. Throw to cancel. */
  readonly confirm?: ((preview: RollbackPreview) => void | Promise<void>) | undefined
}

export interface ReplacedPartition extends RestoredPartition {
  /** Where the files are that the partition had before. */
  readonly aside: string
  /** Whether the node checks its peers for later writes when it starts, so that the nodes may start in any order. */
  readonly waitsForPeers: boolean
}

/** A member of a cluster, as its data directory tells. */
export interface StoppedMember {
  /** The name of the cluster that the data directory belongs to. */
  readonly cluster: string
  /** The node's name, from its option `nodeId`. */
  readonly node: string
  /** The node's numeric id, used on disk and on the wire. */
  readonly replica: ReplicaId
  /** The other partitions that continue from this node's copy: none once the gate `histories` is open. */
  readonly others: readonly Survivor[]
}

const replaceKeys = keysOf<ReplaceOptions>({
  from: 0,
  cluster: 0,
  keys: 0,
  retainLogMs: 0,
  index: 0,
  atMs: 0,
  onProgress: 0,
  signal: 0,
  to: 0,
  confirm: 0,
  partition: 0,
  created: 0,
})

/** Goes back to a backup with a partition of a cluster that goes on under its name. The node whose data directory it is becomes the only
 *  voter of that partition, in a new epoch, and the other members replace their copies when they meet it (docs/guide/backup.md).
 *
 *  What was there is removed nowhere. Interrupted, it may be called again.
 *  @throws ERR_LOCKED while the node runs; ERR_INVALID_ARGUMENT when the directory is no member's; as `restoreBackup`. */
export async function replaceFromBackup(options: ReplaceOptions): Promise<ReplacedPartition> {
  refuseUnknown('replaceFromBackup', options, replaceKeys)
  const { to, partition, keys } = options
  const { cluster, replica } = await inspectMember(options)
  const directory = path.join(to, partition)
  const covered = await checkCoverage(await findRollback(options), options, {
    leader: undefined,
    directory,
  })
  const found = await withWholeGroups(covered, options)
  const old = await oldHistoryOf(options, found)
  await options.confirm?.(previewOf(found, old.lastIndex))
  const { staged, aside } = await beginHistory({
    dataDir: to,
    partition,
    keys,
    // The node's data is on this file system already, and the node checks it at every start.
    stage: (place, ledgerCodec) =>
      restoreTo(
        options,
        place,
        { cluster, partition, replica },
        { found, ledgerCodec, unsafeFileSystem: true },
      ),
    end: async () => {
      // The node may have been started meanwhile.
      for (const other of (await inspectMember(options)).others) {
        if (!other.isRecovered) await forceRecovery(other.directory, { keys })
      }
      return old
    },
  })
  return { ...staged, directory, aside, waitsForPeers: hasRollbackFile(directory) }
}

async function oldHistoryOf(
  { to, partition, keys }: ReplaceOptions,
  found: FoundBackup,
): Promise<OldHistory> {
  const directory = path.join(to, partition)
  // Where the old log cannot be read any more the clock alone makes the epoch a new one.
  const {
    epoch = 0,
    lastIndex = 0,
    lastTerm = 0,
  } = (await inspectSurvivor(directory, { keys }).catch(() => null)) ?? {}
  // The log of an earlier rollback that has not fenced its peers says nothing about their history.
  const earlier = await readRollbackFile(directory).catch(() => null)
  return {
    epoch: Math.max(epoch, found.end.epoch, readAnyNodeFile(to)?.logs?.[partition]?.epochMin ?? 0),
    lastIndex: Math.max(lastIndex, found.lastIndexOfBackup),
    unfenced: [...(earlier?.abandons ?? [{ epoch, lastIndex, lastTerm }]), found.end],
  }
}

/** Who would decide, and what else it holds. Changes nothing. @throws as `replaceFromBackup`. */
export async function inspectMember({
  to,
  partition,
  keys,
}: Pick<ReplaceOptions, 'to' | 'partition' | 'keys'>): Promise<StoppedMember> {
  const record = readAnyNodeFile(to)
  const belonging = record?.belonging ?? null
  if (record === null || belonging === null) throw noMember(to, partition)
  const directory = path.join(to, partition)
  if (existsSync(directory)) {
    if ((await verifyDirectory(directory, { keys })).locked) throw running(to)
  } else {
    assertHolds(to, record.node, belonging, partition)
  }
  const names = (await readdir(to)).filter((name) =>
    existsSync(path.join(to, name, 'identity.json')),
  )
  const others: Survivor[] = []
  // Nodes that do not know the gate set all their partitions aside when one is stale, so all must go on from here.
  const isAlone = belonging.gates.includes('histories')
  for (const name of names.filter((each) => each !== partition)) {
    if (isAlone) {
      // The node may run without this partition, but never without `_control`.
      if (name === '_control' && (await verifyDirectory(path.join(to, name), { keys })).locked)
        throw running(to)
      continue
    }
    const survivor = await inspectSurvivor(path.join(to, name), { keys })
    if (survivor.locked) throw running(to)
    others.push(survivor)
  }
  const { cluster, node } = record
  return { cluster, node, replica: belonging.replica, others }
}

/** A call that was interrupted may have put the old files aside already. Without `_control` nobody knows which partitions there are. */
function assertHolds(
  to: string,
  node: string,
  { version, partitions, replica }: Belonging,
  partition: string,
): void {
  if (version === 0) return
  const known = partitions.find(({ name }) => name === partition)
  if (known === undefined) throw noMember(to, partition)
  if (isHeldBy(known, { node, replica })) return
  const message = `${node} does not hold partition ${partition}: restore it on ${known.members.join(' or ')}. If those are lost, first run clustor partitions move ${partition} ${known.members[0] ?? 'FROM'} ${node}, which cannot finish until the restore${known.members.length > 1 ? '. After the restore, run clustor recover force on the directory of that partition' : ''}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: to, partition } })
}

function noMember(to: string, partition: string): ClustorError {
  const message = `${to} is not the data directory of a member with partition ${partition}. Name that of a stopped member, or restore a new cluster with --as clone`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: to } })
}

function running(to: string): ClustorError {
  const message = `${to} is in use: stop all nodes first. Nothing was changed.`
  return new ClustorError('ERR_LOCKED', message, { fields: { path: to } })
}
