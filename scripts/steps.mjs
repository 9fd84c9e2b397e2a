// Runs named commands one after the other and counts what they say, so that every script of the project ends with the same
// line: `N passed, N failed, N skipped`.

import { spawn } from 'node:child_process'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { limitGroup, limitSilence } from './process-group.mjs'

/** The folder of package.json. */
export const packageRoot = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '..')

/** The folders of the packages that stand on clustor, the products and examples, below the package root. */
export function workspaces() {
  const { workspaces } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8'))
  return workspaces
    .map((pattern) => pattern.replace(/\/\*$/, ''))
    .filter((parent) => existsSync(path.join(packageRoot, parent)))
    .flatMap((parent) =>
      readdirSync(path.join(packageRoot, parent)).map((name) => path.join(parent, name)),
    )
    .filter((folder) => existsSync(path.join(packageRoot, folder, 'tsconfig.json')))
}

/** How the programs we run close: each function returns null when the output holds no such line. */
const closingLines = [
  (text) => countsOf(text.match(/^(?:\w+: )?(\d+) passed, (\d+) failed\b/gm)?.at(-1)),
  (text) => avaCounts(text),
  (text) => ctestCounts(text),
]

/**
 * @typedef {object} Step
 * @property {string} name what is checked, in a few words
 * @property {string[]} command program and arguments; programs of node_modules/.bin are found
 * @property {boolean} [quiet] print the output only when the step fails
 * @property {boolean} [single] count the step as one check, whatever its output counts
 * @property {string} [after] name of an earlier step that has to end first, when several run at once
 * @property {Record<string, string | undefined>} [environment] undefined removes a variable
 * @property {number} [secondsMax] after so long the command and its children are killed, and the step has failed
 * @property {string} [skipAtLimit] the reason with which a step that is killed at `secondsMax` is skipped, unless a test in it has failed
 * @property {number} [silenceSecondsMax] the command is killed when it has printed nothing for so long
 */

/** @typedef {{ passed: number, failed: number, skipped: number, failure?: string }} Counts `failure` is what a quiet step has printed about it */
/** @typedef {Counts & { name: string, seconds: number, cpuSeconds: number, skips?: string[], isOutOfTime?: boolean }} StepResult `isOutOfTime` if it was skipped at its limit */
/** @typedef {{ exitCode: number, text: string, cpuSeconds?: number, isCutOff?: true }} Ended how a command ended, and all that it printed */

/**
 * Runs all steps, also after a failure, and sets the exit code.
 * @param {Step[]} steps
 * @param {number} atOnce how many run beside each other; more than one only for quiet ones
 */
export async function runSteps(steps, atOnce = 1) {
  const results = []
  const ended = new Map()
  await runPool(steps, atOnce, async (step) => {
    const result = Promise.resolve(ended.get(step.after)).then(() => runStep(step))
    ended.set(step.name, result)
    results.push(await result)
  })
  printTotal(results)
}

/**
 * @template Item
 * @param {Item[]} items in the order in which they start
 * @param {number} atOnce
 * @param {(item: Item) => Promise<unknown>} run
 */
