// The stages of CI, and which of their jobs a run skips. scripts/suite/files.mjs says which test files belong where.

import { existsSync, readFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'
import { filesOf, processStep } from '../suite/files.mjs'
import { lastRelease } from './changed-products.mjs'
import { lateOptimizer } from './late-optimizer.mjs'

/** @typedef {import('./jobs.mjs').Job} Job */

/**
 * @typedef {object} Scope
 * @property {number} seed the first seed of every random campaign
 * @property {boolean} runsAll
 * @property {string[]} changedProducts
 */

const cores = os.availableParallelism()
const deliveryTest = 'src/services/caxton/test/simulation/delivery.test.ts'

/** Its failovers must end within the ten seconds for which an alert holds, so it does not run among the other process tests. */
const timedFailoverTest = 'src/services/ceptra/test/process/failover.test.ts'

/** @param {string} file */
const isOfNode = (file) => /^test\/(node|operations)\//.test(file)

/** @param {string} file a test, of which an ordinary user may have to skip a part */
const needsRoot = (file) =>
  /mountingTest|'mount'|gete?uid/.test(readFileSync(path.join(packageRoot, file), 'utf8'))

/** These take minutes. They start first, so that none of them runs alone at the end of their stage. */
const longProcessFiles =
  /\/(safety-lifecycle|browser-.*|upgrade|drills-.*|partition|backup|procedures|recovery|failover|libraries|campaign|caxton|ceptra|craton)\.test/

/** Process tests that run the previous release. One that is missing here builds it by itself, beside other jobs. */
const usesRelease = /^test\/process\/(safety-lifecycle|upgrade)\.test/

/** Process tests of kills, histories, disks and benchmarks, which keep their syncs. A kill keeps the page cache, so the
 *  others cannot observe a sync, and would only wait for each other's. */
const needsSyncs = /kill|history|full-|disks|storage|stall|bench|sync-mode|tour|life-in-node/

/** Process tests that download a package from npm. */
const usesRegistry = /\/mcp\.test/

/** Of a product that has not changed, these still run: its upgrade, and one failover. ceptra's is above. */
const essentialProductTests =
  /\/(caxton\/test\/process\/(upgrade|partition)|craton\/test\/process\/cluster)\.test/

/**
 * @param {Scope} scope
 * @returns {import('./jobs.mjs').Stage[]}
 */
export function stagesOf(scope) {
  return [
    { name: 'static checks', jobs: [verify()], atOnce: 1, buildsItself: true },
    // Each of these jobs uses all cores by itself.
    { name: 'tests', jobs: tests(), atOnce: 1 },
    { name: 'simulations', jobs: simulations(scope), atOnce: cores },
    // These wait for much of their time. On busy cores, more at once would starve the nodes, whose elections run in real time.
    { name: 'processes', jobs: processes(scope), atOnce: 2 * cores },
    // The README's examples have fixed ports, so they cannot run on Node.js 24 while the stage before runs them.
    { name: 'package and SQLite drivers', jobs: packageAndDrivers(scope), atOnce: 2 },
  ]
}

/**
 * @param {Scope} scope
 * @param {string} reason
 * @param {Job} job
 * @returns {Job} one that only `--all` runs
 */
function optional({ runsAll }, reason, job) {
  return runsAll ? job : { ...job, skip: `${reason}; --all runs it` }
}

/** @returns {Job} */
function verify() {
  return { name: 'verify', command: ['npm', 'run', '--silent', 'verify'] }
}

/** @returns {Job[]} */
function tests() {
  return [
    { name: 'test', command: ['bash', 'scripts/ci/as-user.sh', 'npm', 'test'], needs: ['sqlite'] },
    { ...nodeJob('test:native', 'scripts/test-native.mjs'), needs: ['native'] },
    nodeJob('conformance', 'dist/test/conformance/main.js', '--mode', 'exact'),
    { ...processStep(timedFailoverTest), environment: lateOptimizer },
  ]
}

/**
 * @param {Scope} scope
 * @returns {Job[]} the longest first
 */
function simulations(scope) {
  const { seed } = scope
  const databaseSeeds = ['--database', '--seeds', 16, '--first-seed', seed + 8]
  const world = 'dist/test/sim/world/main.js'
  const crashPoints = ['--crash-points', '--every', 160, '--from', 7]
  const jobs = [
    optional(
      scope,
      'it tests the simulators',
      preferringNode24(nodeJob('sim:bugs', 'dist/test/sim/bugs/main.js')),
    ),
    testJob('product-tests', filesOf('products')),
    preferringNode24(nodeJob('sim:databases', world, ...databaseSeeds, '--jobs', 1)),
    preferringNode24(nodeJob('sim:world', world, '--seeds', 8, '--first-seed', seed, '--jobs', 1)),
    preferringNode24(nodeJob('sim:world-crash-points', world, ...crashPoints, '--jobs', 1)),
    nodeJob('sim', 'dist/test/sim/main.js', '--seeds', 100, '--seed', seed),
    testJob('node-safety', filesOf('slow').filter(isOfNode)),
    testJob(
      'slow-tests',
      filesOf('slow').filter((file) => !isOfNode(file)),
    ),
    seededTests(seed),
    testJob('root-tests', filesOf('unit').filter(needsRoot)),
    {
      ...testJob('sim:delivery', [deliveryTest]),
      environment: { DELIVERY_SEEDS: `${seed + 8}-${seed + 13}` },
    },
    nodeJob('sim:crash-points', 'dist/test/sim/crash-points/main.js'),
    nodeJob('sim:rot', 'dist/test/sim/rot/main.js', '--trials', 200, '--seed', seed),
    {
      name: 'crash-images',
      command: ['build/native/test/crash_images', '--images', '20000', '--seed', String(seed)],
    },
    { name: 'tamper', command: ['build/native/test/tamper'] },
  ]
  return jobs.map((job) => ({ ...job, needs: ['native', 'sqlite'] }))
}

/**
 * @param {number} seed
 * @returns {Job}
 */
function seededTests(seed) {
  const environment = {
    RAFT_SEED: String(seed),
    RAFT_SEEDS: '50',
    SWIM_SEEDS: '60',
    // These seeds are known to meet every hard case; sim:delivery tries others.
    DELIVERY_SEEDS: '1-8',
  }
  return { ...testJob('seeded-tests', filesOf('seeded')), environment }
}

/**
 * @param {Scope} scope
 * @returns {Job[]}
 */
function processes(scope) {
  const files = filesOf('process').filter((file) => file !== timedFailoverTest)
  const jobOf = (file) => processJob(scope, file)
  const jobs = [
    nodeJob('campaign', 'dist/test/campaign/main.js', '--seeds', 1, '--first-seed', 5_739_715),
    ...files.filter((file) => longProcessFiles.test(file)).map(jobOf),
    ...files.filter((file) => !longProcessFiles.test(file)).map(jobOf),
    ...filesOf('tools').map((file) =>
      optional(scope, 'it tests a benchmark or a layout', preferringNode24(testJob(file, [file]))),
    ),
  ]
  // Node.js parses these certificates at every start, which takes a fifth of the time of a short command.
  const offline = { NODE_EXTRA_CA_CERTS: undefined }
  const withoutSyncs = existsSync('/usr/bin/eatmydata') ? ['/usr/bin/eatmydata'] : []
  return jobs.map((job) => ({
    ...job,
    command: needsSyncs.test(job.name) ? job.command : [...withoutSyncs, ...job.command],
    needs: usesRelease.test(job.name) ? ['release', 'sqlite'] : ['sqlite'],
    environment: {
      ...job.environment,
      ...lateOptimizer,
      ...(!usesRegistry.test(job.name) && offline),
    },
  }))
}

/**
 * @param {Scope} scope
 * @param {string} file
 * @returns {Job}
 */
function processJob(scope, file) {
  const job = processStep(file)
  const [, product] = /^src\/services\/(\w+)\//.exec(file) ?? []
  if (product === undefined || essentialProductTests.test(file)) return job
  if (scope.changedProducts.includes(product)) return job
  return optional(scope, `${product} has not changed since ${lastRelease()}`, job)
}

/**
 * @param {Scope} scope
 * @returns {Job[]}
 */
function packageAndDrivers(scope) {
  const sqliteFiles = filesOf('sqlite')
  const withNodeSqlite = [
    ...filesOf('database'),
    ...sqliteFiles.filter((file) => file.startsWith('test/')),
  ]
  // Clusters run only with node:sqlite, and the example only with better-sqlite3.
  const withBetterSqlite = sqliteFiles.filter((file) => !file.startsWith('test/sqlite/cluster'))
  const repeated = testJob('node-24', ['test/process/readme.test.ts', ...logTests()])
  return [
    onNode24(testJob('node-sqlite', withNodeSqlite)),
    packaging(scope),
    { ...testJob('better-sqlite3', withBetterSqlite), needs: ['sqlite'] },
    ...withLibraries(),
    optional(scope, 'it repeats the tests of the log and the README', onNode24(repeated)),
  ]
}

/**
 * @param {Scope} scope
 * @returns {Job} one job, because each of its parts packs the checkout
 */
function packaging({ runsAll }) {
  const script = 'node scripts/check-package.mjs && exec node scripts/test.mjs --no-build "$@"'
  return {
    name: 'packaging',
    command: ['sh', '-c', script, 'sh', ...filesOf('packaging')],
    environment: { CLUSTOR_TEST_COMPILATION: runsAll ? 'true' : 'false' },
    needs: ['binary'],
  }
}

/**
 * @param {Job} job
 * @returns {Job}
 */
function onNode24(job) {
  if (existsSync(process.env.NODE_24 ?? '')) return preferringNode24(job)
  return { ...job, skip: 'needs the path of Node.js 24 in NODE_24' }
}

/** @returns {Job[]} These packages are too large for the root's `npm install`, so each folder installs its own. */
function withLibraries() {
  const install = 'npm ci --prefer-offline --no-progress --loglevel=error'
  return ['test/libraries', 'examples/accounts'].map((folder) =>
    onNode24({ name: folder, command: ['bash', '-c', `cd ${folder} && ${install} && npm test`] }),
  )
}

/**
 * Node.js 24 has a SQLite driver, and runs the world simulator faster.
 * @param {Job} job
 * @returns {Job}
 */
function preferringNode24(job) {
  const node = process.env.NODE_24 ?? ''
  if (!existsSync(node)) return job
  const PATH = [path.dirname(node), process.env.PATH].join(path.delimiter)
  return { ...job, environment: { PATH } }
}

/** @returns {string[]} */
function logTests() {
  return filesOf('unit').filter((file) => file.startsWith('test/wal/'))
}

/**
 * @param {string} name
 * @param {string[]} files none for those of `npm test`
 * @returns {Job}
 */
function testJob(name, files) {
  return nodeJob(name, 'scripts/test.mjs', '--no-build', ...files)
}

/**
 * @param {string} name
 * @param {(string | number)[]} words the program and its arguments
 * @returns {Job}
 */
function nodeJob(name, ...words) {
  return { name, command: ['node', ...words.map(String)] }
}
