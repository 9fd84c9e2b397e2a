// What CI runs besides `npm test` and `npm run verify`: the safety tests on every commit, and one share of everything else.

import { readdirSync } from 'node:fs'
import path from 'node:path'
import { packageRoot, workspaces } from './steps.mjs'
import { longProcessFiles, longThreadFiles } from './test-share.mjs'

/**
 * @typedef {object} Job
 * @property {string} name
 * @property {string[]} command
 * @property {number} seconds its estimated time on an idle two-core machine
 * @property {'engine' | 'products' | 'any' | 'alone'} lane Jobs run two at a time, but never two of `engine` or two of
 *   `products`, which may use the same fixed ports. A job that compiles or fills both cores runs `alone`.
 */

/** Each rotated job runs on one commit in so many. */
export const shareCount = 12

const campaignSeeds = 4

/** Failover, recovery, backup and upgrade, by the folder of the test files. */
const safetyFiles = {
  'test/process':
    'safety-.*|backup-s3|cli-repair|full-leader|history|members|placement|recover|repair|replacement-under-load|restore|stop|survivors|upgrade',
  'test/packaging': 'upgrade',
  'test/releases/process': '.*',
  'src/services/craton/test/process': 'backup|cluster|erasure|quorum|rebuild|recovery|repair',
  'src/services/ceptra/test/process': 'failover|recovery|versions',
  'src/services/caxton/test/process': 'partition|runbook|upgrade',
}

/** Estimated seconds of the test files that take much longer than `defaultSeconds`. */
const fileSeconds = {
  'src/services/caxton/test/process/agents.test.ts': 90,
  'src/services/caxton/test/process/libraries.test.ts': 60,
  'src/services/caxton/test/process/mcp.test.ts': 60,
  'src/services/caxton/test/process/partition.test.ts': 60,
  'src/services/caxton/test/process/runbook.test.ts': 150,
  'src/services/caxton/test/process/upgrade-apt.test.ts': 120,
  'src/services/caxton/test/process/upgrade.test.ts': 150,
  'src/services/ceptra/test/process/failover.test.ts': 50,
  'src/services/ceptra/test/process/recovery.test.ts': 60,
  'src/services/ceptra/test/process/runbook.test.ts': 60,
  'src/services/ceptra/test/process/sinks.test.ts': 40,
  'src/services/craton/test/process/backup.test.ts': 35,
  'src/services/craton/test/process/guide.test.ts': 120,
  'src/services/craton/test/process/quorum.test.ts': 45,
  'src/services/craton/test/process/sql.test.ts': 60,
  'src/services/craton/test/process/tables.test.ts': 60,
  'test/packaging/tarball.test.ts': 60,
  'test/packaging/upgrade.test.ts': 280,
  'test/process/containers.test.ts': 420,
  'test/process/drills-disks.test.ts': 90,
  'test/process/drills-members.test.ts': 90,
  'test/process/drills-nodes.test.ts': 90,
  'test/process/help.test.ts': 90,
  'test/process/log-kill.test.ts': 190,
  'test/process/procedures.test.ts': 90,
  'test/process/safety-lifecycle.test.ts': 280,
  'test/process/typed-pages.test.ts': 300,
}
const defaultSeconds = 25

/** These pack the checkout. Its release binaries are compiled first, outside the time limit of a test. */
const packingFiles =
  /\/(packaging\/tarball|process\/(containers|typed-pages|upgrade-apt))\.test\.ts$/
const prebuildSeconds = 180

/**
 * The jobs of every commit.
 * @param {number} commit counts the commits, so that each draws other campaign seeds
 * @returns {Job[]}
 */
export function safetyJobs(commit) {
  const seeds = ['--seeds', campaignSeeds, '--first-seed', 1 + commit * campaignSeeds]
  const campaign = { ...script('campaign', 35 * campaignSeeds, ...seeds), lane: 'any' }
  return [campaign, ...longFiles().filter(isSafetyFile).map(fileJob)]
}

