// Which command runs which test file. Every file belongs to exactly one set, and a new file joins one by its path.

import { readdirSync } from 'node:fs'
import path from 'node:path'
import { packageRoot, workspaces } from '../steps.mjs'

/** The first set with a matching pattern takes a file. */
const patternsBySet = {
  /** `npm run verify`: rules about the repository itself, the tests of its scripts, and agreement between docs and code. */
  house: [/^test\/(house|docs|scripts)\//],
  /** `npm run test:release`, as the parts of the same names. */
  runtimes: [/^test\/runtimes\//],
  containers: [/^test\/process\/containers\./],
  debian: [/\/caxton\/test\/process\/(upgrade-apt|foreign-modules)\./],
  docs: [
    /\/process\/(typed-pages|pages|help|runbook|seed-commands)\./,
    /\/ceptra\/test\/process\/five-minutes\./,
    /\/craton\/test\/process\/guide\./,
  ],
  /** `npm test`: one real start and kill. */
  smoke: [/^test\/process\/start-and-kill\./],
  /** `npm test`. CI repeats them with the other SQLite driver. */
  database: [/^test\/sqlite\/(database(?!-model|-disputes|-formats)|drizzle)/],
  /** `npm run ci -- --all`: the tests of benchmarks, of the simulators, and of the console's layout. */
  tools: [
    /^test\/bench\/(?!fsync\.)/,
    /^test\/process\/(cli-bench-.*|browser-checks)\./,
    /^test\/sim\/(run-seed|world\/run-world)\./,
    /^test\/sqlite\/cluster-bench\./,
    /^test\/wal\/bench-append\./,
  ],
  /** CI: with node:sqlite, and some also with better-sqlite3. */
  sqlite: [/^test\/sqlite\//, /^examples\/jobs\//],
  /** CI: the packed tarball. */
  packaging: [/^test\/packaging\//],
  /** CI: all other process tests. */
  process: [/\/process\//],
  /** CI: randomized tests, for which CI chooses the seeds. */
  seeded: [/^test\/raft\/network\./, /\/caxton\/test\/(swim|simulation\/delivery)\./],
  /** CI: tests in shared workers that need external programs or much processor time. */
  slow: [
    /^test\/admin\/seed-admin-routes\./,
    /^test\/bench\/fsync\./,
    /^test\/cli\/completion\./,
    /^test\/deploy\//,
    /^test\/machine\/(cluster|transactions)\./,
    /^test\/node\/(safety-.*|adoption|backup|backup-drain|disputes|overrides|readiness|restore-cluster|why)\./,
    /^test\/snapshot\/backup-(chain|prune)\./,
    /^test\/operations\//,
    /^test\/raft\/(forwarded-reads|high-round-trip|lease|quiescence)\./,
    /^test\/replica\/(batch-window|chaos|replacement)\./,
    /^test\/toolkit\/input-forms\./,
    /^test\/releases\//,
  ],
  /** CI: the products' tests in shared workers. */
  products: [/^src\/services\//],
  /** `npm test`: all other tests in shared workers. */
  unit: [/./],
}

/** @typedef {keyof typeof patternsBySet} TestSet */

/**
 * @param {TestSet} set
 * @returns {string[]} its source files, relative to the package root
 */
export function filesOf(set) {
  return testFiles().filter((file) => setOf(file) === set)
}

/** @returns {string[]} the source files of all tests, relative to the package root */
export function testFiles() {
  return ['.', ...workspaces()]
    .map((folder) => path.join(folder, 'test'))
    .flatMap(testsBelow)
    .sort()
}

/**
 * @param {string} folder
 * @returns {string[]} without those of the packages that test/libraries installs
 */
function testsBelow(folder) {
  return readdirSync(path.join(packageRoot, folder), { withFileTypes: true }).flatMap((entry) => {
    const file = path.join(folder, entry.name)
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : testsBelow(file)
    return file.endsWith('.test.ts') ? file : []
  })
}

/**
 * @param {string} file the source of a test
 * @returns {string} the file that the compiler makes of it
 */
export function compiled(file) {
  return file.replace(/(^|\/)test\//, '$1dist/test/').replace(/\.ts$/, '.js')
}

/**
 * @param {string} file the source of a test
 * @returns {boolean} whether it runs in a process of its own, and not in a shared worker
 */
export function startsProcesses(file) {
  return /\/(process|packaging|runtimes)\//.test(file)
}

/**
 * The step that runs one test file in a process of its own.
 * @param {string} file the source of a test
 * @returns {import('../steps.mjs').Step}
 */
export function processStep(file) {
  const command = ['ava', '--config', 'ava.process.config.js', compiled(file)]
  return { name: file, command, quiet: true }
}

/**
 * @param {string} file
 * @returns {TestSet}
 */
function setOf(file) {
  return Object.keys(patternsBySet).find((set) =>
    patternsBySet[set].some((pattern) => pattern.test(file)),
  )
}
