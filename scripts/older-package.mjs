import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

const cache = path.join(packageRoot, 'build', 'versions')
const addon = 'build/Release/clustor.node'
const addonSources = ['binding.gyp', 'native', ':!native/test', ':!native/fuzz']

/**
 * The package of a commit, built once: its folder below build/versions finds the dependencies of the checkout.
 * @param {string} commit
 * @returns {{ folder: string, version: string }} its version ends with the commit, which tells it from the checkout's
 */
export function packageOfCommit(commit) {
  const id = git('rev-parse', '--short=10', `${commit}^{commit}`)
  const folder = path.join(cache, id, 'package')
  if (!existsSync(folder)) inNewFolder((scratch) => build(scratch, id, folder))
  return { folder, version: versionOf(folder) }
}

/** The package of the checkout, which is compiled already. */
export function packageOfCheckout() {
  const folder = path.join(cache, 'checkout', 'package')
  rmSync(folder, { recursive: true, force: true })
  inNewFolder((scratch) => pack(packageRoot, scratch, folder))
  return { folder, version: versionOf(folder) }
}

function build(scratch, id, folder) {
  const source = path.join(scratch, 'source')
  mkdirSync(source)
  const archive = execFileSync('git', ['archive', id], { cwd: packageRoot, maxBuffer: 2 ** 30 })
  execFileSync('tar', ['-x'], { cwd: source, input: archive })
  provideDependencies(source, id)
  if (git('diff', '--name-only', id, '--', ...addonSources) === '') {
    cpSync(path.join(packageRoot, addon), path.join(source, addon))
  } else run(source, process.execPath, 'scripts/build-native.cjs')
  run(source, process.execPath, 'scripts/compile.mjs', '.')
  const manifest = path.join(source, 'package.json')
  const described = JSON.parse(readFileSync(manifest, 'utf8'))
  described.version += `-${id}`
  writeFileSync(manifest, JSON.stringify(described))
  pack(source, scratch, folder)
}

/** The checkout's own where both want the same, which spares the registry. */
function provideDependencies(source, id) {
  const isSame =
    git('rev-parse', `${id}:package-lock.json`) === git('hash-object', 'package-lock.json')
  if (isSame) symlinkSync(path.join(packageRoot, 'node_modules'), path.join(source, 'node_modules'))
  else run(source, 'npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error')
}

/** What npm would publish, with the binary of this machine. */
function pack(source, scratch, folder) {
  run(source, 'npm', 'pack', '--ignore-scripts', '--silent', '--pack-destination', scratch)
  const tarball = readdirSync(scratch).find((name) => name.endsWith('.tgz')) ?? ''
  execFileSync('tar', ['-xf', tarball], { cwd: scratch })
  cpSync(path.join(source, addon), path.join(scratch, 'package', addon))
  mkdirSync(path.dirname(folder), { recursive: true })
  renameSync(path.join(scratch, 'package'), folder)
}

function inNewFolder(work) {
  mkdirSync(cache, { recursive: true })
  const scratch = mkdtempSync(path.join(cache, 'new-'))
  try {
    work(scratch)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

const versionOf = (folder) =>
  JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')).version

const git = (...words) => execFileSync('git', words, { cwd: packageRoot, encoding: 'utf8' }).trim()

const run = (cwd, program, ...words) =>
  execFileSync(program, words, { cwd, stdio: ['ignore', 'ignore', 'inherit'] })
