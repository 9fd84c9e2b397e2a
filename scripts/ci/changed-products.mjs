// Which products differ from the last recorded release. CI runs all process tests of only those.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'

export const products = ['caxton', 'ceptra', 'craton']

/** The engine's code that the products use, and that its own tests cover least. The toolkit was once called `service`. */
const sharedFolders = ['src/toolkit', 'src/service', 'src/admin']

/** @returns {string} */
export function lastRelease() {
  const file = path.join(packageRoot, 'test/releases/releases.json')
  return JSON.parse(readFileSync(file, 'utf8')).at(-1)
}

/** @returns {string[]} all of them if git cannot tell, as in a clone without that release */
export function changedProducts() {
  if (hasChanged(sharedFolders)) return products
  return products.filter((product) => hasChanged([`src/services/${product}`]))
}

/**
 * @param {string[]} folders
 * @returns {boolean}
 */
function hasChanged(folders) {
  // A manifest holds the hashes of documents.
  const paths = ['--', ...folders, ':(exclude,glob)**/*.md', ':(exclude,glob)**/manifests/**']
  const diff = git('diff', '--find-renames', '--unified=0', '--no-color', lastRelease(), ...paths)
  const untracked = git('ls-files', '--others', '--exclude-standard', ...paths)
  return diff === null || untracked !== '' || changesCode(diff)
}

/**
 * @param {string} diff as git prints it, without context
 * @returns {boolean} false if it only moves files, and changes the version or the paths of imports
 */
export function changesCode(diff) {
  return diff.split(/^diff --git .*\n/m).some((file) => {
    const [header, ...hunks] = file.split(/^@@.*\n/m)
    if (/^(Binary files|new file|deleted file)/m.test(header)) return true
    return hunks.some((hunk) => linesOf(hunk, '-') !== linesOf(hunk, '+'))
  })
}

/**
 * @param {string} hunk
 * @param {'-' | '+'} sign
 * @returns {string}
 */
function linesOf(hunk, sign) {
  return hunk
    .split('\n')
    .filter((line) => line.startsWith(sign))
    .map((line) => line.slice(1))
    .join('\n')
    .replaceAll(/(?<="(version|clustor|@clustor\/\w+)": ")[^"]*/g, '')
    .replaceAll(/(?<=const version = ')[^']*/g, '')
    .replaceAll(/(?<=from ')\.[^']*\//g, '')
}

/**
 * @param {string[]} words
 * @returns {string | null} its output; null if it has failed
 */
function git(...words) {
  const options = { cwd: packageRoot, encoding: 'utf8', maxBuffer: 2 ** 30 }
  const { status, stdout } = spawnSync('git', words, options)
  return status === 0 ? stdout : null
}
