// Runs after `npm install` and `npm ci` in a checkout, and compiles the addon. It is the `postprepare` script, because npm
// reports a `prepare` script as an install script to everyone who installs the tarball.
//
// To install a git URL, npm clones the repository, runs `npm install` in the clone and packs it without running `prepack`.
// In such a clone this script also builds the rest of the package.

import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

/** npm (its package pacote) sets this variable for the `npm install` in the clone of a git dependency. */
const isGitDependency = Boolean(process.env._PACOTE_NO_PREPARE_)

runScript('build-native.cjs')
if (isGitDependency) {
  runScript('compile.mjs', '.')
  // build/ is never packed. node-gyp-build finds the binary here, under a name that no release binary has.
  const folder = path.join(packageRoot, 'prebuilds', `${process.platform}-${process.arch}`)
  mkdirSync(folder, { recursive: true })
  copyFileSync(
    path.join(packageRoot, 'build/Release/clustor.node'),
    path.join(folder, 'local.node'),
  )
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
