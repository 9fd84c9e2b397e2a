// Installs the packages of package-lock.json: all of them, or the few that `npm start` needs. It imports no package itself.

import { spawnSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { packageRoot } from './steps.mjs'
import { stop } from './toolchain.mjs'

/** @typedef {Record<string, { version?: string, optional?: boolean, devOptional?: boolean }>} Packages by their folders */

/** The development packages that build the addon, the engine and the console. */
const buildPackages = [
  '@preact/signals',
  '@types/node',
  'better-sqlite3',
  'esbuild',
  'node-gyp',
  'preact',
  'rolldown',
  'typescript-7',
  'uplot',
]

const modules = path.join(packageRoot, 'node_modules')
/** npm writes this list of the installed packages when an installation has ended. */
const installedFile = path.join(modules, '.package-lock.json')

/** @returns {boolean} whether all versions of the lock file are installed */
export function hasAllPackages() {
  const installed = installedPackages()
  return Object.entries(lockedPackages()).every(
    ([place, { version, optional, devOptional }]) =>
      !place.includes('node_modules/') ||
      // Packages for other platforms are not installed.
      (place in installed ? installed[place].version === version : optional || devOptional),
  )
}

/** @returns {boolean} whether those of `npm start` are installed, and none in another version than the lock file's */
export function hasStartPackages() {
  const [installed, locked] = [installedPackages(), lockedPackages()]
  const { dependencies, devDependencies } = startManifest()
  const names = Object.keys({ ...dependencies, ...devDependencies })
  return (
    names.every((name) => `node_modules/${name}` in installed) &&
    Object.entries(installed).every(
      ([place, { version }]) => !(place in locked) || locked[place].version === version,
    )
  )
}

export function installAllPackages() {
  console.log('clustor: installing the packages of package-lock.json')
  // `npm ci` would first delete the packages that are there.
  runNpm(packageRoot, existsSync(installedFile) ? ['install', '--no-save'] : ['ci'])
}

/**
 * npm cannot install a chosen part of a project. So it gets a smaller project with the same lock file, which puts the same
 * versions into the same folders, and a later `npm install` only adds the others.
 */
export function installStartPackages() {
  if (existsSync(modules)) return installAllPackages()
  console.log('clustor: installing the packages that npm start needs')
  const project = path.join(packageRoot, 'build', 'start-packages')
  mkdirSync(project, { recursive: true })
  writeFileSync(path.join(project, 'package.json'), JSON.stringify(startManifest()))
  for (const name of ['package-lock.json', '.npmrc']) {
    const file = path.join(packageRoot, name)
    if (existsSync(file)) copyFileSync(file, path.join(project, name))
  }
  runNpm(project, ['ci'])
  renameSync(path.join(project, 'node_modules'), modules)
  rmSync(project, { recursive: true })
}

/** @returns {Record<string, any>} package.json without its workspaces and the packages of the tests */
function startManifest() {
  const manifest = readJson(path.join(packageRoot, 'package.json'))
  const { name, version, dependencies, optionalDependencies, overrides } = manifest
  const devDependencies = Object.fromEntries(
    buildPackages.map((each) => [each, manifest.devDependencies[each]]),
  )
  return { name, version, dependencies, optionalDependencies, devDependencies, overrides }
}

/**
 * @param {string} project
 * @param {string[]} verb
 */
function runNpm(project, verb) {
  const flags = ['--ignore-scripts', '--include=dev', '--include=optional', '--loglevel=error']
  // npm passes the flags of `npm pack --dry-run` on to the npm that a script starts.
  const { status } = spawnSync('npm', [...verb, ...flags, '--dry-run=false', '--prefix=.'], {
    cwd: project,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  })
  if (status !== 0) stop(`npm ${verb[0]} has failed; see above, and then repeat your command`)
}

/** @returns {Packages} */
function lockedPackages() {
  return readJson(path.join(packageRoot, 'package-lock.json')).packages
}

/** @returns {Packages} */
function installedPackages() {
  return existsSync(installedFile) ? readJson(installedFile).packages : {}
}

/** @param {string} file @returns {Record<string, any>} */
function readJson(file) {
  return JSON.parse(readFileSync(file, 'utf8'))
}
