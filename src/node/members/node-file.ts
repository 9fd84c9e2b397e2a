/** `node.json` in the data directory of a node: who it is, and the members of its cluster (docs/reference/data-directory.md). */
import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { parseCheckedJson } from '../../os/checked-json.js'
import { adoptionGate } from '../../control-plane/gates.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import {
  readCount,
  readList,
  readMembersOf,
  readRecord,
  readReplica,
  readRows,
  readWord,
  readWords,
} from '../../control-plane/known-member.js'
import { readControlPartition, readRules } from '../../control-plane/control-command.js'
import type { ClusterRules, ControlPartition } from '../../control-plane/control-state.js'
import { isPresent } from '../../os/is-present.js'
import { repairTwins } from './twin-files.js'
import type { TwinFiles } from './twin-files.js'

/** A node's place in its cluster. It never changes, but for the members. */
export interface Belonging {
  /** The cluster's random id; absent until an upgraded cluster has opened the gate `cluster-id`. */
  readonly clusterId?: string
  readonly replica: ReplicaId
  /** The voters with which every partition of the cluster begins. */
  readonly founders: readonly ReplicaId[]
  /** Everybody, this node among them. */
  readonly members: readonly KnownMember[]
  /** How far `_control` was when it was looked at for this; 0 without one. */
  readonly version: number
  /** What `_control` wants to be open: a restarted node needs to ask nobody. */
  readonly partitions: readonly ControlPartition[]
  /** What the cluster may use by now: a version that lacks one of these gates must not open the directory. */
  readonly gates: readonly string[]
  /** Present in a cluster that was founded without `_control` and has adopted it. */
  readonly adoption?: AdoptionRecord
}

/** What `_control` begins with in a cluster that adopts it. */
interface AdoptionRecord {
  /** Its voters before the first entry; the cluster's founders may have been replaced by then. */
  readonly voters: readonly ReplicaId[]
  readonly nextReplica: number
}

/** Whether a cluster was founded without `_control`, and has not adopted it. */
export const lacksControl = ({ version, gates }: Belonging): boolean =>
  version === 0 && gates.every((gate) => gate === adoptionGate)

/** Name of a partition → the creation that its directory belongs to. */
export type HeldPartitions = Readonly<Record<string, number>>

/** A log that this node has had. If it is missing later, the replica has lost its votes and entries and must not begin anew by itself. */
export interface LogRecord {
  /** The creation of the partition. */
  readonly created: number
  /** The log's epoch when it was last opened; absent for the first epoch. */
  readonly epoch?: number
  /** The log counts only if its epoch is at least this. */
  readonly epochMin?: number
  /** The leader has released the earlier log, and its successor may be created. */
  readonly isReleased?: true
}

/** What the file holds. */
export interface NodeRecord {
  readonly cluster: string
  readonly node: string
  /** See KnownMember. */
  readonly directory: string
  /** Null while the node belongs to no cluster. */
  readonly belonging: Belonging | null
  /** The partitions that `_control` had opened here. */
  readonly held: HeldPartitions
  /** As `_control` said last; absent until it says any. */
  readonly rules?: ClusterRules
  /** By partition name; absent in a file of an older version. */
  readonly logs?: Readonly<Record<string, LogRecord>>
  /** The peer addresses that this node has advertised, the newest last. */
  readonly addresses?: readonly string[]
  /** The peer addresses in the `members` table that their nodes have left. */
  readonly outdatedAddresses?: readonly string[]
  /** The node's former cluster has dialled it; the next start listens for that cluster before it serves. */
  readonly isContested?: true | undefined
}

/** Gates are written as format 2, so that versions from before there were any refuse the file as well. */
export const nodeFileFormats = { withoutGates: 1, withGates: 2, withBase: 3 }
export const nodeFileNames = { copy: 'node.copy.json', original: 'node.json', bases: 'node.json.d' }
const pathIn = (dataDir: string): string => path.join(dataDir, nodeFileNames.original)

