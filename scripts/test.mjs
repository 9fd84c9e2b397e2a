// npm test: installs and builds what is missing, then runs the engine's unit tests and one real start and kill.
// It prints failures, skipped tests, the slowest files and the totals.
//   npm test -- test/wal src/services/craton/test/core    every test file whose path begins so, also those that CI alone runs
//   npm test -- --no-build                                 without compiling first

import { readFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { readArguments } from './arguments.mjs'
import { packageRoot, printTotal, report, runCommand, runStep } from './steps.mjs'
import { runInWorkers } from './suite/entries.mjs'
import { filesOf, processStep, startsProcesses, testFiles } from './suite/files.mjs'
import { stop } from './toolchain.mjs'

const slowestCount = 10
/** One more than there are cores, because many tests wait for timers and disks. */
const workersAtOnce = Math.min(os.availableParallelism() + 1, 8)

const { values, positionals } = readArguments(import.meta.url, {
  'no-build': { type: 'boolean', default: false },
})
const files = chosenFiles(positionals)
// Node.js then compiles the engine once for all the processes that tests start.
process.env.NODE_COMPILE_CACHE ??= path.join(packageRoot, 'build', 'compile-cache')

const isBuilt = values['no-build'] || (await build())
printTotal(isBuilt ? await runTests() : [{ passed: 0, failed: 1, skipped: 0 }])

/**
 * @param {string[]} prefixes
 * @returns {string[]}
 */
function chosenFiles(prefixes) {
  if (prefixes.length === 0)
    return [...filesOf('unit'), ...filesOf('database'), ...filesOf('smoke')]
  const all = testFiles()
  const matches = prefixes.flatMap((prefix) => {
    const found = all.filter((file) => file.startsWith(path.normalize(prefix)))
    if (found.length === 0) stop(`no test file's path begins with ${prefix}`)
    return found
  })
  return [...new Set(matches)]
}

/** @returns {Promise<boolean>} whether it succeeded */
async function build() {
  // The first time takes minutes, so it says what it does.
  const { exitCode } = await runCommand({ command: ['node', 'scripts/bootstrap.mjs', 'test'] })
  return exitCode === 0
}

/** @returns {Promise<import('./steps.mjs').Counts[]>} */
async function runTests() {
  await allowUnsafeTmpdir()
  const results = [
    ...(await runWorkerFiles(files.filter((file) => !startsProcesses(file)))),
    ...(await runProcessFiles(files.filter(startsProcesses))),
  ]
  const times = results.flatMap((result) => result.times).sort((a, b) => b.seconds - a.seconds)
  console.log('\nThe slowest files:')
  for (const { file, seconds } of times.slice(0, slowestCount)) {
    console.log(`${seconds.toFixed(1).padStart(7)} s  ${file}`)
  }
  console.log(`\nnote: ${files.length} files in ${Math.round(process.uptime())} s${cpuTime()}`)
  return results
}

async function allowUnsafeTmpdir() {
  const source = new URL('../dist/src/os/disk-tmpdir.js', import.meta.url)
  const { diskTmpdir, fileSystemKindOf } = await import(source.href)
  if (fileSystemKindOf(diskTmpdir()) === 'local') return
  console.log(`note: ${diskTmpdir()} is on no local disk, so the tests use unsafeFileSystem`)
  const preload = JSON.stringify(path.join(packageRoot, 'scripts/suite/any-file-system.cjs'))
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require ${preload}`
}

/** @typedef {import('./steps.mjs').Counts & { times: import('./suite/entries.mjs').FileTime[] }} Result */

/**
 * @param {string[]} workerFiles
 * @returns {Promise<Result[]>}
 */
async function runWorkerFiles(workerFiles) {
  if (workerFiles.length === 0) return []
  const step = { name: `${workerFiles.length} files in shared workers`, quiet: true }
  console.log(`...  ${step.name}`)
  const startMs = performance.now()
  const { times, ...ended } = await runInWorkers(workerFiles, workersAtOnce)
  return [{ ...report(step, ended, (performance.now() - startMs) / 1000), times }]
}

/**
 * @param {string[]} processFiles
 * @returns {Promise<Result[]>}
 */
async function runProcessFiles(processFiles) {
  const results = []
  for (const file of processFiles) {
    const { seconds, ...counts } = await runStep(processStep(file))
    results.push({ ...counts, times: [{ file, seconds }] })
  }
  return results
}

/** @returns {string} the user and system time of this process and its children, where Linux tells it */
function cpuTime() {
  if (process.platform !== 'linux') return ''
  // Fields 14 to 17 of proc_pid_stat(5), in hundredths of a second; the second field is a name that may hold spaces.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
  return `, ${Math.round(ticks / 100)} CPU seconds`
}
