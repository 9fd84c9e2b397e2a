// Links build/clustor_world.node, the addon of `npm run sim:world`. It reuses the object files of the real addon, so it needs
// no CMake. Run scripts/build-native.cjs first.

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { packageRoot } from './steps.mjs'
import { run } from './toolchain.mjs'

const require = createRequire(import.meta.url)
const output = path.join(packageRoot, 'build/clustor_world.node')
const ownFiles = [
  ...filesIn('native/simulation/world'),
  ...['executor.cc', 'pump.cc'].map((name) => path.join(packageRoot, 'native/simulation', name)),
]
/** The translation units of the real addon that those files replace. */
const replacedUnits = /\/(addon|committer_pools|executor|posix_env|posix_thread)\.cc$/

// The addon may have been copied or restored from a cache, without its object files.
if (!existsSync(path.join(packageRoot, 'build/Release/obj.target/clustor/build/units'))) {
  run(process.execPath, ['scripts/build-native.cjs', '--force'])
}
const objects = ['clustor', 'clustor_small', 'clustor_versioned'].flatMap(objectsOf)

if ([...ownFiles, ...objects].some((file) => modifiedMs(file) >= modifiedMs(output))) link()

/** @param {string} target of native/clustor.gypi @returns {string[]} */
function objectsOf(target) {
  const folder = path.join(packageRoot, 'build/Release/obj.target', target)
  return filesIn(`build/units/${target}`)
    .filter((unit) => !replacedUnits.test(unit))
    .map((unit) => path.join(folder, path.relative(packageRoot, unit).replace(/\.cc$/, '.o')))
}

function link() {
  const [compiler, ...launcherArguments] = (process.env.CXX ?? 'g++').trim().split(/\s+/)
  const headers = ['node-api-headers', 'node-addon-api'].map((name) => require(name).include_dir)
  const unfinished = `${output}.${process.pid}`
  const includes = ownFiles
    .filter((file) => file.endsWith('.cc'))
    .map((file) => `#include "${path.relative(path.join(packageRoot, 'native'), file)}"\n`)
  writeFileSync(`${unfinished}.cc`, includes.join(''))
  process.once('exit', () => rmSync(`${unfinished}.cc`))
  // gcc names its temporary files in a makefile, without quotes, so their path must have no special characters.
  if (hasGcc()) process.env.TMPDIR = 'build'
  run(compiler, [
    ...launcherArguments,
    // The flags of native/clustor.gypi that affect inline functions.
    ...['-std=c++20', '-fno-exceptions', '-fno-rtti', '-fvisibility=hidden'],
    ...['-Wall', '-Wextra', '-shared', '-fPIC', '-Inative'],
    // The enums of node-api-headers may have more values than those of the installed Node.js.
    ...(hasGcc() ? ['-flto=auto', '-Os', '-Wno-odr', '-Wno-subobject-linkage'] : []),
    ...headers.flatMap((folder) => ['-isystem', folder]),
    ...(process.platform === 'darwin' ? ['-undefined', 'dynamic_lookup'] : []),
    ...objects,
    ...[`${unfinished}.cc`, '-o', unfinished],
  ])
  renameSync(unfinished, output)
}

/** @returns {boolean} whether gcc has compiled the objects, in which case it generates their code while linking */
function hasGcc() {
  const words = [path.join(packageRoot, 'scripts/build-native.cjs'), '--has-gcc']
  return execFileSync(process.execPath, words, { encoding: 'utf8' }) === 'yes'
}

/** @param {string} folder relative to the package root @returns {string[]} */
function filesIn(folder) {
  const directory = path.join(packageRoot, folder)
  return readdirSync(directory, { recursive: true }).map((name) => path.join(directory, name))
}

/** @param {string} file @returns {number} 0 for a missing file */
function modifiedMs(file) {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0
}
