// Builds for another platform with zig and tests the result on Linux x64: the addon in a runtime of that platform, then the C++
// tests. docs/reference/packaging.md lists the programs that each platform needs.
//   node scripts/release/test-platform.mjs musl|windows [--addon]
// `--addon` leaves out the C++ tests.

import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { packageRoot, runSteps } from '../steps.mjs'
import { buildNative, run, stop } from '../toolchain.mjs'
import { requireZig, zigTargets } from './zig.mjs'

/**
 * @typedef {object} Runtime
 * @property {string[]} launcher the words in front of a program of that platform
 * @property {string} runtime the program that runs JavaScript
 */

const platforms = {
  musl: {
    target: 'x86_64-unknown-linux-musl',
    // A static program could not load libcrypto.
    definitions: ['-DCMAKE_SYSTEM_NAME=Linux', '-DCMAKE_EXE_LINKER_FLAGS=-dynamic'],
    prepare: prepareBun,
  },
  windows: {
    target: 'x86_64-pc-windows-msvc',
    definitions: ['-DCMAKE_SYSTEM_NAME=Windows'],
    prepare: prepareWine,
  },
}

const name = process.argv[2]
if (!Object.hasOwn(platforms, name)) stop('usage: test-platform.mjs musl|windows [--addon]')
const { target, definitions, prepare } = platforms[name]
const folder = path.join(packageRoot, 'build', `runtime-${name}`)

requireZig()
mkdirSync(folder, { recursive: true })
const { launcher, runtime } = prepare()
run(process.execPath, ['scripts/build-prebuilds.mjs', '--target', target])
await runSteps([
  {
    name: `the addon on ${name}`,
    // Node.js under Wine cannot write to a pipe of Linux, so the output goes through a file.
    command: [
      ...['sh', '-c', '"$@" </dev/null >"$0" 2>&1; status=$?; cat "$0"; exit $status'],
      ...[
        path.join(folder, 'check.log'),
        ...launcher,
        runtime,
        'scripts/release/platforms/check.mjs',
      ],
    ],
    // node-gyp-build would prefer build/Release, which is for this machine.
    environment: { PREBUILDS_ONLY: '1' },
  },
  ...(process.argv.includes('--addon') ? [] : [nativeTests()]),
])

/** @returns {import('../steps.mjs').Step} */
function nativeTests() {
  const compiler = `zig;c++;-target;${zigTargets[target].triple}`
  const tests = buildNative({
    name: `native-${name}`,
    definitions: [
      ...definitions,
      `-DCMAKE_CXX_COMPILER=${compiler}`,
      `-DCMAKE_CROSSCOMPILING_EMULATOR=${launcher.join(';')}`,
      // Without optimisation zig turns on UBSan, and links a libc++ of its own for that.
      '-DCMAKE_CXX_FLAGS_RELWITHDEBINFO=-Os -g0 -s -UNDEBUG -fno-sanitize=undefined',
    ],
  })
  const parallel = ['--parallel', String(os.availableParallelism())]
  return {
    name: `the C++ tests on ${name}`,
    command: ['ctest', '--test-dir', tests, '--output-on-failure', '--no-tests=error', ...parallel],
  }
}

/** Bun's build for musl, with Debian's musl. @returns {Runtime} */
function prepareBun() {
  if (!existsSync('/lib/ld-musl-x86_64.so.1')) stop('musl is missing: `apt-get install musl`')
  const bun = path.join(folder, 'package/bin/bun')
  if (!existsSync(bun)) {
    const tarball = inFolder('npm', 'pack', '--silent', '@oven/bun-linux-x64-musl@1').trim()
    inFolder('tar', '-xzf', tarball)
  }
  // Under this name it also stands in for glibc's loader, which Debian's libstdc++ depends on.
  const shim = 'ld-linux-x86-64.so.2'
  const source = path.join(packageRoot, 'scripts/release/platforms/glibc-shim.c')
  inFolder('zig', 'cc', '-target', 'x86_64-linux-musl', '-Os', '-shared', '-o', shim, source)
  const libraries = `LD_LIBRARY_PATH=${folder}:/usr/lib/x86_64-linux-gnu`
  const launcher = ['env', 'LIBC=musl', `LD_PRELOAD=${shim}`, libraries]
  return { launcher, runtime: bun }
}

/** Node.js and OpenSSL for Windows from conda-forge, in a Wine prefix of their own. @returns {Runtime} */
function prepareWine() {
  const { status, stdout } = spawnSync('wine', ['--version'], { encoding: 'utf8' })
  if (status !== 0) stop('wine cannot be run: `apt-get install wine wine64`')
  // Under Wine 8, V8 cannot reserve its memory, and Node.js aborts as it starts.
  if (Number(/\d+/.exec(stdout)) < 10) {
    stop(`Node.js 26 needs Wine 10 or newer, as in Debian 13; this is ${stdout.trim()}`)
  }
  const conda = path.join(folder, 'conda')
  if (!existsSync(path.join(conda, 'node.exe'))) {
    const from = ['--platform', 'win-64', '-c', 'conda-forge', '--no-deps']
    inFolder('micromamba', 'create', '-qy', '-p', conda, ...from, 'nodejs=26', 'openssl=3')
  }
  const prefix = path.join(folder, 'wine')
  const launcher = ['env', `WINEPREFIX=${prefix}`, 'WINEDEBUG=-all', 'wine']
  // This creates the prefix. Node.js needs Windows 10.
  run(launcher[0], [...launcher.slice(1), 'winecfg', '-v', 'win10'])
  // For the C++ tests. The addon takes the functions that node.exe exports.
  const library = 'libcrypto-3-x64.dll'
  const system = path.join(prefix, 'drive_c/windows/system32')
  copyFileSync(path.join(conda, 'Library/bin', library), path.join(system, library))
  return { launcher, runtime: path.join(conda, 'node.exe') }
}

/**
 * @param {string} program
 * @param {string[]} words
 * @returns {string} its output
 */
function inFolder(program, ...words) {
  return execFileSync(program, words, { cwd: folder, encoding: 'utf8' })
}
