// Which files differ from the last recorded release. CI does some of its work only for those.

import { spawnSync } from 'node:child_process'
import { lstatSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'

/** @returns {string} */
export function lastRelease() {
  const file = path.join(packageRoot, 'test/releases/releases.json')
  return JSON.parse(readFileSync(file, 'utf8')).at(-1)
}

/**
 * @param {string} commit
 * @param {string} folder the root of a git repository
 * @returns {string[] | null} the edited, moved and new files, committed or not; null if git cannot tell, as in a shallow clone
 */
export function changedFiles(commit = lastRelease(), folder = packageRoot) {
  const lists = [
    ['diff', '--name-only', '-z', '--no-renames', '--diff-filter=d', commit, '--'],
    ['ls-files', '-z', '--others', '--exclude-standard'],
  ].map((words) => spawnSync('git', words, { cwd: folder, encoding: 'utf8', maxBuffer: 2 ** 30 }))
  if (lists.some(({ status }) => status !== 0)) return null
  return lists.flatMap(({ stdout }) => stdout.split('\0').filter(Boolean))
}

/**
 * The version is raised right after each release, which must not count as a change to every product.
 * @param {string} commit
 * @param {string} folder the root of a git repository
 * @returns {string[] | null} as `changedFiles`, without those in which only the version number differs
 */
export function changedBeyondVersion(commit = lastRelease(), folder = packageRoot) {
  const changed = changedFiles(commit, folder)
  if (changed === null) return null
  const now = (/** @type {string} */ file) => readFileSync(path.join(folder, file), 'utf8')
  const before = (/** @type {string} */ file) =>
    spawnSync('git', ['show', `${commit}:${file}`], { cwd: folder, encoding: 'utf8' }).stdout
  const [oldVersion, version] = [before, now].map(
    (read) => JSON.parse(read('package.json')).version,
  )
  const isOnlyRaised = (/** @type {string} */ file) =>
    lstatSync(path.join(folder, file)).isFile() &&
    now(file).includes(version) &&
    now(file).replaceAll(version, oldVersion) === before(file).replaceAll(version, oldVersion)
  return changed.filter((file) => !isOnlyRaised(file))
}
