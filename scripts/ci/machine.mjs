// What a job's result depends on besides the checkout's files: the machine, its programs, the installed packages, and the variables that steer tests and compilers.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { hashOf } from './checkout.mjs'

const inputVariable =
  /^(CLUSTOR_|CRATON_|CEPTRA_|CAXTON_|MOUNT_|SQL_|AWS_|LC_|LD_)|(^|_)SEEDS?$|^(NODE_OPTIONS|RELEASE_CHECKOUT|CC|CXX|C(XX)?FLAGS|LANG|TMPDIR|TZ)$/
/** It has the versions of the libraries, and of the programs that are not on the PATH. */
const debianPackages = '/var/lib/dpkg/status'

/**
 * @param {string} root of the checkout
 * @returns {string} a hash that is the same for all complete clones on this machine that have the same packages
 */
export function hashMachine(root) {
  const system = [os.hostname(), os.release(), os.cpus()[0]?.model, os.availableParallelism()]
  const variables = Object.entries(process.env).filter(([name]) => inputVariable.test(name))
  const programs = [process.execPath, ...programsOnPath()]
  return hashOf(
    JSON.stringify([system, process.getuid?.(), variables.sort(), programs.map(describeFile)]),
    JSON.stringify([installedPackages(root), isShallowClone(root)]),
    existsSync(debianPackages) ? readFileSync(debianPackages) : '',
  )
}

/**
 * @param {string} root
 * @returns {string[]} with their versions, which can lag behind package-lock.json
 */
function installedPackages(root) {
  const file = path.join(root, 'node_modules', '.package-lock.json')
  const { packages = {} } = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
  return Object.entries(packages).map(([name, { version }]) => `${name} ${version}`)
}

/**
 * @param {string} root
 * @returns {boolean} whether the tests that build an earlier release must be skipped
 */
function isShallowClone(root) {
  const words = ['rev-parse', '--is-shallow-repository']
  return spawnSync('git', words, { cwd: root, encoding: 'utf8' }).stdout.trim() !== 'false'
}

/** @returns {string[]} without those of npm packages */
function programsOnPath() {
  return [...new Set((process.env.PATH ?? '').split(path.delimiter))]
    .filter((folder) => !folder.includes('node_modules'))
    .flatMap(filesIn)
}

/**
 * @param {string} folder
 * @returns {string[]} none if it cannot be listed
 */
function filesIn(folder) {
  try {
    return readdirSync(folder).map((name) => path.join(folder, name))
  } catch {
    return []
  }
}

/**
 * @param {string} file
 * @returns {string}
 */
function describeFile(file) {
  try {
    const { size, mtimeMs } = statSync(file)
    return `${file} ${size} ${mtimeMs}`
  } catch {
    return `${file} is unreadable`
  }
}
