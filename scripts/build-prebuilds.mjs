// Builds the stripped release binaries into prebuilds/, where an installed package finds them.
//   node scripts/build-prebuilds.mjs [--force] [--all | --arch arm64 | --release | --target TRIPLE]
// `--all` builds for every processor that this machine has a compiler for; without it and without `--arch`, for its own.
// `--release` builds every entry of "napi.targets" on Linux x64, and `--target` one of them: glibc with gcc, the others with zig.
// This machine's binary is the checkout's addon, stripped. prebuildify compiles for other processors.
// It removes build/ before it compiles, so it works on a copy of the sources in a temporary folder.

import { execFileSync, spawnSync } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import { prebuildOf, prebuildsOf } from './prebuilds.mjs'
import { packageRoot } from './steps.mjs'
import { run, stop } from './toolchain.mjs'

const require = createRequire(import.meta.url)
/** What compiles for a processor that is not that of this machine: the packages of Debian and Ubuntu. */
const crossTools = {
  'linux-x64>arm64': {
    CC: 'aarch64-linux-gnu-gcc',
    CXX: 'aarch64-linux-gnu-g++',
    AR: 'aarch64-linux-gnu-ar',
    LINK: 'aarch64-linux-gnu-g++',
    PREBUILD_STRIP_BIN: 'aarch64-linux-gnu-strip',
  },
}
const isCopied = (file) => !/[\\/]native[\\/]test([\\/]|$)/.test(file)
const inputs = ['native', 'binding.gyp', 'package.json', 'scripts/build-native.cjs']
/** The binaries of this run. They are current even if a source has a time in the future. @type {Set<string>} */
const installed = new Set()

if (process.argv.includes('--release') || process.argv.includes('--target')) await buildTargets()
else for (const arch of wantedArches()) buildIfStale(arch)
removeStaleBinaries()

/** `npm pack` includes every binary in prebuilds/, so none may be older than the sources. */
function removeStaleBinaries() {
  for (const { file } of prebuildsOf()) {
    if (installed.has(file) || isUpToDate(file)) continue
    rmSync(path.join(packageRoot, file))
    console.error(`clustor: removed ${file}, which was older than the sources`)
  }
}

/** @param {string} arch */
function buildIfStale(arch) {
  if (!process.argv.includes('--force') && isUpToDate(binaryOf(arch))) return
  if (arch === process.arch) stripAddon()
  else build(arch)
}

function stripAddon() {
  const flags = process.argv.filter((word) => word === '--force')
  run(process.execPath, ['scripts/build-native.cjs', ...flags])
  const copy = path.join(packageRoot, 'build', `stripped.${process.pid}.node`)
  try {
    copyFileSync(path.join(packageRoot, 'build/Release/clustor.node'), copy)
    const stripFlag = process.platform === 'darwin' ? '-Sx' : '--strip-all'
    if (process.platform !== 'win32') execFileSync(process.env.STRIP ?? 'strip', [stripFlag, copy])
    install(copy, path.join(packageRoot, binaryOf(process.arch)))
  } finally {
    rmSync(copy, { force: true })
  }
}

async function buildTargets() {
  const { parseTriple } = await import('@napi-rs/cli')
  const { buildAddon, requireZig, zigTargets } = await import('./release/zig.mjs')
  const triples = wantedTriples()
  const withGcc = triples.filter((triple) => !(triple in zigTargets))
  const arches = withGcc.map((triple) => parseTriple(triple).arch)
  if (arches.length > 0 && (process.platform !== 'linux' || process.arch !== 'x64')) {
    stop('the glibc targets are built on Linux x64; without --release and --target, this machine gets its own binary')
  }
  if (arches.includes('arm64') && !canCross('arm64')) stop('install g++-aarch64-linux-gnu')
  if (withGcc.length < triples.length) requireZig()

  for (const arch of arches) buildIfStale(arch)
  for (const triple of triples.filter((each) => each in zigTargets)) {
    const binary = await buildAddon(zigTargets[triple])
    install(binary, path.join(packageRoot, prebuildOf(parseTriple(triple))))
  }
}

/** @returns {string[]} */
function wantedTriples() {
  const { targets } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8')).napi
  if (process.argv.includes('--release')) return targets
  const triple = process.argv[process.argv.indexOf('--target') + 1]
  if (!targets.includes(triple)) stop(`--target takes one of ${targets.join(', ')}`)
  return [triple]
}

