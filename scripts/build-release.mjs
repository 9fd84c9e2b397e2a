// node scripts/build-release.mjs [COMMIT]: prints the folder of a compiled checkout of the previous release, the last of
// test/releases/releases.json, or of a commit. It is built once from the history, into the user's cache.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

const userCache = process.env.XDG_CACHE_HOME ?? path.join(os.homedir(), '.cache')
const cache = path.join(userCache, 'clustor-releases')

const readJson = (...parts) => JSON.parse(readFileSync(path.join(...parts), 'utf8'))
const git = (...words) => execFileSync('git', words, { cwd: packageRoot, encoding: 'utf8' }).trim()
/** Standard output is for the folder alone. */
const run = (cwd, program, ...words) => execFileSync(program, words, { cwd, stdio: ['ignore', 2, 2] })

// The whole build is kept, so ccache would save nothing, and it would switch off the precompiled header.
if (process.env.CXX !== undefined) process.env.CXX = process.env.CXX.replace(/^ccache /, '')

const wanted = process.argv[2] ?? readJson(packageRoot, 'test/releases/releases.json').at(-1)
const commit = git('rev-parse', '--short=10', `${wanted}^{commit}`)
const folder = path.join(cache, commit)
if (!existsSync(folder)) buildOnce()
console.log(folder)

/** The folder appears whole or not at all, also when two tests build it at the same time. */
function buildOnce() {
  mkdirSync(cache, { recursive: true })
  const scratch = mkdtempSync(path.join(cache, 'new-'))
  try {
    build(scratch)
    renameSync(scratch, folder)
  } catch (error) {
    if (!existsSync(folder)) throw error
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

function build(source) {
  const archive = execFileSync('git', ['archive', commit, '--', '.', ':(exclude,glob)**/test/**'], {
    cwd: packageRoot,
    maxBuffer: 2 ** 30,
  })
  execFileSync('tar', ['-x'], { cwd: source, input: archive })
  run(source, 'npm', 'ci', '--ignore-scripts', '--prefer-offline', '--loglevel=error')
  run(source, process.execPath, 'scripts/build-native.cjs')
  run(source, process.execPath, 'scripts/compile.mjs')
}
