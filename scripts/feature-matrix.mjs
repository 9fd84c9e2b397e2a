// npm run feature-matrix [-- TARBALL]: installs the packed tarball as users do, with and without its optional packages, and tries in each combination
// what it promises.

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { spawnSync } from 'node:child_process'
import os from 'node:os'
import path from 'node:path'
import { packInto } from './pack.mjs'
import { packageRoot } from './steps.mjs'

const lean = ['--omit=optional']
/** Besides clustor itself. */
const leanPackagesMax = 12
const entries = (...names) => names.map((name) => `await import('${name}')`).join('; ')

/** Flags of `npm install`, and what must run then: modules, examples, commands. */
const combinations = [
  { name: 'none', install: lean, imports: ['clustor/log'], examples: ['log.mjs'] },
  {
    name: 'net',
    install: lean,
    imports: ['clustor', 'clustor/client'],
    examples: ['state-machine.mjs'],
  },
  {
    name: 'net,snapshot-crypto',
    install: lean,
    imports: ['clustor', 'clustor/snapshot', 'clustor/control'],
    examples: ['encrypted-log.mjs'],
  },
  {
    name: 'net,admin-http',
    install: [],
    imports: ['clustor', 'clustor/admin', 'clustor/security'],
    examples: ['state-machine.mjs'],
  },
  {
    name: 'full',
    install: [],
    imports: ['clustor'],
    examples: ['node.mjs'],
    commands: [['selftest']],
  },
]

const folder = mkdtempSync(path.join(os.tmpdir(), 'clustor-features-'))
try {
  const [given] = process.argv.slice(2)
  const tarball = given ? path.resolve(given) : packInto(path.join(folder, 'packed'))
  const installed = new Map()
  let failed = 0
  for (const combination of combinations) {
    const key = combination.install.join(' ')
    if (!installed.has(key)) installed.set(key, install(tarball, combination))
    const complaint = tryOut(installed.get(key), combination)
    console.log(`${combination.name}: ${complaint ?? 'ok'}`)
    if (complaint !== null) failed += 1
  }
  console.log(`${combinations.length - failed} passed, ${failed} failed`)
  process.exitCode = failed === 0 ? 0 : 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}

/** An empty project that gets the package and nothing else. */
function install(tarball, combination) {
  const project = path.join(folder, combination.name.replace(/\W/g, '-'))
  mkdirSync(project)
  writeFileSync(path.join(project, 'package.json'), '{ "private": true, "type": "module" }\n')
  cpSync(path.join(packageRoot, 'docs', 'examples'), path.join(project, 'examples'), {
    recursive: true,
  })
  const flags = ['--no-audit', '--no-fund', '--ignore-scripts', ...combination.install]
  const complaint = run(project, 'npm', ['install', ...flags, tarball])
  if (complaint !== null) throw new Error(`npm install: ${complaint}`)
  cpSync(path.join(packageRoot, 'scripts', 'feature-trial.mjs'), path.join(project, 'trial.mjs'))
  if (combination.install === lean) assertLean(project)
  return project
}

function assertLean(project) {
  const { packages } = JSON.parse(
    readFileSync(path.join(project, 'node_modules', '.package-lock.json'), 'utf8'),
  )
  const count = Object.keys(packages).length - 1
  console.log(`--omit=optional installs ${count} packages besides clustor`)
  if (count > leanPackagesMax) throw new Error(`at most ${leanPackagesMax} are allowed`)
}

function tryOut(project, { name, imports, examples, commands = [] }) {
  const features = name === 'full' ? ['admin-http', 'snapshot-crypto'] : name.split(',')
  const runs = [
    ['node', ['--input-type=module', '--eval', entries(...imports)]],
    ...examples.map((example) => ['node', [path.join('examples', example)]]),
    ...(name === 'none' ? [] : [['node', ['trial.mjs', ...features]]]),
    ...commands.map((words) => ['npx', ['clustor', ...words]]),
  ]
  for (const [program, words] of runs) {
    const complaint = run(project, program, words)
    if (complaint !== null) return complaint
  }
  return null
}

function run(cwd, program, words) {
  const { status, stdout, stderr } = spawnSync(program, words, { cwd, encoding: 'utf8' })
  return status === 0
    ? null
    : `${program} ${words.join(' ')} ended with ${status}\n${stdout}${stderr}`
}