/**
 * The other long test files and campaigns, in shares of about equal length.
 * @param {number} commit counts the commits, so that each draws other seeds
 * @returns {Job[][]}
 */
export function rotatedShares(commit) {
  const files = longFiles().filter((file) => !isSafetyFile(file))
  const jobs = [...campaigns(commit), ...files.map(fileJob)]
  const shares = Array.from({ length: shareCount }, () => [])
  for (const job of jobs.toSorted((a, b) => secondsOf([b]) - secondsOf([a]))) {
    shares.reduce((a, b) => (secondsOf(b) < secondsOf(a) ? b : a)).push(job)
  }
  return shares
}

/**
 * How long jobs take when they run as their lanes allow.
 * @param {Job[]} jobs
 */
export function secondsOf(jobs) {
  const of = (lane) => jobs.reduce((sum, job) => sum + (job.lane === lane ? job.seconds : 0), 0)
  const shared = (of('engine') + of('products') + of('any')) / 2
  return of('alone') + Math.max(of('engine'), of('products'), shared)
}

/** @returns {string[]} the source files of the tests that `npm test` leaves out */
export function longFiles() {
  return ['.', ...workspaces()]
    .map((folder) => path.join(folder, 'test'))
    .flatMap((folder) =>
      readdirSync(path.join(packageRoot, folder), { recursive: true }).map((name) =>
        path.join(folder, name),
      ),
    )
    .filter((file) => file.endsWith('.test.ts') && !file.startsWith('test/house/'))
    .filter((file) => isProcessFile(file) || matchesAny(longThreadFiles, file))
    .sort()
}

function campaigns(commit) {
  const round = Math.floor(commit / shareCount)
  return [
    script('crash-images', 40, '--images', 20_000),
    script('tamper', 40),
    script('sim', 120, '--seeds', 100),
    script('sim', 60, '--placement', '--seeds', 50),
    script('sim:crash-points', 60),
    script('sim:rot', 60),
    script('sim:bugs', 120, '--share', `${(round % 8) + 1}/8`),
    script('test:tsan', 300),
    script('test:asan', 480),
    script('test:deb', 240),
    script('fuzz', 360, '--seconds', 5),
  ]
}

function script(name, seconds, ...flags) {
  const words = [name, ...(flags.length > 0 ? ['--', ...flags.map(String)] : [])]
  const command = ['npm', 'run', '--silent', ...words]
  return { name: `npm run ${words.join(' ')}`, command, seconds, lane: 'alone' }
}

function fileJob(file) {
  const config = isProcessFile(file) ? 'ava.process.config.js' : 'ava.config.js'
  const command = ['ava', '--config', config, compiled(file)]
  const seconds = fileSeconds[file] ?? defaultSeconds
  if (!packingFiles.test(file)) return { name: file, command, seconds, lane: laneOf(file) }
  const packing = [
    'sh',
    '-c',
    'node scripts/build-prebuilds.mjs --all && exec "$@"',
    'sh',
    ...command,
  ]
  return { name: file, command: packing, seconds: seconds + prebuildSeconds, lane: 'alone' }
}

function laneOf(file) {
  if (/\/safety-|^test\/releases\//.test(file) || !isProcessFile(file)) return 'any'
  return file.startsWith('test/') ? 'engine' : 'products'
}

function isSafetyFile(file) {
  const names = safetyFiles[path.dirname(file)]
  return names !== undefined && new RegExp(`^(${names})$`).test(path.basename(file, '.test.ts'))
}

const isProcessFile = (file) => matchesAny(longProcessFiles, file)
const matchesAny = (patterns, file) =>
  patterns.some((each) => path.matchesGlob(compiled(file), each))
const compiled = (file) => file.replace(/(^|\/)test\//, '$1dist/test/').replace(/\.ts$/, '.js')
