// npm run ci: what .ci/run runs after its installs. It stops only if the static checks fail. See docs/contributing.md.
//   npm run ci -- --all             also the jobs that it usually skips
//   npm run ci -- --no-reuse        also the jobs that have passed on this machine with the same inputs
//   npm run ci -- 2 4               the stages with these numbers
//   npm run ci -- sim:rot tamper    the jobs with these names, also skipped and passed ones; the beginning of a path selects test files
//   npm run ci -- --list            prints the jobs in their order, and runs nothing
//   npm run ci -- --seed N          begins the simulations at another seed than 1
//   npm run ci -- --jobs N          runs N jobs at the same time in stages 3, 4 and 6

import path from 'node:path'
import { readArguments } from './arguments.mjs'
import { inMinutes, JobRunner } from './ci/jobs.mjs'
import { changedBeyondVersion } from './ci/changed-files.mjs'
import { differingFiles, hashFiles } from './ci/checkout.mjs'
import { History } from './ci/history.mjs'
import { JobInputs } from './ci/inputs.mjs'
import { inOrder } from './ci/order.mjs'
import { stagesOf } from './ci/plan.mjs'
import { SavedResults } from './ci/saved-results.mjs'
import { packageRoot, printTotal } from './steps.mjs'
import { stop } from './toolchain.mjs'

const installSeconds = Number(process.env.CI_SETUP_SECONDS ?? 0)
/** Without `--all`, the first two keep a run under 70 minutes, its installs included. The third ends one whose jobs hang. */
const deadlines = {
  lastStart: 60 * 60 - installSeconds,
  cutOff: 65 * 60 - installSeconds,
  end: 88 * 60 - installSeconds,
}

const { values, positionals } = readArguments(import.meta.url, {
  all: { type: 'boolean', default: false },
  'no-reuse': { type: 'boolean', default: false },
  list: { type: 'boolean' },
  seed: { type: 'string' },
  jobs: { type: 'string' },
})
const seed = countOf('seed') ?? 1
const namesJobs = positionals.some((word) => !/^\d$/.test(word))
const reusesResults = !values['no-reuse'] && !namesJobs
const changedSinceRelease = changedBeyondVersion()
const history = new History()
const files = hashFiles(packageRoot)
const inputs = new JobInputs(packageRoot, Object.keys(files ?? {}))
const saved =
  files === null ? undefined : new SavedResults(history, { root: packageRoot, files, inputs })
const stages = inOrder(chosenStages(positionals), {
  history,
  changedFiles: recentChanges(),
  entriesOf: (job) => inputs.entriesOf(job),
})
process.env.NODE_COMPILE_CACHE ??= path.join(packageRoot, 'build', 'compile-cache')

if (values.list) list()
else await run()

async function run() {
  if (saved === undefined) console.log('This is no git checkout, so no result is saved or reused.')
  const runner = new JobRunner({ saved, reusesResults, ...(!values.all && { deadlines }) })
  const times = installSeconds > 0 ? [{ title: 'installs', seconds: installSeconds }] : []
  for (const stage of stages) {
    console.log(`\n> ${stage.title}`)
    const startSeconds = process.uptime()
    const hasPassed = await runner.runStage(stage)
    times.push({ title: stage.title, seconds: process.uptime() - startSeconds })
    if (hasPassed || stage.endsRunOnFailure !== true) continue
    console.log(`\nThe run stops here, because ${stage.title} has failed.`)
    break
  }
  const isGreen = runner.results.every(({ failed }) => failed === 0)
  if (isGreen && positionals.length === 0 && files !== null) history.saveGreenFiles(files)
  printSummary(runner, times)
}

/**
 * @param {JobRunner} runner
 * @param {{ title: string, seconds: number }[]} times of the stages
 */
function printSummary(runner, times) {
  const measured = runner.results.filter(({ cpuSeconds }) => cpuSeconds > 0)
  console.log('\nThe most expensive jobs:')
  for (const { name, cpuSeconds } of measured
    .sort((a, b) => b.cpuSeconds - a.cpuSeconds)
    .slice(0, 20)) {
    console.log(`${cpuSeconds.toFixed(0).padStart(5)} CPU s  ${name}`)
  }
  console.log()
  times.push({ title: 'total', seconds: installSeconds + process.uptime() })
  for (const { title, seconds } of times) console.log(`${inMinutes(seconds).padStart(9)}  ${title}`)
  // Whoever sees only the end of the output still gets every failure.
  for (const { failure } of runner.results) if (failure !== undefined) console.log(`\n${failure}`)
  const passed = runner.reused.reduce((sum, run) => sum + run.passed, 0)
  const skipped = runner.reused.flatMap(({ skips = [] }) => skips).length
  console.log(
    `\nReused: ${runner.reused.length} jobs whose inputs are unchanged. Their tests (${passed} passed and ${skipped} skipped) are not counted below.`,
  )
  printTotal(runner.results)
}

/** @returns {string[]} the files that differ from the last green run on this machine, or else from the last release */
function recentChanges() {
  const green = history.lastGreenFiles
  return green === null || files === null
    ? (changedSinceRelease ?? [])
    : differingFiles(green, files)
}

function list() {
  const runner = new JobRunner({ saved, reusesResults })
  for (const { title, jobs } of stages) {
    console.log(title)
    for (const job of jobs) {
      const skip = runner.skipOf(job)
      if (skip !== undefined) console.log(`  ${job.name} (skipped: ${skip})`)
      else console.log(`  ${job.name}${runner.isReused(job) ? ' (reused)' : ''}`)
    }
  }
}

/**
 * @param {string[]} words numbers of stages and names of jobs; none for everything
 * @returns {(import('./ci/jobs.mjs').Stage & { title: string })[]}
 */
function chosenStages(words) {
  const scope = { seed, runsAll: values.all || namesJobs, changedFiles: changedSinceRelease }
  const all = stagesOf(scope).map((stage, position) => ({ ...stage, number: String(position + 1) }))
  const selects = (word, { number }, { name }) =>
    word === number || word === name || (word.includes('/') && name.startsWith(word))
  for (const word of words) {
    const isKnown = all.some((stage) => stage.jobs.some((job) => selects(word, stage, job)))
    if (!isKnown) stop(`${word} is neither a stage nor a job; npm run ci -- --list names them`)
  }
  const isChosen = (stage, job) =>
    words.length === 0 || words.some((word) => selects(word, stage, job))
  const atOnce = countOf('jobs')
  return all
    .map((stage) => ({
      ...stage,
      title: `stage ${stage.number} (${stage.name})`,
      jobs: stage.jobs
        .filter((job) => isChosen(stage, job))
        .map((job) => (words.length > 0 ? { ...job, ifTimeAllows: false } : job)),
      ...(atOnce !== undefined && ['3', '4', '6'].includes(stage.number) && { atOnce }),
    }))
    .filter(({ jobs }) => jobs.length > 0)
}

/**
 * @param {'seed' | 'jobs'} flag
 * @returns {number | undefined}
 */
function countOf(flag) {
  const text = values[flag]
  if (text === undefined) return undefined
  if (!/^[1-9]\d{0,7}$/.test(text)) stop(`--${flag} takes a whole number from 1 to 99999999`)
  return Number(text)
}
