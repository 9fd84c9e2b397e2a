// Generates the files that ava runs in place of the test files: one for each folder, because a worker costs more processor
// time to start, and to load the engine into, than most test files need.

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { packageRoot, runCommand } from '../steps.mjs'
import { compiled } from './files.mjs'

/** Hooks and replaced globals would reach the other files of a worker. */
const needsOwnWorker = [
  /\b(test|ava)\.(serial\.)?(before|after)/,
  /\b(Date\.now|Math\.random|globalThis\.\w+|process\.env(\.\w+|\[.+\])) = /,
  /\bdelete process\.env\b/,
  /^import '[^']+'$/m,
  /\bfake-timers\b/,
]

/** ava's own timeout never fires if it falls within a test's `t.timeout`, and cannot end a worker that is blocked in native code. */
const silenceSecondsMax = 300

/**
 * @typedef {object} FileTime
 * @property {string} file
 * @property {number} seconds
 */

/**
 * Runs test files in shared workers.
 * @param {string[]} files sources of tests
 * @param {number} atOnce how many workers run at the same time
 * @returns {Promise<import('../steps.mjs').Ended & { times: FileTime[] }>}
 */
export async function runInWorkers(files, atOnce) {
  mkdirSync(path.join(packageRoot, 'build'), { recursive: true })
  const folder = mkdtempSync(path.join(packageRoot, 'build', 'test-entries-'))
  const timesFile = path.join(folder, 'times.jsonl')
  try {
    writeFileSync(timesFile, '')
    const entries = groupsOf(files).map((group, position) => {
      // ava starts its files in the order of their names.
      const entry = path.join(folder, `worker${String(position).padStart(3, '0')}.mjs`)
      writeFileSync(entry, entryText(group, timesFile))
      return path.relative(packageRoot, entry)
    })
    const command = ['ava', '--concurrency', String(atOnce), ...entries]
    const { exitCode, text } = await runCommand({ command, quiet: true, silenceSecondsMax })
    const lines = readFileSync(timesFile, 'utf8').split('\n').filter(Boolean)
    const times = lines.map((line) => JSON.parse(line))
    const unfinished = files.filter((file) => !times.some((time) => time.file === file))
    const ending = unfinished.length === 0 ? '' : `\nUnfinished files: ${unfinished.join(', ')}\n`
    return { exitCode, text: text.replaceAll(/worker\d{3} › /g, '') + ending, times }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/**
 * The files of each worker. The largest groups come first, so that none of them runs alone at the end.
 * @param {string[]} files sources of tests
 * @returns {string[][]}
 */
export function groupsOf(files) {
  const groups = new Map()
  for (const file of files) {
    const source = readFileSync(path.join(packageRoot, file), 'utf8')
    const key = needsOwnWorker.some((pattern) => pattern.test(source))
      ? file
      : sharedKey(file, source)
    groups.set(key, [...(groups.get(key) ?? []), file])
  }
  return [...groups.values()].sort((left, right) => right.length - left.length)
}

/**
 * Tests in virtual time replace the globals in the same way, so they share a worker with each other.
 * @param {string} file
 * @param {string} source
 * @returns {string}
 */
function sharedKey(file, source) {
  return source.includes("/virtual-test.js'") ? 'virtual time' : path.dirname(file)
}

/**
 * @param {string[]} group
 * @param {string} timesFile
 * @returns {string}
 */
function entryText(group, timesFile) {
  const files = group.map((name) => ({
    name,
    url: pathToFileURL(path.join(packageRoot, compiled(name))).href,
  }))
  const worker = new URL('shared-worker.mjs', import.meta.url).href
  return [
    `import { declareFiles } from ${JSON.stringify(worker)}`,
    `await declareFiles(${JSON.stringify(files)}, ${JSON.stringify(timesFile)})`,
  ].join('\n')
}
