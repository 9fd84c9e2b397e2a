// Cross-compilation with zig, which contains clang, lld, libc++ and the system headers of musl, macOS and Windows.

import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { machOProblems } from './mach-o.mjs'
import { packageRoot } from '../steps.mjs'
import { stop } from '../toolchain.mjs'

/**
 * @typedef {object} ZigTarget
 * @property {string} triple zig's name of the target
 * @property {string[]} systems the files native/os/SYSTEM_*.cc that it compiles
 * @property {string[]} linkFlags
 */

const require = createRequire(import.meta.url)
const nodeApi = require('node-api-headers')

// Node-API is resolved when the addon is loaded. Only the entry points are exported, so that the addon's libc++ never
// replaces a function of its host.
const musl = {
  systems: ['posix', 'linux'],
  linkFlags: ['-Wl,--gc-sections', '-Wl,-z,relro,-z,now', '-Wl,--version-script=exports.map'],
}
const macos = {
  systems: ['posix', 'darwin'],
  // zig's Mach-O linker keeps the local symbols in spite of -s, and they would be a third of the binary.
  linkFlags: ['-Wl,-dead_strip', '-Wl,-x', '-Wl,-undefined,dynamic_lookup'],
}
const windows = { systems: ['windows'], linkFlags: ['-Wl,--gc-sections', 'node-api.c'] }

/** The entries of `napi.targets` that zig builds. @type {Record<string, ZigTarget>} */
export const zigTargets = {
  'x86_64-unknown-linux-musl': { triple: 'x86_64-linux-musl', ...musl },
  'aarch64-unknown-linux-musl': { triple: 'aarch64-linux-musl', ...musl },
  'x86_64-apple-darwin': { triple: 'x86_64-macos.11.0', ...macos },
  'aarch64-apple-darwin': { triple: 'aarch64-macos.11.0', ...macos },
  // Node-API is a C interface, so a MinGW build loads into the Node.js that MSVC built.
  'x86_64-pc-windows-msvc': { triple: 'x86_64-windows-gnu', ...windows },
}

/** What the build takes from native/clustor.gypi. */
export const gypSettings = { flags: gypList('cflags'), fastSources: gypList('fast_list') }

/** @returns {boolean} whether zig is on the PATH */
export function hasZig() {
  return spawnSync('zig', ['version']).status === 0
}

/** Ends the process with a remedy unless zig is on the PATH. */
export function requireZig() {
  if (hasZig()) return
  stop(
    'zig cannot be run; install zig 0.15 and put it on the PATH, for example with `micromamba create -p DIR -c conda-forge zig=0.15.2`',
  )
}

/**
 * Compiles and links the stripped addon in build/zig. zig caches the object files.
 * @param {ZigTarget} target
 * @returns {Promise<string>} the path of the binary
 */
export async function buildAddon({ triple, systems, linkFlags }) {
  const folder = path.join(packageRoot, 'build', 'zig', triple)
  mkdirSync(folder, { recursive: true })
  const zig = (/** @type {string[]} */ ...words) => runZig(folder, words)
  const compile = (/** @type {string[]} */ ...words) =>
    zig('c++', '-target', triple, ...compileFlags(), ...words)
  writeInputs(folder)
  // zig's cache goes by content, so it can return a precompiled header whose source now has another modification time.
  const header = ['-Xclang', '-fno-pch-timestamp', '-x', 'c++-header', 'standard.h']
  await Promise.all(
    ['O3', 'Os'].map((level) => compile(`-${level}`, ...header, '-o', `${level}.pch`)),
  )

  const fast = gypSettings.fastSources
  // Fast files come first in the link, so that the fast copy of a shared inline function is the one kept.
  const sources = [...fast, ...addonSources(systems).filter((file) => !fast.includes(file))]
  const objectOf = (/** @type {string} */ file) => `${file.replaceAll('/', '-')}.o`
  await inParallel(sources, (file) => {
    const level = fast.includes(file) ? 'O3' : 'Os'
    const source = path.join(packageRoot, file)
    const flags = [`-${level}`, '-include-pch', `${level}.pch`]
    if (file.startsWith('native/binding/')) flags.push('-DBUILDING_NODE_EXTENSION')
    return compile(...flags, '-c', source, '-o', objectOf(file))
  })

  const link = ['c++', '-target', triple, '-shared', '-Os', '-s', '-o', 'clustor.node']
  await zig(...link, ...sources.map(objectOf), ...linkFlags)
  const binary = path.join(folder, 'clustor.node')
  const problems = systems.includes('darwin') ? machOProblems(readFileSync(binary)) : []
  if (problems.length > 0) stop(`${binary} is not usable: ${problems.join('; ')}`)
  return binary
}

