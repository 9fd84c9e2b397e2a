// What earlier runs of CI on this machine have found. It is stored in the user's cache, because each run may have a new clone.

import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'

/**
 * @typedef {object} Run one run of a job
 * @property {string} inputs the hash of its inputs
 * @property {'passed' | 'failed' | 'out-of-time'} verdict
 * @property {number} passed how many tests
 * @property {string[]} [skips] the line of each skipped test, with its reason
 * @property {number} endedAtMs
 */

/** Enough for a few branches and checkouts to take turns. */
const runsPerJobMax = 16

export class History {
  #folder

  /** @param {string} folder */
  constructor(folder = defaultFolder()) {
    this.#folder = folder
  }

  /** @returns {import('./checkout.mjs').FileHashes | null} the files of the last run in which all stages passed */
  get lastGreenFiles() {
    return this.#read('last-green')
  }

  /** @param {import('./checkout.mjs').FileHashes} files */
  saveGreenFiles(files) {
    this.#write('last-green', files)
  }

  /**
   * @param {string} name of a job
   * @param {string} inputs
   * @returns {Run | undefined} its last run with these inputs
   */
  find(name, inputs) {
    return this.#runsOf(name).findLast((run) => run.inputs === inputs)
  }

  /**
   * @param {string} name of a job
   * @returns {boolean} whether it failed when it last ran to its end, with any inputs
   */
  hasFailed(name) {
    const last = this.#runsOf(name).findLast(({ verdict }) => verdict !== 'out-of-time')
    return last?.verdict === 'failed'
  }

  /**
   * @param {string} name of a job
   * @returns {number} when it last passed, with any inputs; 0 if that is unknown
   */
  passedAtMs(name) {
    return this.#runsOf(name).findLast(({ verdict }) => verdict === 'passed')?.endedAtMs ?? 0
  }

  /**
   * @param {string} name of a job
   * @param {Run} run
   */
  add(name, run) {
    // Only the newest run without a result is kept, so that such runs never displace a pass or a failure.
    const kept = this.#runsOf(name).filter(({ verdict }) => verdict !== 'out-of-time')
    this.#write(`job-${name}`, [...kept.slice(-runsPerJobMax), run])
  }

  /**
   * @param {string} name of a job
   * @returns {Run[]} the oldest first
   */
  #runsOf(name) {
    return this.#read(`job-${name}`) ?? []
  }

  /**
   * @param {string} key
   * @returns {any} null if the file is missing or damaged, which only makes jobs run again
   */
  #read(key) {
    try {
      return JSON.parse(readFileSync(this.#fileOf(key), 'utf8'))
    } catch {
      return null
    }
  }

  /**
   * @param {string} key
   * @param {unknown} value
   */
  #write(key, value) {
    const file = this.#fileOf(key)
    const temporary = `${file}.${process.pid}`
    try {
      mkdirSync(this.#folder, { recursive: true })
      writeFileSync(temporary, JSON.stringify(value), { flush: true })
      renameSync(temporary, file)
    } catch (error) {
      console.log(`note: a result is not saved for later runs: ${error.message}`)
    }
  }

  /**
   * @param {string} key
   * @returns {string}
   */
  #fileOf(key) {
    return path.join(this.#folder, `${encodeURIComponent(key)}.json`)
  }
}

/** @returns {string} */
function defaultFolder() {
  return path.join(process.env.XDG_CACHE_HOME ?? path.join(os.homedir(), '.cache'), 'clustor-ci')
}