function wantedArches() {
  const archFlag = process.argv.indexOf('--arch')
  if (archFlag !== -1) return [process.argv[archFlag + 1]]
  return [process.arch, ...(process.argv.includes('--all') ? ['arm64'].filter(canCross) : [])]
}

/** Says so when it cannot: a package without a binary must not surprise anybody. */
function canCross(arch) {
  const tools = toolsFor(arch)
  if (arch === process.arch || tools === undefined) return false
  const runs = spawnSync(tools.CXX, ['--version']).status === 0
  if (!runs) console.error(`clustor: no binary for ${arch}: ${tools.CXX} cannot be run`)
  return runs
}

function toolsFor(arch) {
  return crossTools[`${process.platform}-${process.arch}>${arch}`]
}

/** What gcc or the compiler of this machine builds, relative to a package's folder. */
function binaryOf(arch) {
  const isMusl = existsSync('/etc/alpine-release')
  return prebuildOf({ platform: process.platform, arch, abi: isMusl ? 'musl' : null })
}

/** @param {string} binary relative to the package's folder */
function isUpToDate(binary) {
  const built = statSync(path.join(packageRoot, binary), { throwIfNoEntry: false })
  const builtAtMs = built?.mtimeMs ?? 0
  return inputs
    .filter((input) => input !== 'package.json')
    .every((input) => newestMs(path.join(packageRoot, input)) < builtAtMs)
}

function newestMs(file) {
  if (!isCopied(file)) return 0
  const status = statSync(file)
  if (!status.isDirectory()) return status.mtimeMs
  return Math.max(0, ...readdirSync(file).map((name) => newestMs(path.join(file, name))))
}

function build(arch) {
  const stage = mkdtempSync(path.join(os.tmpdir(), 'clustor-prebuild-'))
  try {
    for (const input of inputs) {
      cpSync(path.join(packageRoot, input), path.join(stage, input), {
        recursive: true,
        filter: isCopied,
      })
    }
    // The headers are copied too: a path with spaces would not survive the generated makefile.
    cpSync(packageFolder('node-addon-api'), path.join(stage, 'node_modules', 'node-addon-api'), {
      recursive: true,
    })
    runPrebuildify(stage, arch)
    const builtFolder = path.dirname(path.join(stage, binaryOf(arch)))
    const [name] = readdirSync(builtFolder)
    install(path.join(builtFolder, name), path.join(packageRoot, binaryOf(arch)))
  } finally {
    rmSync(stage, { recursive: true, force: true })
  }
}

function packageFolder(name) {
  return path.dirname(require.resolve(`${name}/package.json`))
}

function runPrebuildify(stage, arch) {
  const { gypEnvironment } = require(path.join(packageRoot, 'scripts/build-native.cjs'))
  const binaries = path.join(packageRoot, 'node_modules', '.bin')
  const result = spawnSync(
    process.execPath,
    [
      path.join(packageFolder('prebuildify'), 'bin.js'),
      ...['--napi', '--strip', '--tag-libc', '--name', 'clustor', '--arch', arch],
      // Node-API needs no particular version; without -t the newest known one is downloaded.
      ...['--target', process.versions.node],
    ],
    {
      cwd: stage,
      encoding: 'utf8',
      env: {
        ...process.env,
        ...toolsFor(arch),
        PATH: `${binaries}${path.delimiter}${process.env.PATH ?? ''}`,
        npm_config_jobs: 'max',
        // prebuildify removes build/, so the link to the headers goes beside it.
        ...gypEnvironment(stage, '.'),
      },
    },
  )
  if (result.status !== 0) {
    console.error(result.stdout, result.stderr)
    throw new Error(`prebuildify ended with ${String(result.status)}`)
  }
}

/** Puts the new binary in place in one step, so that a process that loads it meanwhile sees the old one or the new one. */
function install(built, file) {
  const temporary = path.join(path.dirname(file), `.${path.basename(file)}.${String(process.pid)}`)
  mkdirSync(path.dirname(file), { recursive: true })
  copyFileSync(built, temporary)
  renameSync(temporary, file)
  installed.add(path.relative(packageRoot, file))
  console.log(path.relative(packageRoot, file))
}
