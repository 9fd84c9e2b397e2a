// node scripts/build-release.mjs [COMMIT]: prints the folder of a compiled checkout of the previous release, the last of
// test/releases/releases.json, or of a commit. It is built once from the history, into build/releases.

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

const cache = path.join(packageRoot, 'build', 'releases')
const addon = 'build/Release/clustor.node'
const addonSources = [
  ...['binding.gyp', 'native', ':!native/test', ':!native/fuzz', ':!native/simulation'],
  ...[':!native/CMakeLists.txt', ':!*.md'],
]

const readJson = (...parts) => JSON.parse(readFileSync(path.join(...parts), 'utf8'))
const git = (...words) => execFileSync('git', words, { cwd: packageRoot, encoding: 'utf8' }).trim()
/** Standard output is for the folder alone. */
const run = (cwd, program, ...words) => execFileSync(program, words, { cwd, stdio: ['ignore', 2, 2] })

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
  provideDependencies(source)
  const isSameAddon = git('diff', '--name-only', commit, '--', ...addonSources) === ''
  if (isSameAddon && existsSync(path.join(packageRoot, addon))) {
    cpSync(path.join(packageRoot, addon), path.join(source, addon))
  } else run(source, process.execPath, 'scripts/build-native.cjs')
  run(source, process.execPath, 'scripts/compile.mjs')
}

/** Links to the checkout's packages if it has the same versions, which spares the registry. */
function provideDependencies(source) {
  const ours = readJson(packageRoot, 'package-lock.json').packages
  const theirs = Object.entries(readJson(source, 'package-lock.json').packages).filter(([place]) =>
    place.includes('node_modules/'),
  )
  if (theirs.some(([place, { version }]) => ours[place]?.version !== version)) {
    run(source, 'npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error')
    return
  }
  for (const [place, { link, resolved }] of theirs) {
    const isNested = place.split('node_modules/').length > 2
    if (isNested || !(link || existsSync(path.join(packageRoot, place)))) continue
    const at = path.join(source, place)
    // The release's products must import the release's engine.
    const target = link
      ? path.relative(path.dirname(at), path.join(source, resolved))
      : path.join(packageRoot, place)
    mkdirSync(path.dirname(at), { recursive: true })
    symlinkSync(target, at)
  }
}
