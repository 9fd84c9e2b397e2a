// npm run test:release: the tests that take too long for CI, or need programs that it lacks. See docs/reference/test-tools.md.
//   npm run test:release -- asan tsan    the parts with these names
//   npm run test:release -- --list       prints the parts and how to install what they lack, and runs nothing

import { spawnSync } from 'node:child_process'
import { readArguments } from './arguments.mjs'
import { inMinutes, JobRunner } from './ci/jobs.mjs'
import { releaseParts } from './ci/release-plan.mjs'
import { printTotal } from './steps.mjs'
import { stop } from './toolchain.mjs'

const { values, positionals } = readArguments(import.meta.url, { list: { type: 'boolean' } })
const names = positionals.length === 0 ? Object.keys(releaseParts) : positionals
for (const name of names.filter((each) => !Object.hasOwn(releaseParts, each))) {
  stop(`there is no part named ${name}; the parts are ${Object.keys(releaseParts).join(', ')}`)
}

if (values.list) list()
else await run()

function list() {
  for (const name of names) {
    console.log(`${name.padEnd(11)} ${releaseParts[name].subject}`)
    for (const advice of missingFor(name)) console.log(`${''.padEnd(11)} first: ${advice}`)
  }
}

/** A part that lacks something fails at once: its tests would be skipped, and the release would seem tested. */
async function run() {
  const runner = new JobRunner()
  for (const name of names) {
    const { subject, jobs } = releaseParts[name]
    console.log(`\n> ${name}: ${subject}`)
    const missing = missingFor(name)
    if (missing.length > 0) {
      console.log([`FAIL ${name} cannot run yet. First:`, ...missing].join('\n     '))
      runner.results.push({ passed: 0, failed: 1, skipped: 0 })
      continue
    }
    const startSeconds = process.uptime()
    await runner.runStage({ name, jobs, atOnce: 1 })
    console.log(`${name} took ${inMinutes(process.uptime() - startSeconds)}`)
  }
  printTotal(runner.results)
}

/**
 * @param {string} name
 * @returns {string[]} what to do before the part can run
 */
function missingFor(name) {
  const { debian = [], conda = {}, needsRoot = false } = releaseParts[name]
  const packages = debian.filter((each) => !isInstalled(each))
  const condaPackages = Object.keys(conda).filter((each) => !isOnPath(conda[each]))
  const condaCommand = `micromamba create -p DIR -c conda-forge ${condaPackages.join(' ')}`
  return [
    ...(packages.length > 0 ? [`apt-get install ${packages.join(' ')}`] : []),
    ...(condaPackages.length > 0 ? [`${condaCommand}, and put DIR/bin on the PATH`] : []),
    ...(needsRoot && process.getuid?.() !== 0 ? ['become root'] : []),
  ]
}

/** @param {string} name of a Debian package; on other systems the tests themselves say what they lack */
function isInstalled(name) {
  const query = spawnSync('dpkg-query', ['-W', '-f=${db:Status-Status}', name], {
    encoding: 'utf8',
  })
  return query.error !== undefined || query.stdout === 'installed'
}

/** @param {string} program */
function isOnPath(program) {
  return spawnSync('sh', ['-c', 'command -v "$0"', program]).status === 0
}
