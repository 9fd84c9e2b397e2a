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
  #machine = hashMachine()
  /** @type {Map<Job, string>} */
  #hashes = new Map()

  /**
   * @param {import('./history.mjs').History} history
   * @param {Checkout} checkout
   */
  constructor(history, checkout) {
    this.#history = history
    this.#checkout = checkout
  }

  /**
   * @param {Job} job
   * @returns {Run | undefined} its last run with the same inputs
   */
  find(job) {
    return this.#history.find(job.name, this.#hashOf(job))
  }

  /**
   * @param {Job} job
   * @param {Pick<Run, 'verdict' | 'passed'>} result
   */
  add(job, { verdict, passed }) {
    const { root, files, inputs } = this.#checkout
    // If somebody has edited an input during the run, it is unknown which version the job has tested.
    const isUnchanged = !differingFiles(files, hashFiles(root) ?? {}).some(inputs.filterFor(job))
    const hash = isUnchanged ? this.#hashOf(job) : 'unknown'
    this.#history.add(job.name, { inputs: hash, verdict, passed, endedAtMs: Date.now() })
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