export const nodeFilesIn = (dataDir: string): TwinFiles => ({
  file: pathIn(dataDir),
  copy: path.join(dataDir, nodeFileNames.copy),
})

/** See NodeFileWriter. */
export const baseFilesIn = (dataDir: string, id: string): TwinFiles => ({
  file: path.join(dataDir, nodeFileNames.bases, `${id}.json`),
  copy: path.join(dataDir, nodeFileNames.bases, `${id}.copy.json`),
})

/** Reads the file; null when there is none.
 *  @throws ERR_LOG_CORRUPT when it has not its form; ERR_FORMAT_NEWER; ERR_IDENTITY_MISMATCH when the directory is another node's. */
export function readNodeFile(
  dataDir: string,
  { cluster, node }: Pick<NodeRecord, 'cluster' | 'node'>,
): NodeRecord | null {
  const record = readAnyNodeFile(dataDir)
  if (record === null || (record.cluster === cluster && record.node === node)) return record
  const message = `${dataDir} belongs to node ${record.node} of cluster ${record.cluster}, not to node ${node} of cluster ${cluster}; correct the names, or use another data directory`
  throw new ClustorError('ERR_IDENTITY_MISMATCH', message, { fields: { path: pathIn(dataDir) } })
}

/** The same, whosever it is. */
export function readAnyNodeFile(dataDir: string): NodeRecord | null {
  const file = pathIn(dataDir)
  return isPresent(file) ? parse(file) : null
}

/** Makes the file and its copy equal, and likewise its base. The file counts unless it is corrupt, or is missing beside the logs of partitions.
 *  @throws what the file system says. */
export async function repairNodeFile(
  dataDir: string,
  onProblem: (error: ClustorError) => void,
): Promise<void> {
  const text = await repairTwins(nodeFilesIn(dataDir), () => isInUse(dataDir), onProblem)
  const map = text === null ? {} : parseCheckedJson(text)
  if (map['format'] !== nodeFileFormats.withBase) return
  const id = readWord(readRecord(map['base']), 'id')
  await repairTwins(baseFilesIn(dataDir, id), () => true, onProblem)
}

/** A copy that an emptied directory has kept must not give a restored cluster its former identity. */
const isInUse = (dataDir: string): boolean =>
  holdsPartitions(dataDir) && !existsSync(path.join(dataDir, 'restored.json'))

/** The record of a directory that holds nothing yet. */
export const newRecord = (cluster: string, node: string): NodeRecord => ({
  cluster,
  node,
  directory: randomUUID(),
  belonging: null,
  held: {},
})

/** Whether there are logs of partitions: a node of a version that had no `node.json` made them. */
export const holdsPartitions = (dataDir: string): boolean =>
  existsSync(dataDir) &&
  readdirSync(dataDir).some((name) => existsSync(path.join(dataDir, name, 'identity.json')))

function parse(file: string): NodeRecord {
  try {
    const map = readFields(file)
    return {
      cluster: readWord(map, 'cluster'),
      node: readWord(map, 'node'),
      directory: readWord(map, 'directory'),
      belonging: map['belonging'] === null ? null : readBelonging(map['belonging']),
      held: readHeld(map['held']),
      ...(map['rules'] === undefined ? {} : { rules: readRules(map['rules']) }),
      ...(map['logs'] !== undefined && { logs: readLogs(map['logs']) }),
      ...(map['addresses'] !== undefined && { addresses: readWords(map, 'addresses') }),
      ...(map['outdatedAddresses'] !== undefined && {
        outdatedAddresses: readWords(map, 'outdatedAddresses'),
      }),
      ...(map['isContested'] === true && { isContested: true }),
    }
  } catch (cause) {
    if (cause instanceof ClustorError && cause.code === 'ERR_FORMAT_NEWER') throw cause
    const message = `${file} is corrupt (${messageOf(cause)}). If the other nodes hold all its partitions, move the data directory aside and start the node with an empty one; keep the old directory until clustor why reports no problems`
    throw new ClustorError('ERR_LOG_CORRUPT', message, { cause, fields: { path: file } })
  }
}

