// Saves the result of each job under a hash of its inputs, and finds it again in a later run.

import { differingFiles, hashFiles, hashOf } from './checkout.mjs'
import { hashMachine } from './machine.mjs'

/** @typedef {import('./jobs.mjs').Job} Job */
/** @typedef {import('./history.mjs').Run} Run */

/**
 * @typedef {object} Checkout as it was when the run began
 * @property {string} root
 * @property {import('./checkout.mjs').FileHashes} files
 * @property {import('./inputs.mjs').JobInputs} inputs
 */

export class SavedResults {
  #history
  #checkout
  #machine
  /** @type {Map<Job, string>} */
  #hashes = new Map()

  /**
   * @param {import('./history.mjs').History} history
   * @param {Checkout} checkout
   */
  constructor(history, checkout) {
    this.#history = history
    this.#checkout = checkout
    this.#machine = hashMachine(checkout.root)
  }

  /**
   * @param {Job} job
   * @returns {Run | undefined} its own last pass or failure; or else its pass with `--all`, which has run at least the same tests
   */
  find(job) {
    const own = this.#findExactly(job)
    if (own !== undefined && own.verdict !== 'out-of-time') return own
    const environment = { ...job.environment, CLUSTOR_TEST_ALL: 'true' }
    const withAll = this.#findExactly({ ...job, environment })
    return withAll?.verdict === 'passed' ? withAll : own
  }

  /**
   * @param {Job} job
   * @returns {Run | undefined} its last run with the same inputs, unless a later run with others has failed
   */
  #findExactly(job) {
    const run = this.#history.find(job.name, this.#hashOf(job))
    // The failure may be on these very files, as when the job was run by its name or with another seed.
    return run?.verdict === 'failed' || !this.#history.hasFailed(job.name) ? run : undefined
  }

  /**
   * @param {Job} job
   * @param {Pick<Run, 'verdict' | 'passed' | 'skips'>} result
   */
  add(job, result) {
    const { root, files, inputs } = this.#checkout
    // If somebody has edited an input during the run, it is unknown which version the job has tested.
    const isUnchanged = !differingFiles(files, hashFiles(root) ?? {}).some(inputs.filterFor(job))
    const hash = isUnchanged ? this.#hashOf(job) : 'unknown'
    this.#history.add(job.name, { ...result, inputs: hash, endedAtMs: Date.now() })
  }

  /**
   * @param {Job} job
   * @returns {string}
   */
  #hashOf(job) {
    const known = this.#hashes.get(job)
    if (known !== undefined) return known
    const { root, files, inputs } = this.#checkout
    const isInput = inputs.filterFor(job)
    // npm puts folders of the clone on the PATH. `hashMachine` covers the programs in the others.
    const { PATH, ...variables } = job.environment ?? {}
    const call = JSON.stringify([job.command, variables, PATH?.split(':')[0]])
    const hash = hashOf(
      this.#machine,
      call.replaceAll(root, ''),
      JSON.stringify(Object.entries(files).filter(([file]) => isInput(file))),
    )
    this.#hashes.set(job, hash)
    return hash
  }
}
