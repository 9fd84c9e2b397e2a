// Runs several test files in one ava worker, one file after the other. Within a file the order is ava's own: the serial tests,
// then all others at once. So a file behaves as it does alone.

import { appendFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'

const require = createRequire(import.meta.url)
/** What ava's entry point will export. */
const { refs } = require(path.join(require.resolve('ava'), '../../lib/worker/state.js'))
const ava = refs.runnerChain
/** Bound before any test file can replace the clock. */
const nowMs = performance.now.bind(performance)
const realTimeout = setTimeout
/** How long a worker may take to close what its tests have opened. */
const exitMsMax = 30_000

/**
 * @typedef {object} Declaration a call such as `test.serial(title, body)`
 * @property {string[]} modifiers
 * @property {unknown[]} callArguments
 */

/**
 * Imports the files and declares their tests, each with the name of its file in front of its title.
 * @param {{ name: string, url: string }[]} files
 * @param {string} timesFile gets a line of JSON with `file` and `seconds` when a file has ended
 */
export async function declareFiles(files, timesFile) {
  // The tests have no source maps, and those of the dependencies take long to load.
  process.setSourceMapsEnabled(false)
  const recorded = recordDeclarations()
  const loaded = []
  for (const { name, url } of files) {
    const importMs = nowMs()
    await import(url)
    if (recorded.length === 0) throw new Error(`${name} declares no test`)
    loaded.push({ name, declarations: recorded.splice(0), loadMs: nowMs() - importMs })
  }

  const declare = testDeclarer()
  let previous = Promise.resolve()
  let startMs = nowMs()
  for (const { name, declarations, loadMs } of loaded) {
    for (const { modifiers, callArguments } of declarations.filter(isHook)) {
      if (files.length > 1) throw new Error(`${name} imports a hook; declare it in the file itself`)
      chainOf(modifiers)(...callArguments)
    }
    const tests = declarations.filter((each) => !isHook(each))
    previous = declareFile({ name, tests, start: previous, declare }).then(() => {
      const seconds = (loadMs + nowMs() - startMs) / 1000
      appendFileSync(timesFile, `${JSON.stringify({ file: name, seconds })}\n`)
      startMs = nowMs()
    })
  }
  previous.then(() => realTimeout(reportLeak, exitMsMax, files).unref())
}

/**
 * Ends a worker that something keeps alive. A test that has failed before its cleanup is the usual cause.
 * @param {{ name: string }[]} files
 */
function reportLeak(files) {
  const open = process.getActiveResourcesInfo().join(', ')
  throw new Error(`still open after ${files.map(({ name }) => name).join(', ')}: ${open}`)
}

/**
 * Makes `import test from 'ava'` yield a function that only records its calls. ava has no public way to do this,
 * so the function is exchanged before the first import reads it.
 * @returns {Declaration[]} grows with each call
 */
function recordDeclarations() {
  const recorded = []
  const recorder = (modifiers) =>
    new Proxy(chainOf(modifiers), {
      apply: (_chain, _this, callArguments) => void recorded.push({ modifiers, callArguments }),
      get: (chain, key) =>
        Object.hasOwn(chain, key) && typeof chain[key] === 'function' && key !== 'macro'
          ? recorder([...modifiers, key])
          : chain[key],
    })
  refs.runnerChain = recorder([])
  return recorded
}

/**
 * @callback Declare declares a test that begins when `start` resolves
 * @param {string} file
 * @param {Declaration} test
 * @param {Promise<unknown>} start
 * @returns {Promise<unknown>} resolves when the test and its teardown have ended
 */

/** @returns {Declare} */
function testDeclarer() {
  const endByTitle = new Map()
  const hook = 'end of test'
  ava.afterEach.always(hook, (t) => endByTitle.get(t.title.slice(`${hook} for `.length))())
  return (file, { modifiers, callArguments: [ownTitle, body, ...rest] }, start) => {
    // ava collapses white space in a title, and the hook finds the test by its title.
    const title = `${file} › ${ownTitle}`.trim().replaceAll(/\s+/g, ' ')
    // ava would run the serial tests of all files first; `start` keeps them in order instead.
    const chain = chainOf(modifiers.filter((modifier) => modifier !== 'serial'))
    if (modifiers.includes('todo')) chain(title)
    else chain(title, (t) => start.then(() => body(t, ...rest)))
    if (modifiers.includes('skip') || modifiers.includes('todo')) return start
    return new Promise((resolve) => endByTitle.set(title, resolve))
  }
}

/**
 * @param {{ name: string, tests: Declaration[], start: Promise<unknown>, declare: Declare }} file
 * @returns {Promise<void>} resolves when all its tests have ended
 */
async function declareFile({ name, tests, start, declare }) {
  const isSerial = ({ modifiers }) => modifiers.includes('serial')
  const serialEnd = tests.filter(isSerial).reduce((end, test) => declare(name, test, end), start)
  const ends = tests.filter((test) => !isSerial(test)).map((test) => declare(name, test, serialEnd))
  await Promise.all([serialEnd, ...ends])
}

/** @param {Declaration} declaration */
function isHook({ modifiers }) {
  return modifiers.some((modifier) => /^(before|after)/.test(modifier))
}

/** @param {string[]} modifiers */
function chainOf(modifiers) {
  return modifiers.reduce((chain, modifier) => chain[modifier], ava)
}
