// What a job's result depends on outside the checkout: the machine, its programs, and the variables that steer tests and compilers.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { hashOf } from './checkout.mjs'

const inputVariable =
  /^(CLUSTOR_|CRATON_|CEPTRA_|CAXTON_|MOUNT_|AWS_|LC_|LD_)|_SEEDS?$|^(NODE_24|NODE_OPTIONS|RELEASE_CHECKOUT|CC|CXX|C(XX)?FLAGS|LANG|TMPDIR|TZ)$/
/** It has the versions of the libraries, and of the programs that are not on the PATH. */
const debianPackages = '/var/lib/dpkg/status'

/** @returns {string} a hash that is the same for all clones on this machine */
export function hashMachine() {
  const system = [os.hostname(), os.release(), os.cpus()[0]?.model, os.availableParallelism()]
  const variables = Object.entries(process.env).filter(([name]) => inputVariable.test(name))
  const programs = [process.execPath, process.env.NODE_24 ?? '', ...programsOnPath()]
  return hashOf(
    JSON.stringify([system, process.getuid?.(), variables.sort(), programs.map(describeFile)]),
    existsSync(debianPackages) ? readFileSync(debianPackages) : '',
  )
}

/** @returns {string[]} without those of npm packages, which package-lock.json determines */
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
