// Links build/clustor_world.node, the addon of `npm run sim:world`. It reuses the object files of the real addon, so it takes
// seconds and needs no CMake. Run scripts/build-native.cjs first.

import { existsSync, readdirSync, renameSync, statSync } from 'node:fs'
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
// The addon may have been copied or restored from a cache, without its object files.
if (!existsSync(path.join(packageRoot, 'build/Release/obj.target/clustor'))) {
  run(process.execPath, ['scripts/build-native.cjs', '--force'])
}
const objects = [
  ...filesIn('build/Release/obj.target/clustor').filter((file) => /(?<!\/addon)\.o$/.test(file)),
  path.join(packageRoot, 'build/Release/libclustor_small.a'),
]

if ([...ownFiles, ...objects].some((file) => modifiedMs(file) >= modifiedMs(output))) link()

function link() {
  const [compiler, ...launcherArguments] = (process.env.CXX ?? 'c++').trim().split(/\s+/)
  const headers = ['node-api-headers', 'node-addon-api'].map((name) => require(name).include_dir)
  const unfinished = `${output}.${process.pid}`
  run(compiler, [
    ...launcherArguments,
    // The flags of native/clustor.gypi that affect inline functions.
    ...['-std=c++20', '-fno-exceptions', '-fno-rtti', '-fvisibility=hidden'],
    ...['-Wall', '-Wextra', '-shared', '-fPIC', '-fno-lto', '-Inative'],
    ...headers.flatMap((folder) => ['-isystem', folder]),
    ...(process.platform === 'darwin' ? ['-undefined', 'dynamic_lookup'] : []),
    ...ownFiles.filter((file) => file.endsWith('.cc')),
    ...objects,
    ...['-o', unfinished],
  ])
  renameSync(unfinished, output)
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
