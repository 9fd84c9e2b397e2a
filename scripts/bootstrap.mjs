// Installs and compiles what a checkout lacks, so that `npm start` and `npm test` each work as its first command.
// It runs before any package is installed, and so imports none.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import path from 'node:path'
import { packageRoot } from './steps.mjs'
import { stop } from './toolchain.mjs'

const lockFile = path.join(packageRoot, 'package-lock.json')
/** npm writes this list of the installed packages when an installation has ended. */
const installedFile = path.join(packageRoot, 'node_modules', '.package-lock.json')

if (!hasPackages()) installPackages()
runScript('build-native.cjs')
if (!hasSqliteDriver()) compileSqliteDriver()

/** @returns {boolean} whether the versions of the lock file are installed */
function hasPackages() {
  if (!existsSync(installedFile)) return false
  const installed = packagesOf(installedFile)
  return Object.entries(packagesOf(lockFile)).every(
    ([place, { version, optional, devOptional }]) =>
      !place.includes('node_modules/') ||
      // Packages for other platforms are not installed.
      (place in installed ? installed[place].version === version : optional || devOptional),
  )
}

/**
 * @param {string} file
 * @returns {Record<string, { version?: string, optional?: boolean, devOptional?: boolean }>}
 */
function packagesOf(file) {
  return JSON.parse(readFileSync(file, 'utf8')).packages
}

function installPackages() {
  // A missing compiler is reported before minutes go into the download.
  runScript('build-native.cjs', '--check-tools')
  console.log('clustor: installing the packages of package-lock.json')
  // `npm ci` would delete a compiled better-sqlite3.
  const verb = existsSync(installedFile) ? ['install', '--no-save'] : ['ci']
  const flags = ['--ignore-scripts', '--include=dev', '--include=optional', '--loglevel=error']
  const { status } = spawnSync('npm', [...verb, ...flags], {
    cwd: packageRoot,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  })
  if (status !== 0) stop(`npm ${verb[0]} has failed; see above, and then repeat your command`)
}

/** @returns {boolean} */
function hasSqliteDriver() {
  if (isBuiltin('node:sqlite')) return true
  const open = "new (require('better-sqlite3'))(':memory:').close()"
  return spawnSync(process.execPath, ['--eval', open], { cwd: packageRoot }).status === 0
}

function compileSqliteDriver() {
  runScript('build-native.cjs', '--check-tools')
  console.log(
    `clustor: compiling better-sqlite3, because databases need it on Node.js ${process.versions.node}; that takes a few minutes, once`,
  )
  runScript('build-sqlite.mjs')
}

/**
 * Runs another script of this folder, and exits if it fails.
 * @param {string} name
 * @param {string[]} scriptArguments
 */
function runScript(name, ...scriptArguments) {
  const script = path.join(packageRoot, 'scripts', name)
  const { status } = spawnSync(process.execPath, [script, ...scriptArguments], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
