// Runs the jobs of CI and of the release tests: what they need is built once, and each job has a time limit.

import { runCommand, runStep } from '../steps.mjs'

/**
 * @typedef {object} JobParts
 * @property {(keyof typeof builds)[]} [needs] what must be built before it, besides the addons and the TypeScript
 * @property {string} [lacks] what this machine would need for the job, which is then skipped
 * @typedef {import('../steps.mjs').Step & JobParts} Job
 */

/**
 * @typedef {object} Stage
 * @property {string} name
 * @property {Job[]} jobs in the order in which they start
 * @property {number} atOnce how many of them run at the same time
 * @property {boolean} [isBackground] it gets only the processor time that other jobs leave, so no job of it may depend on real time
 */

/** .ci/run names a caching compiler: the release binary and the previous release share most object files with the addon. */
export const cachedCompiler =
  process.env.CI_CACHED_CXX === undefined ? {} : { CXX: process.env.CI_CACHED_CXX }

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
  binaries: {
    name: 'build the release binaries',
    command: ['node', 'scripts/build-prebuilds.mjs', '--all'],
  },
  binary: {
    name: 'build the release binary of this machine',
    command: ['node', 'scripts/build-prebuilds.mjs'],
    environment: cachedCompiler,
  },
  release: {
    name: 'build the previous release',
    command: ['node', 'scripts/build-release.mjs'],
    environment: cachedCompiler,
  },
}

/** Linux shares the processor between sessions before it looks at `nice` (sched(7), "autogroup"), and each job is a session. */
const lowestPriority = [
  ...['sh', '-c', '(echo 19 >/proc/self/autogroup) 2>/dev/null; exec nice -n 19 "$@"'],
  'sh',
]

/** More than twice what the longest job takes. */
const jobSecondsMax = 20 * 60

/** Runs stages, and keeps the results of all their builds and jobs. */
export class JobRunner {
  /** @type {import('../steps.mjs').Counts[]} */
  results = []
  /** @type {Map<string, Promise<boolean>>} */
  #builds = new Map()
  #isStopped = false
  #environment = {}
  #runSecondsMax

  /** @param {number} runSecondsMax a job that is still running so long after the start of this process fails */
  constructor(runSecondsMax = Infinity) {
    this.#runSecondsMax = runSecondsMax
  }

  /**
   * Builds what the stage needs, and then runs all its jobs, also after one has failed.
   * @param {Stage} stage
   * @returns {Promise<boolean>} whether nothing failed
   */
  async runStage({ jobs, atOnce, isBackground = false }) {
    const needs = ['addon', 'world', 'typescript', ...jobs.flatMap((job) => job.needs ?? [])]
    for (const name of needs) {
      if (!this.#builds.has(name)) this.#builds.set(name, this.#build(name, isBackground))
      if (!(await this.#builds.get(name))) return false
    }
    let hasPassed = true
    const waiting = jobs.values()
    const work = async () => {
      for (const job of waiting) if (!(await this.#run(job, isBackground))) hasPassed = false
    }
    await Promise.all(Array.from({ length: atOnce }, work))
    return hasPassed
  }

  /** Lets the running jobs end, and starts no others. */
  stop() {
    this.#isStopped = true
  }

  /**
   * @param {keyof typeof builds} name
   * @param {boolean} isBackground
   * @returns {Promise<boolean>} whether it has passed
   */
  async #build(name, isBackground) {
    if (!(await this.#run({ ...builds[name], single: true }, isBackground))) return false
    if (name === 'release') this.#environment.RELEASE_CHECKOUT = await releaseFolder()
    return true
  }

  /**
   * @param {Job} job
   * @param {boolean} isBackground
   * @returns {Promise<boolean>} whether it has passed or was skipped
   */
  async #run(job, isBackground) {
    if (this.#isStopped) return false
    const counts = await this.#countsOf(job, isBackground)
    this.results.push(counts)
    return counts.failed === 0
  }

  /**
   * @param {Job} job
   * @param {boolean} isBackground
   * @returns {Promise<import('../steps.mjs').Counts>}
   */
  async #countsOf(job, isBackground) {
    const leftSeconds = this.#runSecondsMax - process.uptime()
    if (job.lacks !== undefined) {
      console.log(`- [skip] ${job.name} (needs ${job.lacks})`)
      return { passed: 0, failed: 0, skipped: 1 }
    }
    if (leftSeconds <= 0) {
      console.log(`FAIL ${job.name} (the run has reached its time limit)`)
      return { passed: 0, failed: 1, skipped: 0 }
    }
    return runStep({
      ...job,
      command: [...(isBackground ? lowestPriority : []), ...job.command],
      quiet: true,
      // A job in the background may wait for the processor during most of the run.
      secondsMax: Math.min(
        isBackground ? Infinity : (job.secondsMax ?? jobSecondsMax),
        leftSeconds,
      ),
      environment: { ...this.#environment, ...job.environment },
    })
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
