/** `restored.json`: what a cluster restored from a backup is founded with (docs/reference/data-directory.md). */
import { readFileSync } from 'node:fs'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { readRules } from '../../control-plane/control-command.js'
import type { ClusterRules } from '../../control-plane/control-state.js'
import { assertGatesKnown, gateTable } from '../../control-plane/gates.js'
import {
  readCount,
  readRecord,
  readRows,
  readWord,
  readWords,
} from '../../control-plane/known-member.js'
import { isPresent } from '../../os/is-present.js'
import { diskFiles } from '../../snapshot/files.js'
import { replaceFile } from '../../os/replace-file.js'

/** A partition whose files were restored. */
export interface RestoredPartitionEntry {
  readonly name: string
  /** Null if the backup does not say: the node's first state machine is used. */
  readonly machine: string | null
  /** The number of replicas it gets as nodes join; null for one on every node. */
  readonly replicas: number | null
  /** Set if it was created at run time. */
  readonly isTenant?: true
}

/** The part of the old cluster's `_control` state that carries over to the new cluster. */
export interface RestoredCluster {
  readonly partitions: readonly RestoredPartitionEntry[]
  /** The gates that were open; null if the backup does not say. */
  readonly gates: readonly string[] | null
  readonly rules: ClusterRules
}

const format = 1
const pathIn = (dataDir: string): string => path.join(dataDir, 'restored.json')

/** Replaces the file durably. The node that starts in this directory founds its cluster with it. */
export const writeRestoredCluster = (dataDir: string, restored: RestoredCluster): Promise<void> =>
  replaceFile(pathIn(dataDir), `${JSON.stringify({ format, ...restored }, null, 2)}\n`)

/** @returns null if the directory was not restored from a backup. @throws ERR_LOG_CORRUPT, ERR_FORMAT_NEWER */
export function readRestoredCluster(dataDir: string): RestoredCluster | null {
  const file = pathIn(dataDir)
  if (!isPresent(file)) return null
  const fields = { path: file }
  let isUnfinished = false
  try {
    const map = readRecord(JSON.parse(readFileSync(file, 'utf8')))
    isUnfinished = map['restoring'] !== undefined
    if (readCount(map['format'], 'format') <= format) {
      return {
        partitions: readRows(map['partitions'], readEntry),
        gates: map['gates'] === null ? null : readWords(map, 'gates'),
        rules: readRules(map['rules']),
      }
    }
  } catch (cause) {
    const message = isUnfinished
      ? `the restore into ${dataDir} was interrupted; run the same clustor backup restore again`
      : `${file} is malformed; restore the backup again into an empty directory`
    throw new ClustorError('ERR_LOG_CORRUPT', message, { cause, fields })
  }
  const message = `${file} was written by a newer version; update clustor`
  throw new ClustorError('ERR_FORMAT_NEWER', message, { fields })
}

/** Once `_control` has taken it over. */
export const removeRestoredCluster = (dataDir: string): Promise<void> =>
  diskFiles.remove(pathIn(dataDir))

/** The gates of the new cluster: all of the engine's, and those of the program that the old cluster had opened.
 *  @param known by this node; none without a control plane. @throws ERR_FORMAT_NEWER */
export function restoredGates(
  { gates }: RestoredCluster,
  known: readonly string[],
): readonly string[] {
  if (known.length === 0) return []
  assertGatesKnown(gates ?? [], known)
  return known.filter((gate) => gate in gateTable || gates?.includes(gate) === true)
}

export function restoredWithOthers(dataDir: string): ClustorError {
  const message = `${dataDir} was restored as a new cluster: start this node without other members and without join, then add the others`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: dataDir } })
}

/** @param cause why the machine could not read the partition's snapshot. */
export function wrongMachine(partition: string, cause: unknown): ClustorError {
  const message = `partition ${partition} was restored from a backup that does not name its state machine, and this node's first one cannot read it (${messageOf(cause)}); restore again into an empty directory, with --machine ${partition}=NAME`
  return new ClustorError('ERR_MACHINE_MISMATCH', message, { cause, fields: { partition } })
}

function readEntry(value: unknown): RestoredPartitionEntry {
  const map = readRecord(value)
  return {
    name: readWord(map, 'name'),
    machine: map['machine'] === null ? null : readWord(map, 'machine'),
    replicas: map['replicas'] === null ? null : readCount(map['replicas'], 'replicas'),
    ...(map['isTenant'] === true && { isTenant: true }),
  }
}