/**
 * @param {string} cwd
 * @param {string[]} words
 */
async function runZig(cwd, words) {
  try {
    await promisify(execFile)('zig', words, { cwd, maxBuffer: 64 << 20 })
  } catch (error) {
    stop(error.message)
  }
}

/** The settings of native/clustor.gypi. @returns {string[]} */
function compileFlags() {
  const addonApi = path.dirname(require.resolve('node-addon-api/package.json'))
  return [
    ...['-std=c++20', '-g0', '-fPIC', '-fno-exceptions', '-fno-rtti', '-fno-strict-aliasing'],
    ...['-fvisibility-inlines-hidden', ...gypSettings.flags],
    ...['-Wall', '-Wextra', '-Werror', '-Wno-missing-designated-field-initializers'],
    ...['-I', path.join(packageRoot, 'native')],
    ...['-isystem', nodeApi.include_dir, '-isystem', addonApi],
  ]
}

/**
 * The strings of the first list of that name in native/clustor.gypi.
 * @param {string} name
 * @returns {string[]}
 */
function gypList(name) {
  const text = readFileSync(path.join(packageRoot, 'native', 'clustor.gypi'), 'utf8')
  const list = new RegExp(`'${name}': \\[([^\\]]+)\\]`).exec(text.replace(/^\s*#.*/gm, ''))
  if (list === null) throw new Error(`native/clustor.gypi has no list named ${name}`)
  return [...list[1].matchAll(/'([^']+)'/g)].map(([, item]) => item)
}

/**
 * @param {string[]} systems
 * @returns {string[]} relative to the package root
 */
function addonSources(systems) {
  const native = path.join(packageRoot, 'native')
  const core = readFileSync(path.join(native, 'sources.txt'), 'utf8').split('\n')
  const binding = readdirSync(path.join(native, 'binding')).map((name) => `binding/${name}`)
  return [...core, ...binding.sort()]
    .filter((file) => {
      const system = /^os\/(linux|darwin|posix|windows)_/.exec(file)?.[1]
      return file.endsWith('.cc') && (system === undefined || systems.includes(system))
    })
    .map((file) => `native/${file}`)
}

/**
 * Precompiling the standard headers saves two thirds of the time.
 * @param {string} folder
 */
function writeInputs(folder) {
  const headers =
    'algorithm array atomic deque functional map memory optional span string variant vector'
  const inputs = {
    'standard.h': headers.replace(/(\w+) ?/g, '#include <$1>\n'),
    'exports.map':
      '{ global: napi_register_module_v1; node_api_module_*; sqlite3_extension_init; local: *; };\n',
    'node-api.c': windowsImports(),
  }
  for (const [name, text] of Object.entries(inputs)) writeFileSync(path.join(folder, name), text)
}

/**
 * An import library would tie the addon to a program named node.exe. This code fills the same table from the running
 * program instead, as the delay-load hook of node-gyp does.
 * @returns {string} C source
 */
function windowsImports() {
  const { v8 } = nodeApi.symbols
  const names = [...v8.js_native_api_symbols, ...v8.node_api_symbols]
  return [
    '#include <windows.h>',
    ...names.map((name) => `FARPROC __imp_${name};`),
    '__attribute__((constructor)) static void resolve(void) {',
    '  const HMODULE host = GetModuleHandleW(NULL);',
    ...names.map((name) => `  __imp_${name} = GetProcAddress(host, "${name}");`),
    '}\n',
  ].join('\n')
}

/**
 * @template Item
 * @param {Item[]} items
 * @param {(item: Item) => Promise<unknown>} work
 */
async function inParallel(items, work) {
  const waiting = items.values()
  const worker = async () => {
    for (const item of waiting) await work(item)
  }
  await Promise.all(Array.from({ length: os.availableParallelism() }, worker))
}
