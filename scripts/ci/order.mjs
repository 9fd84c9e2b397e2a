// The order of a run, in which the jobs that are most likely to fail come first.
//
// After the static checks, it goes through the stages three times: for the jobs that failed in their last run, for those that test a
// changed folder, and for the others. Jobs of different stages never run together, because each stage has its own limit of jobs.

import path from 'node:path'
import { productOf } from './inputs.mjs'

/** @typedef {import('./jobs.mjs').Job} Job */
/** @typedef {import('./jobs.mjs').Stage & { title: string }} Stage */

/**
 * @typedef {object} Evidence
 * @property {Pick<import('./history.mjs').History, 'hasFailed' | 'passedAtMs'>} history
 * @property {string[]} changedFiles since the last green run
 * @property {(job: Job) => string[]} entriesOf the files of test code that a job starts
 */

/** A fault in shared code can fail all the jobs that get the remaining time. These few show whether it is repaired. */
const earlySpareTimeJobsMax = 4

const databaseFolders = [
  ...['src/database/', 'src/sqlite/', 'src/node/databases/'],
  ...['native/pages/', 'native/sqlite/'],
]

/** What tests cover besides the folder of `src` with their own folder's name, by the beginning of their path. */
const coveredFolders = {
  'native/': ['native/'],
  'test/wal/': ['native/wal/'],
  'test/sqlite/': databaseFolders,
  'test/libraries/': databaseFolders,
  'test/operations/': ['src/node/', 'src/cli/'],
  'test/conformance/': ['src/raft/'],
  'test/sim/': ['src/raft/', 'src/replica/'],
  'test/sim/world/': ['src/node/'],
  'test/packaging/': ['package.json', 'scripts/release/', 'scripts/build-'],
  'test/process/browser-': ['src/console/'],
  'test/process/cli-': ['src/cli/'],
}

/**
 * @param {Stage[]} stages
 * @param {Evidence} evidence
 * @returns {Stage[]} the same jobs; a stage may appear up to three times
 */
export function inOrder(stages, evidence) {
  const rounds = [', last failures', ', changed folders', '']
  const failed = stages
    .flatMap(({ jobs }) => jobs)
    .filter(({ name, skip }) => skip === undefined && evidence.history.hasFailed(name))
  const late = failed.filter(({ ifTimeAllows }) => ifTimeAllows).slice(earlySpareTimeJobsMax)
  const roundOf = (/** @type {Job} */ job) => {
    if (job.skip !== undefined) return 2
    if (failed.includes(job) && !late.includes(job)) return 0
    // Jobs that get the remaining time stay last, or they would take that of the others.
    if (job.ifTimeAllows === true) return 2
    return job.isNeverReused === true || testsChange(job, evidence) ? 1 : 2
  }
  const partOf = (/** @type {Stage} */ stage, /** @type {number} */ round) => {
    const jobs = stage.jobs.filter((job) => roundOf(job) === round)
    return {
      ...stage,
      title: `${stage.title}${rounds[round]}`,
      jobs: round === 0 ? jobs.map(withoutTimeLimit) : sortSpareTimeJobs(jobs, evidence),
    }
  }
  const later = stages.filter(({ endsRunOnFailure }) => endsRunOnFailure !== true)
  return [
    ...stages.filter(({ endsRunOnFailure }) => endsRunOnFailure === true),
    ...rounds.flatMap((_, round) => later.map((stage) => partOf(stage, round))),
  ].filter(({ jobs }) => jobs.length > 0)
}

/**
 * @param {Job} job
 * @returns {Job}
 */
function withoutTimeLimit(job) {
  return { ...job, ifTimeAllows: false }
}

/**
 * Failed jobs go first, then changed test files, then the tests of changed folders, and then those that passed longest ago.
 * @param {Job[]} jobs
 * @param {Evidence} evidence
 * @returns {Job[]}
 */
function sortSpareTimeJobs(jobs, evidence) {
  const { history, changedFiles } = evidence
  const ranked = jobs
    .filter(({ ifTimeAllows }) => ifTimeAllows === true)
    .map((job) => ({
      job,
      relevance: history.hasFailed(job.name)
        ? 3
        : Number(changedFiles.includes(job.name)) + Number(testsChange(job, evidence)),
      passedAtMs: history.passedAtMs(job.name),
    }))
    .sort((left, right) => right.relevance - left.relevance || left.passedAtMs - right.passedAtMs)
  return [
    ...jobs.filter(({ ifTimeAllows }) => ifTimeAllows !== true),
    ...ranked.map(({ job }) => job),
  ]
}

/**
 * @param {Job} job
 * @param {Evidence} evidence
 * @returns {boolean} whether one of its files has changed, or code in a folder that it covers
 */
function testsChange(job, { changedFiles, entriesOf }) {
  const entries = entriesOf(job)
  const folders = [...new Set(entries.flatMap(foldersCoveredBy))]
  const isCovered = (/** @type {string} */ file) =>
    !/\.(md|test\.ts)$/.test(file) && folders.some((folder) => file.startsWith(folder))
  return changedFiles.some((file) => entries.includes(file) || isCovered(file))
}

/**
 * @param {string} entry a file of test code
 * @returns {string[]} how the paths of the files that it covers begin
 */
function foldersCoveredBy(entry) {
  const product = productOf(entry)
  if (product !== undefined) return [`src/services/${product}/`, 'src/toolkit/']
  const [top = '', name = ''] = entry.split(path.posix.sep)
  const listed = Object.entries(coveredFolders).filter(([start]) => entry.startsWith(start))
  const own = top === 'test' ? [`src/${name}/`, `test/${name}/`] : [`${top}/${name}/`]
  return [...own, ...listed.flatMap(([, folders]) => folders)]
}
