// Runs the jobs of CI and of the release tests: what they need is built once, and each job has a time limit.

import { reportSkip, runCommand, runPool, runStep } from '../steps.mjs'

/**
 * @typedef {object} JobParts
 * @property {(keyof typeof builds)[]} [needs] what must be built before it, besides the addons and the TypeScript
 * @property {string} [skip] why the job does not run
 * @property {boolean} [ifTimeAllows] the job is skipped once the run is short of time
 * @property {boolean} [isNeverReused] the job runs even if it has passed with the same inputs
 * @property {boolean} [packsCheckout] every file is one of its inputs
 * @property {RegExp} [onlyInputs] matches the path of every file that can change its result
 * @property {string[]} [testCode] how the paths of its test code begin, if its command names no file of a `test` folder
 * @typedef {import('../steps.mjs').Step & JobParts} Job
 */

/**
 * @typedef {object} Stage
 * @property {string} name
 * @property {Job[]} jobs in the order in which they start
 * @property {boolean} [buildsItself] its jobs build what they need, so that they can begin at once
 * @property {boolean} [endsRunOnFailure] no other stage runs unless it passes
 * @property {number} atOnce how many of them run at the same time
 */

/**
 * @typedef {object} Deadlines in seconds since the start of this process
 * @property {number} lastStart a job with `ifTimeAllows` is skipped from then on
 * @property {number} cutOff such a job is killed then, and counts as skipped
 * @property {number} end any other job is killed then, and fails
 */

/** @type {Deadlines} */
const noDeadlines = { lastStart: Infinity, cutOff: Infinity, end: Infinity }
const noTimeLeft = 'the run has no time left for it; --all runs it'
const noTimeBefore = 'an earlier run with the same inputs had no time left for it; --all runs it'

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
  /** @type {import('./history.mjs').Run[]} the earlier passes that have replaced a job */
  reused = []
  #built = new Set()
  #environment = {}
  #deadlines
  #saved
  #reusesResults

  /**
   * @param {object} options
   * @param {Deadlines} [options.deadlines]
   * @param {import('./saved-results.mjs').SavedResults} [options.saved] gets the result of each job
   * @param {boolean} [options.reusesResults] whether a saved result can replace a job
   */
  constructor({ deadlines = noDeadlines, saved, reusesResults = true } = {}) {
    this.#deadlines = deadlines
    this.#saved = saved
    this.#reusesResults = reusesResults
  }

  /**
   * Builds what the stage needs, and then runs all its jobs, also after one has failed. No build runs beside a job.
   * @param {Stage} stage
   * @returns {Promise<boolean>} whether nothing failed
   */
  async runStage({ jobs, atOnce, buildsItself = false }) {
    const first = this.results.length
    const pending = jobs.filter((job) => this.skipOf(job) === undefined && !this.isReused(job))
    const needs = ['addon', 'world', 'typescript', ...pending.flatMap((job) => job.needs ?? [])]
    if (!buildsItself && pending.length > 0 && !(await this.#build(needs))) return false
    await runPool(jobs, atOnce, (job) => this.#settle(job))
    return this.results.slice(first).every(({ failed }) => failed === 0)
  }

  /**
   * @param {(keyof typeof builds)[]} names
   * @returns {Promise<boolean>} whether all of them are built
   */
  async #build(names) {
    for (const name of names) {
      if (this.#built.has(name)) continue
      this.results.push(await this.#run({ ...builds[name], single: true }))
      if (this.results.at(-1).failed > 0) return false
      this.#built.add(name)
      if (name === 'release') this.#environment.RELEASE_CHECKOUT = await releaseFolder()
    }
    return true
  }

  /**
   * @param {Job} job
   * @returns {string | undefined} why it does not run
   */
  skipOf(job) {
    if (job.skip !== undefined || !job.ifTimeAllows) return job.skip
    const verdict = this.#earlierRunOf(job)?.verdict
    if (verdict === 'passed') return undefined
    // Otherwise a change to a page would fill the run with the jobs that an earlier change to the engine has left.
    if (verdict === 'out-of-time') return noTimeBefore
    return process.uptime() >= this.#deadlines.lastStart ? noTimeLeft : undefined
  }

  /**
   * @param {Job} job
   * @returns {boolean} whether an earlier pass replaces it
   */
  isReused(job) {
    return this.#earlierRunOf(job)?.verdict === 'passed'
  }

  /**
   * @param {Job} job
   * @returns {import('./history.mjs').Run | undefined} its last run with the same inputs, if that may count
   */
  #earlierRunOf(job) {
    return this.#reusesResults && !job.isNeverReused ? this.#saved?.find(job) : undefined
  }

  /**
   * Skips the job, reuses its pass, or runs it.
   * @param {Job} job
   */
  async #settle(job) {
    const skip = this.skipOf(job)
    if (skip !== undefined) {
      if (skip === noTimeLeft) this.#saved?.add(job, { verdict: 'out-of-time', passed: 0 })
      this.results.push(reportSkip(job.name, skip))
      return
    }
    const earlier = this.#earlierRunOf(job)
    if (earlier?.verdict === 'passed') {
      console.log(`same ${job.name} (passed with these inputs at ${timeOf(earlier)})`)
      for (const line of earlier.skips ?? []) console.log(`     ${line}`)
      this.reused.push(earlier)
      return
    }
    const result = await this.#run(job)
    const verdict = verdictOf(result)
    if (verdict === 'passed' && earlier?.verdict === 'failed')
      console.log(`note: ${job.name} is flaky: it failed with these inputs at ${timeOf(earlier)}`)
    this.#saved?.add(job, { verdict, passed: result.passed, skips: result.skips })
    this.results.push(result)
  }

  /**
   * @param {Job} job
   * @returns {Promise<import('../steps.mjs').StepResult>}
   */
  async #run(job) {
    const { name, ifTimeAllows, secondsMax = jobSecondsMax } = job
    const leftSeconds = this.#deadlines[ifTimeAllows ? 'cutOff' : 'end'] - process.uptime()
    if (leftSeconds <= 0 && !ifTimeAllows) {
      console.log(`FAIL ${name} (the run has reached its time limit)`)
      return {
        name,
        passed: 0,
        failed: 1,
        skipped: 0,
        seconds: 0,
        cpuSeconds: 0,
        isOutOfTime: true,
      }
    }
    return runStep({
      ...job,
      quiet: true,
      secondsMax: Math.min(secondsMax, leftSeconds),
      ...(ifTimeAllows && leftSeconds < secondsMax && { skipAtLimit: noTimeLeft }),
      environment: { ...this.#environment, ...job.environment },
    })
  }
}

/**
 * @param {import('../steps.mjs').StepResult} result
 * @returns {import('./history.mjs').Run['verdict']}
 */
function verdictOf({ failed, isOutOfTime }) {
  if (isOutOfTime) return 'out-of-time'
  return failed > 0 ? 'failed' : 'passed'
}

/**
 * @param {import('./history.mjs').Run} run
 * @returns {string}
 */
function timeOf({ endedAtMs }) {
  return `${new Date(endedAtMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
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
