/** A partition's name is that of its directory. Where the file system ignores letter case, as by default on macOS and Windows,
 *  `Acme` and `acme` would share one. */
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { isSameFile } from '../../os/same-file.js'
import { recordedOwnerOf } from './recorded-owner.js'

export const differsInCase = (one: string, other: string): boolean =>
  one !== other && one.toLowerCase() === other.toLowerCase()

/** The other spelling whose files are in the directory of this name; null if that is the name's own directory, or there is none. */
export function otherOwnerOf(dataDir: string, name: string): string | null {
  const directory = path.join(dataDir, name)
  if (!existsSync(directory)) return null
  const recorded = recordedOwnerOf(directory).partition
  if (recorded === name) return null
  // Without a log, only the spelling that the directory was created with tells.
  const entries = readdirSync(dataDir)
  const candidates = [recorded ?? '', ...(entries.includes(name) ? [] : entries)]
  const isOwner = (other: string): boolean =>
    differsInCase(other, name) && isSameFile(path.join(dataDir, other), directory)
  return candidates.find(isOwner) ?? null
}

/** @param dataDir of a node that has started, and so has its `node.json`. */
export const ignoresCase = (dataDir: string): boolean =>
  isSameFile(path.join(dataDir, 'node.json'), path.join(dataDir, 'NODE.JSON'))

export function sharedDirectory(name: string, other: string, node: string): ClustorError {
  const message = `partition ${name} would share its directory with ${other}, because the file system of ${node} ignores letter case; nothing was stored, so choose another name`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name, other } })
}
