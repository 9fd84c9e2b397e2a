/** The file beside a placeholder that says where the mount's data is, so that a start without that data does not pass for a first one. */
import { existsSync, readFileSync } from 'node:fs'

import { ClustorError } from '../../base/errors.js'
import { shellWord } from '../../base/shell-word.js'
import { replaceFile } from '../../os/replace-file.js'

export interface MountRecord {
  readonly cluster: string
  readonly clusterId: string
  readonly partition: string
  readonly node: string
  readonly dataDir: string
}

const fields = ['cluster', 'clusterId', 'partition', 'node', 'dataDir'] as const

/** The name has no extension, because programs load the `*.json` files of their folders. A record of 0.7.0 has one, and keeps it. */
export function recordFileOf(path: string): string {
  const [file, earlier] = [`${path}-clustor`, `${path}-clustor.json`]
  return existsSync(earlier) && !existsSync(file) ? earlier : file
}

/** Null if it is missing or invalid. @param path of the placeholder. */
export function readMountRecord(path: string): MountRecord | null {
  try {
    const record = JSON.parse(readFileSync(recordFileOf(path), 'utf8')) as Record<string, unknown>
    const isValid = fields.every((name) => typeof record[name] === 'string')
    return isValid ? (record as unknown as MountRecord) : null
  } catch {
    return null
  }
}

/** A failure is ignored, since a mount works without its record. */
export async function writeMountRecord(path: string, record: MountRecord): Promise<void> {
  const text = `${JSON.stringify({ format: 1, ...record }, null, 2)}\n`
  await replaceFile(recordFileOf(path), text, 0o644).catch(() => undefined)
}

export const describeRecord = ({ cluster, partition, node, dataDir }: MountRecord): string =>
  `the database ${partition} of the cluster ${cluster}, whose node ${node} had its data in ${dataDir}`

export const recordRemedy = (path: string): string =>
  `If the change is intended, delete ${shellWord(recordFileOf(path))}, and start again.`

/** The refusal of the option `refuseNewCluster`. @param dataDir of the node that would serve the mount. */
export function newClusterRefusal(
  path: string,
  record: MountRecord,
  dataDir: string,
): ClustorError {
  const message = `${path} belongs to ${describeRecord(record)}, but ${dataDir} does not hold that cluster, so the application would get another database. Set dataDir to where that data is now, or restore a backup. ${recordRemedy(path)}`
  return new ClustorError('ERR_IDENTITY_MISMATCH', message, {
    fields: { path, dataDir: record.dataDir },
  })
}
