// The stages of CI, and which of their jobs a run skips. scripts/suite/files.mjs says which test files belong where.

import { existsSync, readFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'
import { hasZig } from '../release/zig.mjs'
import { filesOf, processStep } from '../suite/files.mjs'
import { lastRelease } from './changed-files.mjs'
import { productOf } from './inputs.mjs'
import { lateOptimizer } from './late-optimizer.mjs'
import { releaseParts } from './release-plan.mjs'

/** @typedef {import('./jobs.mjs').Job} Job */

/**
 * @typedef {object} Scope
 * @property {number} seed the first seed of every random campaign
 * @property {boolean} runsAll
 * @property {string[] | null} changedFiles those that differ from the last release; null if that is unknown
 */

const cores = os.availableParallelism()
/** So many SQLite test files take a slow core about a third of a job's time limit. */
const filesPerPartMax = 20
const nativeTests = ['native/test/']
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

/** Process tests of the products and of the console. They take 55 CPU minutes, so they get only the time that the other jobs leave. */
const extendedProcessFiles =
  /^src\/services\/|^test\/process\/(browser-.*|console-proxy|dashboard|input-commands)\.test/

/** A change to the engine can break any product. */
const engine = [/^src\/(?!services\/)/, /^native\/(?!test\/|fuzz\/)/, /^package(-lock)?\.json$/]

/** What the binaries that zig builds are made from. */
const crossBuildInputs =
  /^native\/(?!test\/|fuzz\/|simulation\/)|^scripts\/(build-prebuilds|prebuilds|release\/(zig|mach-o))\.mjs$/

/** One failover under load runs all the same. safety-lifecycle upgrades, kills and recovers each product. */
const productFailoverTest = 'src/services/craton/test/process/cluster.test.ts'

/** @param {string} file a process test */
const isExtended = (file) => extendedProcessFiles.test(file) && file !== productFailoverTest

/** @param {string} file */
const isOfSqliteCluster = (file) => file.startsWith('test/sqlite/cluster')

/** The tests of `npm test`, and those that need better-sqlite3 or check its files. The others would only repeat what has run with node:sqlite. */
const ofBetterSqlite =
  /^examples\/|\/(database|drizzle|encrypted-tasks|kills|mounts|releases)\.test|\/database-(?!model|disputes|formats)/

/**
 * @param {Scope} scope
 * @returns {import('./jobs.mjs').Stage[]}
 */
export function stagesOf(scope) {
  const stages = [
    {
      name: 'static checks',
      jobs: [verify(scope)],
      atOnce: 1,
      buildsItself: true,
      endsRunOnFailure: true,
    },
    // Each of these jobs uses all cores by itself.
    { name: 'tests', jobs: tests(scope), atOnce: 1 },
    { name: 'simulations', jobs: simulations(scope), atOnce: cores },
    // These wait for much of their time. On busy cores, more at once would starve the nodes, whose elections run in real time.
    { name: 'processes', jobs: processes(scope), atOnce: 2 * cores },
    { name: 'package and SQLite drivers', jobs: packageAndDrivers(scope), atOnce: 2 },
    // This stage gets the time that the others have left. Its jobs wait less than the engine's.
    { name: 'products and console', jobs: extendedProcesses(scope), atOnce: cores + 1 },
    { name: 'left to the release tests', jobs: releaseOnly(), atOnce: 1 },
  ]
  // test/support/needs.ts reads this, for the files of which a run skips only some tests.
  const CLUSTOR_TEST_ALL = String(scope.runsAll)
  return stages.map((stage) => ({
    ...stage,
    jobs: stage.jobs.map((job) => ({
      ...job,
      environment: { ...job.environment, CLUSTOR_TEST_ALL },
    })),
  }))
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

/**
 * @param {Scope} scope
 * @returns {Job}
 */
function verify({ runsAll }) {
  const flags = runsAll ? [] : ['--changed']
  return { ...nodeJob('verify', 'scripts/verify.mjs', ...flags), isNeverReused: true }
}

/**
 * @param {Scope} scope
 * @returns {Job[]}
 */
function tests(scope) {
  return [
    {
      name: 'test',
      command: ['bash', 'scripts/ci/as-user.sh', 'npm', 'test'],
      isNeverReused: true,
    },
    {
      ...nodeJob('test:native', 'scripts/test-native.mjs'),
      needs: ['native'],
      testCode: nativeTests,
    },
    macosBuild(scope),
    // Its scripts are outside the checkout, and it takes only seconds.
    {
      ...nodeJob('conformance', 'dist/test/conformance/main.js', '--mode', 'exact'),
      isNeverReused: true,
    },
    {
      ...extendedJob(scope, timedFailoverTest, subjectOf(timedFailoverTest)),
      environment: lateOptimizer,
    },
  ]
}

/**
 * @param {Scope} scope
 * @returns {Job} compiles and links the addon for macOS, whose code no other job compiles
 */
function macosBuild(scope) {
  const job = {
    ...nodeJob('build:macos', 'scripts/build-prebuilds.mjs', '--target', 'aarch64-apple-darwin'),
    onlyInputs: crossBuildInputs,
  }
  const ifPossible = hasZig() ? job : { ...job, skip: 'needs zig on the PATH' }
  if (scope.changedFiles?.some((file) => crossBuildInputs.test(file)) ?? true) return ifPossible
  return optional(scope, `native/ has not changed since ${lastRelease()}`, ifPossible)
}

/**
 * @param {Scope} scope
 * @returns {Job[]} the longest first
 */
function simulations(scope) {
  const { seed } = scope
  const databaseSeeds = ['--database', '--seeds', 9, '--first-seed', seed + 8]
  const world = 'dist/test/sim/world/main.js'
  /** @param {string} name @param {(string | number)[]} flags */
  const worldJob = (name, ...flags) => nodeJob(name, world, ...flags, '--jobs', 1)
  const crashPoints = (from) => ['--crash-points', '--every', 320, '--from', from]
  const isMore = 'it doubles a sample'
  const jobs = [
    optional(scope, 'it tests the simulators', {
      ...nodeJob('sim:bugs', 'dist/test/sim/bugs/main.js'),
      // It runs two simulations for each of about a hundred bugs.
      secondsMax: 45 * 60,
    }),
    ...inParts(
      'node-sqlite',
      nodeSqliteFiles((file) => !isOfSqliteCluster(file)),
    ),
    ...productTests(),
    testJob('node-safety', filesOf('slow').filter(isOfNode)),
    testJob(
      'slow-tests',
      filesOf('slow').filter((file) => !isOfNode(file)),
    ),
    worldJob('sim:databases', ...databaseSeeds),
    worldJob('sim:database-storms', '--database-storms', '--seeds', 7, '--first-seed', seed),
    worldJob('sim:liveness', '--liveness', '--seeds', 6, '--first-seed', seed),
    worldJob('sim:backups', '--backups', '--seeds', 2, '--first-seed', seed),
    worldJob('sim:standby', '--standby', '--seeds', 2, '--first-seed', seed),
    worldJob('sim:sleep', '--sleep', '--seeds', 2, '--first-seed', seed),
    worldJob('sim:world', '--seeds', 2, '--first-seed', seed),
    worldJob('sim:swarm', '--swarm', '--seeds', 3, '--first-seed', seed),
    optional(scope, isMore, worldJob('sim:world-more', '--seeds', 4, '--first-seed', seed + 2)),
    worldJob('sim:world-crash-points', ...crashPoints(7)),
    optional(scope, isMore, worldJob('sim:world-crash-points-more', ...crashPoints(167))),
    nodeJob('sim', 'dist/test/sim/main.js', '--seeds', 100, '--seed', seed),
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
      testCode: nativeTests,
    },
    { name: 'tamper', command: ['build/native/test/tamper'], testCode: nativeTests },
  ]
  return jobs.map((job) => ({ ...job, needs: ['native'] }))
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
  const files = filesOf('process').filter((file) => !isExtended(file))
  const jobs = [
    nodeJob('campaign', 'dist/test/campaign/main.js', '--seeds', 1, '--first-seed', 5_739_715),
    ...files.filter((file) => longProcessFiles.test(file)).map(processStep),
    ...files.filter((file) => !longProcessFiles.test(file)).map(processStep),
    ...filesOf('tools').map((file) =>
      optional(scope, 'it tests a benchmark, a simulator or a layout', testJob(file, [file])),
    ),
  ]
  return jobs.map((job) => withProcessSettings(withTimeForAll(scope, job)))
}

/**
 * @param {Scope} scope
 * @param {Job} job
 * @returns {Job} with `--all`, a matrix of disk faults has hundreds of cases instead of a sample
 */
function withTimeForAll({ runsAll }, job) {
  return runsAll && job.name.includes('/disk-faults-') ? { ...job, secondsMax: 90 * 60 } : job
}

/**
 * @param {Job} job
 * @returns {Job}
 */
function withProcessSettings(job) {
  // Node.js parses these certificates at every start, which takes a fifth of the time of a short command.
  const offline = { NODE_EXTRA_CA_CERTS: undefined }
  const withoutSyncs = existsSync('/usr/bin/eatmydata') ? ['/usr/bin/eatmydata'] : []
  return {
    ...job,
    command: needsSyncs.test(job.name) ? job.command : [...withoutSyncs, ...job.command],
    needs: usesRelease.test(job.name) ? ['release'] : [],
    environment: {
      ...job.environment,
      ...lateOptimizer,
      ...(!usesRegistry.test(job.name) && offline),
    },
  }
}

/**
 * A run may end before all of these have started. order.mjs sorts them; among equals, the products take turns.
 * @param {Scope} scope
 * @returns {Job[]}
 */
function extendedProcesses(scope) {
  const files = filesOf('process').filter((file) => isExtended(file) && file !== timedFailoverTest)
  const turnOf = (/** @type {string} */ file) =>
    files.filter((other) => path.dirname(other) === path.dirname(file)).indexOf(file)
  return files
    .toSorted((left, right) => turnOf(left) - turnOf(right))
    .map((file) => ({
      ...extendedJob(scope, file, [...subjectOf(file), ...engine]),
      ifTimeAllows: !scope.runsAll,
    }))
    .map(withProcessSettings)
}

/**
 * @param {Scope} scope
 * @param {string} file
 * @param {RegExp[]} subject it runs if a file has changed whose path matches
 * @returns {Job}
 */
function extendedJob(scope, file, subject) {
  const job = processStep(file)
  if (scope.changedFiles?.some((changed) => affects(changed, file, subject)) ?? true) return job
  return optional(scope, `its subject has not changed since ${lastRelease()}`, job)
}

/**
 * @param {string} changed any file
 * @param {string} testFile a process test of a product or of the console
 * @param {RegExp[]} subject
 * @returns {boolean}
 */
function affects(changed, testFile, subject) {
  if (changed.endsWith('.test.ts')) return changed === testFile
  return !changed.endsWith('.md') && subject.some((pattern) => pattern.test(changed))
}

/**
 * @param {string} testFile a process test of a product or of the console
 * @returns {RegExp[]} the paths of the sources that it tests, apart from the engine
 */
function subjectOf(testFile) {
  const [product] = /^src\/services\/\w+\//.exec(testFile) ?? []
  if (product !== undefined) return [new RegExp(`^${product}`), /^src\/toolkit\//]
  if (testFile.includes('/input-commands.')) return [/^src\/(services|toolkit)\//]
  if (testFile.includes('/dashboard.')) return [/^deploy\/(grafana|prometheus)\//]
  return [/^src\/console\//]
}

/** @returns {Job[]} the jobs of `npm run test:release` that CI never runs, so that they are counted */
function releaseOnly() {
  return Object.entries(releaseParts).flatMap(([part, { jobs }]) =>
    jobs.map(({ name, command }) => ({
      name: `${part}: ${name.replace(/ --first-seed \d+/, '')}`,
      command,
      skip: `too long for CI, or needs further programs; npm run test:release -- ${part} runs it`,
    })),
  )
}

/** @returns {Job[]} one for each product */
function productTests() {
  const filesByProduct = Map.groupBy(filesOf('products'), productOf)
  return [...filesByProduct].map(([product, files]) => testJob(`${product}-tests`, files))
}

/**
 * @param {(file: string) => boolean} isChosen
 * @returns {string[]} SQLite tests that can run with node:sqlite
 */
function nodeSqliteFiles(isChosen) {
  return filesOf('sqlite').filter((file) => file.startsWith('test/') && isChosen(file))
}

/**
 * @param {string} name
 * @param {string[]} files
 * @returns {Job[]} `NAME-1`, `NAME-2` and so on, which get the files in turn
 */
function inParts(name, files) {
  const count = Math.ceil(files.length / filesPerPartMax)
  const filesByPart = Map.groupBy(files, (_, position) => (position % count) + 1)
  return [...filesByPart].map(([part, own]) => testJob(`${name}-${part}`, own))
}

/**
 * @param {Scope} scope
 * @returns {Job[]}
 */
function packageAndDrivers(scope) {
  const sqliteFiles = filesOf('sqlite')
  // Clusters run only with node:sqlite, and the example only with better-sqlite3.
  const withBetterSqlite = [...filesOf('database'), ...sqliteFiles].filter(
    (file) => !isOfSqliteCluster(file),
  )
  const ownFiles = withBetterSqlite.filter((file) => ofBetterSqlite.test(file))
  const repeatedFiles = withBetterSqlite.filter((file) => !ownFiles.includes(file))
  const environment = { SQL_DRIVER: 'better-sqlite3' }
  const firstStart = 'scripts/ci/first-start.sh'
  return [
    testJob('node-sqlite-clusters', nodeSqliteFiles(isOfSqliteCluster)),
    withLibraries('test/libraries'),
    ...packaging(scope),
    { ...testJob('better-sqlite3', ownFiles), environment },
    ...inParts('better-sqlite3-more', repeatedFiles).map((job) =>
      optional(scope, 'it repeats node-sqlite with the other driver', { ...job, environment }),
    ),
    {
      ...testJob('better-sqlite3-clusters', sqliteFiles.filter(isOfSqliteCluster)),
      skip: 'it repeats node-sqlite-clusters with the other driver; SQL_DRIVER=better-sqlite3 npm test -- test/sqlite/cluster runs it',
    },
    withLibraries('examples/accounts'),
    { name: 'first-start', command: ['bash', firstStart], testCode: [firstStart] },
  ]
}

/**
 * @param {Scope} scope
 * @returns {Job[]} only one of them runs, because both pack the checkout
 */
function packaging({ runsAll }) {
  const script = 'node scripts/check-package.mjs && exec node scripts/test.mjs --no-build "$@"'
  const all = {
    name: 'packaging',
    command: ['sh', '-c', script, 'sh', ...filesOf('packaging')],
    needs: ['binary'],
    packsCheckout: true,
  }
  if (runsAll) return [all]
  return [
    {
      ...testJob('packaging', ['test/packaging/tarball.test.ts']),
      needs: ['binary'],
      packsCheckout: true,
    },
    {
      ...all,
      name: 'the rest of packaging',
      skip: 'it tests bundlers and the staging of a release; --all runs it',
    },
  ]
}

/**
 * @param {string} folder it installs its own packages, which are too large for the root's `npm install`
 * @returns {Job}
 */
function withLibraries(folder) {
  const install = 'npm ci --prefer-offline --no-progress --loglevel=error'
  return {
    name: folder,
    testCode: [`${folder}/`],
    command: ['bash', '-c', `cd ${folder} && ${install} && npm test`],
  }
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