type Fields = Readonly<Record<string, unknown>>

function readFields(file: string): Fields {
  const text = readFileSync(file, 'utf8')
  const map = parseCheckedJson(text)
  const { format } = map
  if (typeof format === 'number' && format > nodeFileFormats.withBase) throw newer(format)
  try {
    return format === nodeFileFormats.withBase ? withBase(path.dirname(file), map) : map
  } catch (error) {
    // A node that runs in another process may just have replaced its base.
    if (readFileSync(file, 'utf8') !== text) return readFields(file)
    throw error
  }
}

/** Adds the rows that have not changed since the base was written. */
function withBase(dataDir: string, map: Fields): Fields {
  const [reference, belonging] = [readRecord(map['base']), readRecord(map['belonging'])]
  const base = readBase(dataDir, readWord(reference, 'id'))
  const removed = new Set<unknown>(readRows(reference['removed'], String))
  const partitions = readRows(base['partitions'], readRecord)
    .filter(({ name }) => !removed.has(name))
    .concat(readRows(belonging['partitions'], readRecord))
  const merged = (table: string): Fields => {
    // The base was parsed for this call, and copying its thousands of rows would take as long again.
    const rows = readRecord(base[table] ?? {})
    for (const [name, value] of Object.entries(readRecord(map[table]))) {
      if (value === null) Reflect.deleteProperty(rows, name)
      else Object.defineProperty(rows, name, { value, enumerable: true, configurable: true })
    }
    return rows
  }
  const logs = map['logs'] === undefined ? undefined : merged('logs')
  return { ...map, belonging: { ...belonging, partitions }, held: merged('held'), logs }
}

function readBase(dataDir: string, id: string): Fields {
  const { file } = baseFilesIn(dataDir, id)
  try {
    const base = parseCheckedJson(readFileSync(file, 'utf8'))
    if (base['id'] !== id) throw new Error('wrong id')
    return base
  } catch (cause) {
    throw new Error(`its base ${file} cannot be read: ${messageOf(cause)}`, { cause })
  }
}

/** Reads it from plain data. @throws ERR_PROTOCOL */
export function readBelonging(value: unknown): Belonging {
  const map = readRecord(value)
  return {
    ...(map['clusterId'] !== undefined && { clusterId: readWord(map, 'clusterId') }),
    replica: readReplica(map['replica']),
    founders: readList(map['founders']).map(readReplica),
    members: readMembersOf(map['members']),
    version: readCount(map['version'], 'version'),
    partitions: readRows(map['partitions'], readControlPartition),
    gates: readWords(map, 'gates'),
    ...(map['adoption'] !== undefined && { adoption: readAdoption(readRecord(map['adoption'])) }),
  }
}

const readAdoption = (map: Readonly<Record<string, unknown>>): AdoptionRecord => ({
  voters: readList(map['voters']).map(readReplica),
  nextReplica: readCount(map['nextReplica'], 'nextReplica'),
})

function readLogs(value: unknown): Record<string, LogRecord> {
  const rows = Object.entries(readRecord(value)).map(([name, row]) => {
    const { created, epoch, epochMin, isReleased } = readRecord(row)
    const log: LogRecord = {
      created: readCount(created, 'created'),
      ...(epoch !== undefined && { epoch: readCount(epoch, 'epoch') }),
      ...(epochMin !== undefined && { epochMin: readCount(epochMin, 'epochMin') }),
      ...(isReleased === true && { isReleased }),
    }
    return [name, log] as const
  })
  return Object.fromEntries(rows)
}

const readHeld = (value: unknown): HeldPartitions =>
  Object.fromEntries(
    Object.entries(readRecord(value)).map(([name, created]) => [name, readCount(created, name)]),
  )

const newer = (found: number): ClustorError =>
  new ClustorError(
    'ERR_FORMAT_NEWER',
    `node.json has format ${found}, but this version supports ${nodeFileFormats.withBase}`,
  )
