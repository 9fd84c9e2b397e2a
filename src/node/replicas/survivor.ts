import { existsSync } from 'node:fs'
import { join } from 'node:path'

import type { LogIndex, ReplicaId, Term } from '../../base/ids.js'
import { asReplica, asTerm } from '../../base/ids.js'
import type { Gate } from '../../control-plane/gates.js'
import type { RecoveredEntries } from '../../raft/core-options.js'
import { readCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import { manifestFile, parseManifest } from '../../snapshot/stored-snapshot.js'
import { inspectReplicaLog, proveEntry } from '../../wal/inspect.js'
import type { InspectOptions } from '../../wal/inspect.js'
import { entryOfProof } from '../../wal/proof.js'
import { firstEpoch, newestForced, provenEpoch } from '../members/log-epoch.js'
import { readAnyNodeFile } from '../members/node-file.js'
import type { Belonging } from '../members/node-file.js'
import { peersFileOf, readPeersFile } from '../members/peers-file.js'
import { hasRollbackFile } from './rollback-file.js'

/** What a replica that is not running has, as far as its own files tell. */
export interface Survivor {
  /** The partition's directory, as passed to `inspectSurvivor`. */
  readonly directory: string
  /** The cluster name recorded in the log's `identity.json`. */
  readonly cluster: string
  /** The partition name recorded in the log's `identity.json`. */
  readonly partition: string
  /** The replica id recorded in the log's `identity.json`. */
  readonly replica: ReplicaId
  /** Whether a process has the log open: what is said here may be old by now. */
  readonly locked: boolean
  /** The newest epoch in the replica's files: 1 at first, raised by each forced recovery. */
  readonly epoch: number
  /** The newest term that the replica has heard of. */
  readonly term: Term
  /** Known to be committed: the lower bound, for the commit index is written with the next entries. */
  readonly commitIndex: LogIndex
  /** The newest entry in the log, whether or not it was committed. */
  readonly lastIndex: LogIndex
  /** Of the last entry; without entries that of the snapshot, else 0. */
  readonly lastTerm: Term
  /** Whether the log ends with a configuration that was forced: recovered, and not started since. False while a rollback waits for its peers. */
  readonly isRecovered: boolean
}

/** Looks at the log of a replica. Changes nothing, takes no lock.
 *  @param directory of a partition.
 *  @throws as opening the log would; ERR_IO and its kin when files cannot be read. */
export async function inspectSurvivor(
  directory: string,
  options: InspectOptions = {},
): Promise<Survivor> {
  const { identity, locked, recovered } = await inspectReplicaLog(directory, options)
  const { entries, hardState } = recovered
  const { cluster, partition, replica } = identity
  const forced = await newestForced(entries, (index) => payloadAt(directory, index, options))
  const epoch = provenEpoch(readPeersFile(peersFileOf(directory)), entries, forced)
  return {
    directory,
    cluster,
    partition,
    replica: asReplica(replica),
    locked,
    epoch: Math.max(epoch, forced?.epoch ?? 0, firstEpoch),
    term: hardState.term,
    commitIndex: hardState.commitIndex,
    lastIndex: entries.lastIndex,
    lastTerm: entries.runs.length > 0 ? lastTermOf(entries) : await snapshotTermOf(directory),
    isRecovered:
      forced !== null && forced.index === entries.lastIndex && !hasRollbackFile(directory),
  }
}

/** The partitions of its cluster that a stopped node has no log of: forcing that node recovers none of them.
 *  @returns each with the nodes that are to hold it; nothing for a directory without a readable `node.json`. */
export function missingPartitions(
  dataDir: string,
): { readonly partition: string; readonly nodes: readonly string[] }[] {
  const { partitions = [], members = [] } = belongingIn(dataDir) ?? {}
  const everyNode = [...new Set(members.map(({ node }) => node))]
  return partitions
    .filter(({ name }) => !existsSync(join(dataDir, name, 'identity.json')))
    .map((each) => ({
      partition: each.name,
      nodes: each.replicas === null ? everyNode : each.members,
    }))
}

/** The partitions of which a stopped node holds the only replica, as far as its `node.json` tells. */
export function onlyCopies(dataDir: string): string[] {
  const { partitions = [], members = [], replica } = belongingIn(dataDir) ?? {}
  return partitions
    .filter(({ name }) => existsSync(join(dataDir, name, 'identity.json')))
    .filter(({ replicas, holders }) =>
      replicas === null ? members.length === 1 : holders.replicas.join() === String(replica),
    )
    .map(({ name }) => name)
}

/** Whether the cluster of a data directory has opened a gate, as far as its `node.json` tells. */
export const usesGate = (dataDir: string, gate: Gate): boolean =>
  belongingIn(dataDir)?.gates.includes(gate) === true

/** A corrupt `node.json` must not stand in the way of recovering the logs beside it. */
function belongingIn(dataDir: string): Belonging | null {
  try {
    return readAnyNodeFile(dataDir)?.belonging ?? null
  } catch {
    return null
  }
}

/** The most advanced first: by epoch, by the term of the last entry, by its index (Raft §5.4.1). A log that comes first holds every
 *  entry that a majority with the others has acknowledged. */
export function mostAdvancedFirst(survivors: readonly Survivor[]): Survivor[] {
  return [...survivors].sort(
    (a, b) => b.epoch - a.epoch || b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex,
  )
}

export const lastTermOf = ({ runs, prevTerm }: RecoveredEntries): Term =>
  runs.at(-1)?.term ?? prevTerm

/** A log that begins behind a snapshot does not know the term before it; the snapshot does. */
async function snapshotTermOf(directory: string): Promise<Term> {
  const { snapshot, snapshotVolume = directory } = await readCurrent(diskFiles, directory)
  const term = Number(snapshot?.split('-')[1] ?? 0)
  if (snapshot === null || term > 0) return asTerm(term)
  // The name of a snapshot without the machine's state has no term.
  const file = join(snapshotVolume, 'snapshots', snapshot, manifestFile)
  const bytes = await diskFiles.read(file)
  return asTerm(bytes === null ? 0 : parseManifest(bytes, file).base_term)
}

/** The payload of an entry, without opening the log. */
export async function payloadAt(
  directory: string,
  index: LogIndex,
  options: InspectOptions,
): Promise<Uint8Array> {
  const entry = entryOfProof(await proveEntry(directory, index, options))
  return entry?.payload ?? new Uint8Array(0)
}
