// The results of the jobs that have ended, so that an interrupted `npm run ci -- --all` continues where it stopped.

import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** @typedef {import('../steps.mjs').Counts & { name: string, seconds: number, cpuSeconds: number }} Result */

/** Failures are saved too: a second try on the same files could only hide one. */
export class SavedResults {
  #file
  /** @type {Result[]} */
  #results

  /** @param {string} file */
  constructor(file) {
    this.#file = file
    this.#results = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : []
  }

  /**
   * @param {string} name of a job
   * @returns {Result | undefined}
   */
  find(name) {
    return this.#results.find((result) => result.name === name)
  }

  /** @param {Result} result */
  add(result) {
    this.#results.push(result)
    mkdirSync(path.dirname(this.#file), { recursive: true })
    writeFileSync(`${this.#file}.new`, JSON.stringify(this.#results, null, 2), { flush: true })
    renameSync(`${this.#file}.new`, this.#file)
  }
}

/**
 * @param {string} folder the root of a git repository
 * @returns {string | null} a hash of all files that git does not ignore, committed or not; null without git
 */
export function treeHash(folder) {
  const words = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
  const listed = spawnSync('git', words, { cwd: folder, encoding: 'utf8', maxBuffer: 2 ** 30 })
  if (listed.status !== 0 || listed.stdout === '') return null
  const hash = createHash('sha256')
  for (const name of listed.stdout.split('\0').sort()) {
    const file = path.join(folder, name)
    const status = statSync(file, { throwIfNoEntry: false })
    if (status?.isFile() !== true) continue
    hash.update(`${name}\0${status.mode}\0${status.size}\0`).update(readFileSync(file))
  }
  return hash.digest('hex').slice(0, 16)
}
