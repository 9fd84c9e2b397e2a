// Installs and compiles what a checkout lacks, so that `npm start` and `npm test` each work as its first command.
// It runs before any package is installed, and so imports none.
//   node scripts/bootstrap.mjs start       the engine, with only the packages that it needs
//   node scripts/bootstrap.mjs test        also the products, the tests and the addon of the world simulator
//   node scripts/bootstrap.mjs packages    only adds the packages that `start` has left out

import { spawn, spawnSync } from 'node:child_process'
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
  requireTools()
  installPackages()
}

function requireTools() {
  run(process.execPath, ['scripts/build-native.cjs', '--check-tools'])
}

/** @param {string[][]} chains each is a list of scripts that run in order; chains do not depend on each other */
async function compile(chains) {
  const needsDriver = !hasSqliteDriver()
  if (needsDriver) {
    requireTools()
    console.log(
      `clustor: compiling better-sqlite3, because databases need it on Node.js ${process.versions.node}; that takes two or three minutes, once`,
    )
  }
  const driver = needsDriver ? ['build-sqlite.mjs'] : []
  // A single core gains nothing from several compilers, and such a machine has little memory.
  if (os.availableParallelism() === 1) return runChain([...chains.flat(), ...driver])
  const driverEnded = runChain(driver)
  // SQLite is one file, and takes longest. The other compilers inherit this priority, so that it has a core to itself.
  if (needsDriver) os.setPriority(Math.min(os.getPriority() + 10, 19))
  await Promise.all([driverEnded, ...chains.map(runChain)])
}

/** @returns {boolean} `node:sqlite` counts from Node.js 22.16 on, as in src/cli/sql/sqlite-file.ts */
function hasSqliteDriver() {
  const check = `if (!process.getBuiltinModule('node:sqlite')?.StatementSync.prototype.setReturnArrays)
    new (require('better-sqlite3'))(':memory:').close()`
  return spawnSync(process.execPath, ['--eval', check], { cwd: packageRoot }).status === 0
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