export async function runPool(items, atOnce, run) {
  const waiting = items.values()
  const work = async () => {
    for (const item of waiting) await run(item)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
}

/**
 * Prints the closing line and sets the exit code.
 * @param {Counts[]} results
 */
export function printTotal(results) {
  const total = (name) => results.reduce((sum, result) => sum + result[name], 0)
  console.log(`\n${total('passed')} passed, ${total('failed')} failed, ${total('skipped')} skipped`)
  process.exitCode = total('failed') === 0 ? 0 : 1
}

/**
 * @param {Step} step
 * @returns {Promise<StepResult>}
 */
export async function runStep(step) {
  const startedAtMs = performance.now()
  if (!step.quiet) console.log(`\n> ${step.name}`)
  const command = step.quiet ? timed(step.command) : step.command
  const ended = splitCpuTime(await runCommand({ ...step, command }))
  const seconds = (performance.now() - startedAtMs) / 1000
  const isSkipped = ended.isCutOff && step.skipAtLimit !== undefined && !ended.text.includes('✘')
  return {
    ...(isSkipped ? reportSkip(step.name, step.skipAtLimit) : report(step, ended, seconds)),
    name: step.name,
    seconds,
    cpuSeconds: ended.cpuSeconds ?? 0,
    skips: skipsIn(ended.text),
    isOutOfTime: isSkipped === true,
  }
}

/**
 * @param {string} name
 * @param {string} reason
 * @returns {Counts}
 */
export function reportSkip(name, reason) {
  console.log(`- [skip] ${name} (${reason})`)
  return { passed: 0, failed: 0, skipped: 1 }
}

/**
 * Makes a command end its output with the CPU time of all its processes. Those whose parent was killed count only if tini
 * is there to adopt them.
 * @param {string[]} command
 * @returns {string[]}
 */
function timed(command) {
  const reaper = existsSync('/usr/bin/tini') ? ['/usr/bin/tini', '-s', '--'] : []
  return [
    'sh',
    '-c',
    '"$@"; status=$?; echo "CPU time:"; times; exit $status',
    'sh',
    ...reaper,
    ...command,
  ]
}

/**
 * @param {Ended} ended of a `timed` command
 * @returns {Ended}
 */
function splitCpuTime(ended) {
  const { text } = ended
  const [lines, ...fields] = /CPU time:\n.*\n(\d+)m(\S+)s (\d+)m(\S+)s\n/.exec(text) ?? []
  if (lines === undefined) return ended
  const [userMinutes, userSeconds, systemMinutes, systemSeconds] = fields.map(parseFloat)
  const cpuSeconds = 60 * (userMinutes + systemMinutes) + userSeconds + systemSeconds
  return { ...ended, text: text.replace(lines, ''), cpuSeconds }
}

/**
 * Counts the results of a step. Of a quiet step it prints the verdict, and then the failures, or else the skipped tests and
 * the lines that begin with `note:`.
 * @param {Pick<Step, 'name' | 'quiet' | 'single'>} step
 * @param {Ended} ended
 * @param {number} seconds
 * @returns {Counts}
 */
export function report(step, { exitCode, text, cpuSeconds }, seconds) {
  const counts = { ...countsOfStep(step, exitCode, text), skipped: skipsIn(text).length }
  if (!step.quiet) return counts
  const cpu = cpuSeconds === undefined ? '' : `, ${cpuSeconds.toFixed(1)} CPU s`
  const verdict = `${exitCode === 0 ? 'ok  ' : 'FAIL'} ${step.name} (${seconds.toFixed(1)} s${cpu})`
  const notes = [...skipsIn(text), ...(text.match(/^note: .*/gm) ?? [])]
  const details = exitCode === 0 ? notes.join('\n') : withoutPassedTests(text).trimEnd()
  const printed = details === '' ? verdict : `${verdict}\n${details.replace(/^/gm, '     ')}`
  console.log(printed)
  return exitCode === 0 ? counts : { ...counts, failure: printed }
}

/**
 * The lines in which a program reports a skipped test, each with its reason.
 * @param {string} text
 * @returns {string[]}
 */
export function skipsIn(text) {
  return stripColors(text).match(/(?<=^\s*)- \[skip\] .*/gm) ?? []
}

/**
 * Removes ava's line for each test that passed, and the log below that line.
 * @param {string} text
 * @returns {string}
 */
export function withoutPassedTests(text) {
  return stripColors(text).replaceAll(/^ {2}✔ .*\n(?: {4}.*\n)*/gm, '')
}

/**
 * Runs one command; its output is returned, and shown at once unless the step is quiet.
 * @param {Omit<Step, 'name'>} step
 * @returns {Promise<Ended>}
 */
export function runCommand({
  command,
  quiet = false,
  environment = {},
  secondsMax,
  silenceSecondsMax,
}) {
  const [program, ...commandArguments] = command
  const binaries = path.join(packageRoot, 'node_modules', '.bin')
  const searchPath = [binaries, environment.PATH ?? process.env.PATH ?? ''].join(path.delimiter)
  const child = spawn(program, commandArguments, {
    cwd: packageRoot,
    env: { ...process.env, ...environment, PATH: searchPath },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: secondsMax !== undefined,
  })
  const chunks = []
  let isCutOff = false
  const collect = (stream) => (chunk) => {
    chunks.push(chunk)
    if (!quiet) stream.write(chunk)
  }
  child.stdout.on('data', collect(process.stdout))
  child.stderr.on('data', collect(process.stderr))
  if (secondsMax !== undefined && child.pid !== undefined) {
    const notice = `\nKilled at its time limit of ${Math.round(secondsMax)} s.\n`
    limitGroup(child, secondsMax, () => {
      isCutOff = child.exitCode === null
      collect(process.stderr)(Buffer.from(notice))
    })
  }
  if (silenceSecondsMax !== undefined) {
    const notice = `\nKilled after ${silenceSecondsMax} s without output.\n`
    limitSilence(child, silenceSecondsMax, () => collect(process.stderr)(Buffer.from(notice)))
  }
  return new Promise((resolve) => {
    child.on('error', (error) => resolve({ exitCode: 1, text: String(error) }))
    child.on('close', (exitCode) => {
      const text = Buffer.concat(chunks).toString()
      resolve({ exitCode: exitCode ?? 1, text, ...(isCutOff && { isCutOff }) })
    })
  })
}

/** A step that exits with an error has failed at least once, even if it died before it could count. */
function countsOfStep(step, exitCode, text) {
  const counts = step.single ? null : countsIn(text)
  if (counts === null) return exitCode === 0 ? { passed: 1, failed: 0 } : { passed: 0, failed: 1 }
  return exitCode === 0 ? counts : { passed: counts.passed, failed: Math.max(1, counts.failed) }
}

/** The counts of the closing line in a program's output, or null. */
export function countsIn(text) {
  const plain = stripColors(text)
  for (const read of closingLines) {
    const counts = read(plain)
    if (counts !== null) return counts
  }
  return null
}

function countsOf(line) {
  if (line === undefined) return null
  const [passed, failed] = line.match(/\d+/g).map(Number)
  return { passed, failed }
}

/** ava marks each test and closes with `12 tests passed`, or with failures, uncaught exceptions, rejections and timeouts. */
function avaCounts(text) {
  const failurePattern =
    /^\s*(\d+) (?:tests?|hooks?|uncaught exceptions?|unhandled rejections?)(?: failed)?$/gm
  const failed = [...text.matchAll(failurePattern)].reduce(
    (total, match) => total + Number(match[1]),
    0,
  )
  const passed = [...text.matchAll(/^\s*✔ /gm)].length
  const isAva = /^\s*─$/m.test(text)
  return isAva ? { passed, failed } : null
}

/** ctest closes with `100% tests passed, 0 tests failed out of 12`. */
function ctestCounts(text) {
  const match = text.match(/tests passed, (\d+) tests? failed out of (\d+)/)
  if (match === null) return null
  return { passed: Number(match[2]) - Number(match[1]), failed: Number(match[1]) }
}

function stripColors(text) {
  return text.replaceAll(/\u001b\[[0-9;]*m/g, '')
}
