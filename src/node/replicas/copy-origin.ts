/** `origin.json` in a copy that was set aside: which history of which partition it belongs to (docs/reference/data-directory.md). */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, basename } from 'node:path'

import { readCount, readRecord, readWord } from '../../control-plane/known-member.js'
import { isHeldBy } from '../../control-plane/wanted-members.js'
import { diskFiles } from '../../snapshot/files.js'
import { isInternal } from '../common/partition-settings.js'
import { readAnyNodeFile } from '../members/node-file.js'
import { isAsideName } from './replaced-file.js'

/** What a log's own files do not say about it. Null where it is not known. */
export interface CopyOrigin {
  readonly clusterId: string | null
  readonly created: number | null
}

/** The files of a partition that no replica uses. */
export interface UnusedCopy extends CopyOrigin {
  readonly partition: string
  readonly directory: string
}

/** To be called before the files of a partition are set aside. */
export async function noteOrigin(
  dataDir: string,
  partition: string,
  origin: CopyOrigin,
): Promise<void> {
  if (!existsSync(join(dataDir, partition, 'identity.json'))) return
  const text = `${JSON.stringify({ format: 1, ...origin })}\n`
  await diskFiles.replace(join(dataDir, partition, 'origin.json'), text)
}

type NodeFileReader = typeof readAnyNodeFile

/** Reads each `node.json` once. It has a row for every partition, so a read for each copy would take quadratic time. */
export function cachingReader(): NodeFileReader {
  const records = new Map<string, ReturnType<NodeFileReader>>()
  return (dataDir) => {
    if (!records.has(dataDir)) records.set(dataDir, readAnyNodeFile(dataDir))
    return records.get(dataDir) ?? null
  }
}

/** A whole node that was set aside has its `node.json` beside the copies; one copy from an older version has nothing.
 *  @throws when the file that tells is there and cannot be read. */
export function readCopyOrigin(directory: string, read = readAnyNodeFile): CopyOrigin {
  const node = read(dirname(directory))
  if (node !== null) {
    return {
      clusterId: node.belonging?.clusterId ?? null,
      created: node.held[basename(directory)] ?? 0,
    }
  }
  try {
    const map = readRecord(JSON.parse(readFileSync(join(directory, 'origin.json'), 'utf8')))
    return {
      clusterId: map['clusterId'] === null ? null : readWord(map, 'clusterId'),
      created: readCount(map['created'], 'created'),
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      return { clusterId: null, created: null }
    throw error
  }
}

/** Why a copy in `damaged-<ms>/` is not the only replica of a partition that its node is to hold; null if it is.
 *  @throws as readAnyNodeFile. */
export function obstacleToPutBack(directory: string, read = readAnyNodeFile): string | null {
  const [name, aside] = [basename(directory), dirname(directory)]
  const isCopy = isAsideName(basename(aside)) && existsSync(join(directory, 'identity.json'))
  const before = isCopy ? read(aside) : null
  if (!before?.belonging)
    return 'it is not a partition that clustor recover set-aside has moved to DATA_DIR/damaged-<ms>/'
  const { node = '', belonging = null } = read(dirname(aside)) ?? {}
  const moveBack = `move the contents of ${aside} back into an empty data directory instead`
  if (belonging === null) return `the node has not joined its cluster again; ${moveBack}`
  if (belonging.clusterId !== before.belonging.clusterId)
    return `the node belongs to another cluster now; ${moveBack}`
  if (isInternal(name)) return `${name} has other replicas`
  const known = belonging.partitions.find((each) => each.name === name)
  if (known === undefined || known.created !== before.held[name]) return `${name} was deleted`
  if (known.replicas === null || known.holders.replicas.join() !== String(before.belonging.replica))
    return `${name} has other replicas`
  return isHeldBy(known, { node, replica: belonging.replica })
    ? null
    : `${name} is not placed on ${node}; move it there with clustor partitions move`
}
