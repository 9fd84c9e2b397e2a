// npm run ci: what .ci/run runs after its installs. See docs/contributing.md.
//   npm run ci -- --plan       prints the safety jobs and all shares, and runs nothing
//   npm run ci -- --safety     runs the safety jobs alone
//   npm run ci -- --share N    runs one share alone; `--share all` runs every share

import { execFileSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { rotatedShares, safetyJobs, secondsOf, shareCount } from './ci-plan.mjs'
import { packageRoot, printTotal, runStep } from './steps.mjs'

/** A whole run ends within 40 minutes, its installs included: rotated jobs give way after so many seconds. */
const deadlineSeconds = 39 * 60

const options = {
  plan: { type: 'boolean' },
  safety: { type: 'boolean' },
  share: { type: 'string' },
}
const { values } = parseArgs({ options })
const commit = Number(execFileSync('git', ['rev-list', '--count', 'HEAD'], { cwd: packageRoot }))
const shares = rotatedShares(commit)
const ownShare = (commit % shareCount) + 1
const results = []

if (values.plan) printPlan()
else if (values.safety || values.share !== undefined) await runChosen()
else await runWhole()

async function runWhole() {
  const npm = (...words) => ({
    name: `npm ${words.join(' ')}`,
    command: ['npm', '--silent', ...words],
  })
  await run(npm('test'))
  // The safety tests mostly wait for elections and timeouts, so the checks that only compute run beside them at low priority.
  const background = async () => {
    // verify compiles the addon again, for the package; .ci/run has filled a compiler cache.
    const { CI_CACHED_CXX: CXX } = process.env
    const environment = CXX === undefined ? {} : { CXX }
    await run({ ...niced(npm('run', 'verify')), environment })
    await run({ ...niced(npm('run', 'test:native')), quiet: true })
    await run({ ...niced(npm('run', 'conformance', '--', '--mode', 'exact')), quiet: true })
  }
  await Promise.all([background(), runJobs('safety tests', safetyJobs(commit), run)])
  await runJobs(`share ${ownShare} of ${shareCount}`, shares[ownShare - 1], runBeforeDeadline)
  console.log(`\nThe run took ${minutes(elapsedSeconds())}.`)
  printTotal(results)
}

function niced(step) {
  return { ...step, command: ['nice', '-n', '19', ...step.command] }
}

async function runChosen() {
  const numbers = shares.map((_, at) => at + 1)
  const chosen = numbers.filter((number) => ['all', String(number)].includes(values.share))
  if (values.share !== undefined && chosen.length === 0) {
    console.error(`--share is ${values.share}; it must be 1 to ${shareCount}, or all`)
    process.exitCode = 2
    return
  }
  await run({
    name: 'build',
    command: ['npm', 'run', '--silent', 'build'],
    single: true,
    quiet: true,
  })
  if (values.safety) await runJobs('safety tests', safetyJobs(commit), run)
  for (const number of chosen)
    await runJobs(`share ${number} of ${shareCount}`, shares[number - 1], run)
  printTotal(results)
}

/** Runs the jobs that can share the machine two at a time, the longest first, and then the others. */
async function runJobs(title, jobs, runOne) {
  console.log(`\n> ${title}, after ${minutes(elapsedSeconds())}`)
  const rank = (job) => (job.lane === 'any' ? 1 : 0)
  const waiting = jobs
    .filter(({ lane }) => lane !== 'alone')
    .sort((a, b) => rank(a) - rank(b) || b.seconds - a.seconds)
  const busyLanes = new Set()
  const take = () => {
    const at = waiting.findIndex(({ lane }) => lane === 'any' || !busyLanes.has(lane))
    return at === -1 ? undefined : waiting.splice(at, 1)[0]
  }
  const work = async () => {
    for (let job = take(); job !== undefined; job = take()) {
      busyLanes.add(job.lane)
      await runOne({ ...job, quiet: true })
      busyLanes.delete(job.lane)
    }
  }
  await Promise.all([work(), work()])
  for (const job of jobs.filter(({ lane }) => lane === 'alone'))
    await runOne({ ...job, quiet: true })
}

async function run(step) {
  results.push(await runStep(step))
}

async function runBeforeDeadline(job) {
  const leftSeconds = deadlineSeconds - elapsedSeconds()
  if (leftSeconds < job.seconds) {
    console.log(`- [skip] ${job.name} (needs ${minutes(job.seconds)}, and the time limit is near)`)
    results.push({ passed: 0, failed: 0, skipped: 1 })
    return
  }
  const limit = new AbortController()
  const timer = setTimeout(() => limit.abort('stopped at the time limit'), leftSeconds * 1000)
  await run({ ...job, signal: limit.signal })
  clearTimeout(timer)
}

function printPlan() {
  const print = (title, jobs) => {
    console.log(`\n${title}: about ${minutes(secondsOf(jobs))}`)
    for (const { seconds, name } of jobs) console.log(`${String(seconds).padStart(6)} s  ${name}`)
  }
  print('every commit', safetyJobs(commit))
  shares.forEach((jobs, at) => print(`share ${at + 1}`, jobs))
  console.log(`\nThis is commit number ${commit}, which runs share ${ownShare}.`)
}

/** .ci/run says how long its installs took. */
function elapsedSeconds() {
  return Number(process.env.CI_SETUP_SECONDS ?? 0) + performance.now() / 1000
}

function minutes(seconds) {
  return `${(seconds / 60).toFixed(1)} min`
}
