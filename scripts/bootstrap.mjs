// Installs and compiles what a checkout lacks, so that `npm start` and `npm test` each work as its first command.
// It runs before any package is installed, and so imports none.
//   node scripts/bootstrap.mjs start       the engine, with only the packages that it needs
//   node scripts/bootstrap.mjs test        also the products, the tests and the addon of the world simulator
//   node scripts/bootstrap.mjs packages    only adds the packages that `start` has left out

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import os from 'node:os'
import path from 'node:path'
import {
  hasAllPackages,
  hasStartPackages,
  installAllPackages,
  installStartPackages,
} from './packages.mjs'
import { packageRoot } from './steps.mjs'
import { run, stop } from './toolchain.mjs'

const [goal = 'test'] = process.argv.slice(2)

if (goal === 'packages') {
  if (hasStartPackages() && !hasAllPackages()) installAllPackages()
} else if (process.platform === 'win32') {
  stop(`npm ${goal} does not run on Windows itself; use a checkout inside WSL 2 (wsl --install)`)
} else if (goal === 'start') {
  if (!hasStartPackages()) install(installStartPackages)
  await compile([['build-native.cjs'], [`compile.mjs ${hasAllPackages() ? '.' : '--unchecked'}`]])
} else {
  if (!hasAllPackages()) install(installAllPackages)
  await compile([['build-native.cjs', 'build-world.mjs'], ['compile.mjs']])
}

/** @param {() => void} installPackages */
function install(installPackages) {
  // A missing compiler is reported before any time goes into the download.
  run(process.execPath, ['scripts/build-native.cjs', '--check-tools'])
  installPackages()
}

/** @param {string[][]} chains each is a list of scripts that run in order; chains do not depend on each other */
async function compile(chains) {
  // A single core gains nothing from several compilers, and such a machine has little memory.
  if (os.availableParallelism() === 1) return runChain(chains.flat())
  await Promise.all(chains.map(runChain))
}

/**
 * Stops at the first failure, which becomes the exit code of this process.
 * @param {string[]} commands scripts of this folder, each with its arguments
 */
async function runChain(commands) {
  for (const command of commands) {
    const [name, ...words] = command.split(' ')
    const script = path.join(packageRoot, 'scripts', name)
    const child = spawn(process.execPath, [script, ...words], { stdio: 'inherit' })
    const [exitCode] = await once(child, 'exit')
    if (exitCode === 0) continue
    process.exitCode = exitCode ?? 1
    return
  }
}
