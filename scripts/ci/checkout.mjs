// The files of a checkout, each with a hash of its mode and contents.

import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import path from 'node:path'

/** @typedef {Record<string, string>} FileHashes by the path below the root, in sorted order */

/**
 * @param {string} folder the root of a git repository
 * @returns {FileHashes | null} of all files that git does not ignore, committed or not; null without git
 */
export function hashFiles(folder) {
  const words = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
  const listed = spawnSync('git', words, { cwd: folder, encoding: 'utf8', maxBuffer: 2 ** 30 })
  if (listed.status !== 0 || listed.stdout === '') return null
  /** @type {FileHashes} */
  const hashes = {}
  for (const name of listed.stdout.split('\0').sort()) {
    const file = path.join(folder, name)
    const status = statSync(file, { throwIfNoEntry: false })
    if (status?.isFile() !== true) continue
    // Like git, this ignores all permissions but the owner's right to execute, because the others depend on the umask.
    hashes[name] = hashOf(String(status.mode & 0o100), readFileSync(file))
  }
  return hashes
}

/**
 * @param {FileHashes} before
 * @param {FileHashes} after
 * @returns {string[]} the edited, new and deleted files
 */
export function differingFiles(before, after) {
  return Object.keys({ ...before, ...after }).filter((file) => before[file] !== after[file])
}

/**
 * @param {(string | Uint8Array)[]} parts
 * @returns {string}
 */
export function hashOf(...parts) {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(`${part.length}\0`).update(part)
  return hash.digest('hex').slice(0, 24)
}
