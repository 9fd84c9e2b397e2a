// npm run test:checkout [-- PATTERN]: types every command that a page or --help gives for building, testing, measuring or packing the
// project, or those that match PATTERN. All of them take hours, and rebuild this checkout: run it in a fresh clone before a release.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { examples } from '../dist/src/cli/examples.js'
import { inlineCommands, isOfCheckout } from '../dist/test/docs/inline.js'
import { projectFiles } from '../dist/test/house/project.js'
import { runSteps } from './steps.mjs'

const scratch = mkdtempSync(path.join(os.tmpdir(), 'clustor-checkout-'))
process.on('exit', () => rmSync(scratch, { recursive: true }))
mkdirSync(path.join(scratch, 'app'))
writeFileSync(path.join(scratch, 'app', 'package.json'), '{}')

const prelude = `
  set -eu -o pipefail
  exec > >(tee "$LOG") 2>&1
  clustor() { node dist/src/cli/main.js "$@"; }
  # A user's project, with the packed checkout in place of the registry's package.
  enter_app() {
    [[ -e $SCRATCH/app/node_modules ]] || npm pack --pack-destination "$SCRATCH"
    cd "$SCRATCH/app"
    npm install ../clustor-*.tgz
  }`

/** What a reader fills in, or does around a command. */
const completions = [
  [/ N$/, ' 100'],
  [/ DIR$/, ' "$SCRATCH"'],
  [/ -- …$/, ' -- craton ceptra caxton'],
  [/^npm install clustor$/, 'enter_app; npx clustor selftest'],
  [/^npm install \.\/clustor-.*\.tgz$/, 'enter_app; npx clustor selftest'],
  [
    /^npm install git\+.*/,
    'cd "$(mktemp -d -p "$SCRATCH")"; npm init --yes; npm install "git+file://$OLDPWD"; npx clustor selftest',
  ],
  [/^npm (ci|explore .*|install [-@].*)$/, 'enter_app; $&; npx clustor selftest'],
  [/^npm start$/, '{ timeout --signal INT 60 $& || true; } | grep /console'],
  [/^apt-get .*/, '$& --simulate'],
]

const pages = ['README.md', ...projectFiles(['docs', 'data', 'examples', 'src/services'], ['.md'])]
const wanted = new RegExp(process.argv[2] ?? '')
const commands = [...pages.flatMap(inlineCommands), ...Object.values(examples).flat()]
const lines = [...new Set(commands)].filter(
  (line) => isOfCheckout(line) && wanted.test(line) && !line.includes('test:checkout'),
)
if (lines.length === 0) throw new Error(`No page has a command that matches ${wanted}.`)

// The logs outlive the run, since they hold the benchmarks' figures and name the tests that were skipped.
const logs = mkdtempSync(path.join(os.tmpdir(), 'clustor-checkout-logs-'))
console.log(`Typing ${lines.length} of the pages' commands. Their output is in ${logs}.`)

await runSteps(
  lines.map((line) => {
    const completed = completions.reduce((text, each) => text.replace(...each), line)
    const command = ['bash', '-c', `${prelude}\n${completed}`]
    const environment = { SCRATCH: scratch, LOG: path.join(logs, line.replaceAll(/\W+/g, '-')) }
    return { name: line, command, environment, quiet: true, single: true }
  }),
)
