// Runs the jobs of CI and of the release tests: what they need is built once, and each job has a time limit.

import { runCommand, runPool, runStep } from '../steps.mjs'

/**
 * @typedef {object} JobParts
 * @property {(keyof typeof builds)[]} [needs] what must be built before it, besides the addons and the TypeScript
 * @property {string} [skip] why the job does not run
 * @typedef {import('../steps.mjs').Step & JobParts} Job
 */

/**
 * @typedef {object} Stage
 * @property {string} name
 * @property {Job[]} jobs in the order in which they start
 * @property {boolean} [buildsItself] its jobs build what they need, so that they can begin at once
 * @property {number} atOnce how many of them run at the same time
 */

const builds = {
  addon: { name: 'build the addon', command: ['node', 'scripts/build-native.cjs'] },
  world: {
    name: 'link the addon of the world simulator',
    command: ['node', 'scripts/build-world.mjs'],
  },
  typescript: { name: 'build the TypeScript', command: ['npm', 'run', '--silent', 'build'] },
  native: {
    name: 'build the C++ tests and the simulation addon',
    command: ['node', 'scripts/test-native.mjs', '--build-only'],
  },
  sqlite: {
    name: 'build better-sqlite3',
    command: ['node', 'scripts/build-sqlite.mjs', '--quick'],
  },
  binaries: {
    name: 'build the release binaries',
    command: ['node', 'scripts/build-prebuilds.mjs', '--all'],
  },
  binary: {
    name: 'build the release binary of this machine',
    command: ['node', 'scripts/build-prebuilds.mjs'],
  },
  release: {
    name: 'build the previous release',
    command: ['node', 'scripts/build-release.mjs'],
  },
}

/** More than twice what the longest job takes. */
const jobSecondsMax = 20 * 60

/** Runs stages, and keeps the results of all their builds and jobs. */
export class JobRunner {
  /** @type {import('../steps.mjs').Counts[]} */
  results = []
  #built = new Set()
  #environment = {}
  #runSecondsMax

  /** @param {number} runSecondsMax a job that is still running so long after the start of this process fails */
  constructor(runSecondsMax = Infinity) {
    this.#runSecondsMax = runSecondsMax
  }

  /**
   * Builds what the stage needs, and then runs all its jobs, also after one has failed. No build runs beside a job.
   * @param {Stage} stage
   * @returns {Promise<boolean>} whether nothing failed
   */
  async runStage({ jobs, atOnce, buildsItself = false }) {
    const first = this.results.length
    const needs = jobs.flatMap((job) => (job.skip === undefined ? (job.needs ?? []) : []))
    if (!buildsItself && !(await this.#build(['addon', 'world', 'typescript', ...needs])))
      return false
    await runPool(jobs, atOnce, (job) => this.#run(job))
    return this.results.slice(first).every(({ failed }) => failed === 0)
  }

  /**
   * @param {(keyof typeof builds)[]} names
   * @returns {Promise<boolean>} whether all of them are built
   */
  async #build(names) {
    for (const name of names) {
      if (this.#built.has(name)) continue
      await this.#run({ ...builds[name], single: true })
      if (this.results.at(-1).failed > 0) return false
      this.#built.add(name)
      if (name === 'release') this.#environment.RELEASE_CHECKOUT = await releaseFolder()
    }
    return true
  }

  /** @param {Job} job */
  async #run(job) {
    const leftSeconds = this.#runSecondsMax - process.uptime()
    if (job.skip !== undefined) {
      console.log(`- [skip] ${job.name} (${job.skip})`)
      this.results.push({ passed: 0, failed: 0, skipped: 1 })
    } else if (leftSeconds <= 0) {
      console.log(`FAIL ${job.name} (the run has reached its time limit)`)
      this.results.push({ passed: 0, failed: 1, skipped: 0 })
    } else {
      const secondsMax = Math.min(job.secondsMax ?? jobSecondsMax, leftSeconds)
      const environment = { ...this.#environment, ...job.environment }
      this.results.push(await runStep({ ...job, quiet: true, secondsMax, environment }))
    }
  }
}

/**
 * @param {number} seconds
 * @returns {string}
 */
export function inMinutes(seconds) {
  return `${(seconds / 60).toFixed(1)} min`
}

/** @returns {Promise<string>} the folder of the previous release, which has been built */
async function releaseFolder() {
  const { text } = await runCommand({ ...builds.release, quiet: true })
  return text.trim()
}
