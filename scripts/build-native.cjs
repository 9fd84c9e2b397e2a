#!/usr/bin/env node
'use strict'

// Compiles the addon into build/Release when no usable binary is there.
//
//   node scripts/build-native.cjs                 compile if the binary is missing or older than its sources
//   node scripts/build-native.cjs --force         compile from scratch
//   node scripts/build-native.cjs --check-tools   only fail if a program for compiling is missing
//   node scripts/build-native.cjs --units TARGET  write and print the translation units of a target (native/clustor.gypi reads this)
//   node scripts/build-native.cjs --has-gcc       print whether the compiler is gcc (so does this)
//
// It never calls `node-gyp rebuild`: that removes build/, where the compiled tests stand as well.

const { spawn, spawnSync } = require('node:child_process')
const { once } = require('node:events')
const fs = require('node:fs')
const os = require('node:os')
const path = require('node:path')

const packageRoot = path.resolve(__dirname, '..')
const addonPath = path.join(packageRoot, 'build', 'Release', 'clustor.node')
const logPath = path.join(packageRoot, 'build', 'native.log')
const unitsFolder = 'build/units'
/** What make prints for each translation unit. */
const compileLine = /^ +CXX\(target\) .*\n/gm
const addonRooms = ['base', 'os', 'crypto', 'wal', 'rows', 'pages', 'sqlite', 'binding']
const gypText = "{ 'includes': ['native/clustor.gypi'] }\n"
/** Their .symver lines must stay beside the calls that they rename, which a parallel link-time optimization does not ensure. */
const versionedFiles = ['native/os/posix_library.cc', 'native/os/posix_thread.cc']
/** compat.cc redefines names of the standard headers, windows.h defines common words as macros, and scripts/build-world.mjs
 *  replaces the others. */
const compiledAlone = /\/(compat|windows_\w+|posix_env|posix_thread|addon|committer_pools|executor)\.cc$/

module.exports = { gypEnvironment }
if (require.main === module) main()

async function main() {
  if (process.argv.includes('--check-tools')) return requireTools()
  copySqliteHeaders()
  if (process.argv[2] === '--units') {
    process.stdout.write(writeUnits(process.argv[3]).join('\n') + '\n')
    return
  }
  if (process.argv.includes('--has-gcc')) {
    process.stdout.write(hasGcc() ? 'yes' : 'no')
    return
  }
  const force = process.argv.includes('--force')
  if (!force && (isUpToDate() || isInstalledWithPrebuild())) return
  requireTools()
  const lock = takeLock()
  try {
    if (force || !isUpToDate()) await build(force)
  } finally {
    fs.rmSync(lock, { force: true })
  }
}

/** Exits with one line that names what to install. On Windows, node-gyp finds the tools and says what is missing. */
function requireTools() {
  if (process.platform === 'win32') return
  const { CXX, MAKE, PYTHON, npm_config_python: npmPython } = process.env
  const tools = [
    { name: 'a C++ compiler', debian: 'g++', commands: [CXX ?? (process.platform === 'darwin' ? 'c++' : 'g++')] },
    { name: 'make', debian: 'make', commands: [MAKE ?? 'make'] },
    { name: 'Python 3', debian: 'python3', commands: [npmPython, PYTHON, 'python3', 'python'] },
  ]
  const missing = tools.filter(({ commands }) => !commands.some((command) => versionOf(command) !== null))
  if (missing.length === 0) return
  const names = new Intl.ListFormat('en').format(missing.map(({ name }) => name))
  const remedy = installCommand(missing.map(({ debian }) => debian).join(' '))
  console.error(`clustor: compiling the addon needs ${names}; install with: ${remedy}`)
  process.exit(1)
}

/** @param {string} packages as Debian names them */
function installCommand(packages) {
  if (process.platform === 'darwin') return 'xcode-select --install'
  if (fs.existsSync('/etc/alpine-release')) return `apk add ${packages}`
  if (fs.existsSync('/etc/redhat-release')) return `sudo dnf install ${packages.replace('g++', 'gcc-c++')}`
  return `sudo apt-get install ${packages}`
}

/**
 * @param {string | undefined} command may have a launcher in front, as in `ccache g++`
 * @returns {string | null} what it prints for `--version`; null if it cannot be run
 */
function versionOf(command) {
  if (!command?.trim()) return null
  const [program, ...before] = command.trim().split(/\s+/)
  const { status, stdout } = spawnSync(program, [...before, '--version'], { encoding: 'utf8' })
  return status === 0 ? stdout : null
}

/** The addon is a SQLite extension. A checkout takes the headers from better-sqlite3, and the tarball carries them. */
function copySqliteHeaders() {
  const folder = path.join(packageRoot, 'native', 'vendor')
  for (const name of ['sqlite3.h', 'sqlite3ext.h']) {
    const copy = path.join(folder, name)
    if (fs.existsSync(copy)) continue
    const driver = path.dirname(require.resolve('better-sqlite3/package.json'))
    fs.mkdirSync(folder, { recursive: true })
    fs.copyFileSync(path.join(driver, 'deps', 'sqlite3', name), `${copy}.${process.pid}`)
    fs.renameSync(`${copy}.${process.pid}`, copy)
  }
}

/** One build at a time: two makes in one folder destroy each other's files. The lock of a process that died counts for nothing. */
function takeLock() {
  const lock = path.join(packageRoot, 'build', 'native.lock')
  fs.mkdirSync(path.dirname(lock), { recursive: true })
  for (;;) {
    try {
      fs.writeFileSync(lock, String(process.pid), { flag: 'wx' })
      return lock
    } catch (error) {
      if (error.code !== 'EEXIST') throw error
    }
    if (isAlive(readOwner(lock))) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)
    else fs.rmSync(lock, { force: true })
  }
}

/** The process that holds the lock. A lock that is being written or removed at this moment counts as held: look again. */
function readOwner(lock) {
  try {
    return Number(fs.readFileSync(lock, 'utf8')) || process.pid
  } catch {
    return process.pid
  }
}

function isAlive(processId) {
  try {
    process.kill(processId, 0)
    return true
  } catch (error) {
    return error.code === 'EPERM'
  }
}

/**
 * The files of one folder and target are compiled as one translation unit, because most of a file's time goes into the headers
 * and templates that it shares with the others. Their private names must therefore differ.
 * @returns {Map<string, string[]>} the sources of each unit, by its path from the package root
 */
function translationUnits() {
  const gypi = fs.readFileSync(path.join(packageRoot, 'native', 'clustor.gypi'), 'utf8')
  const [fastList] = /'fast_list': \[[^\]]+/.exec(gypi)
  const targetOf = (/** @type {string} */ file) => {
    if (versionedFiles.includes(file)) return 'clustor_versioned'
    return fastList.includes(`'${file}'`) ? 'clustor' : 'clustor_small'
  }
  const units = new Map()
  for (const file of addonSources()) {
    const name = compiledAlone.test(file) ? path.basename(file, '.cc') : path.basename(path.dirname(file))
    const unit = `${unitsFolder}/${targetOf(file)}/${name}.cc`
    units.set(unit, [...(units.get(unit) ?? []), file])
  }
  return units
}

/**
 * A unit that has not changed keeps its modification time, so that make does not compile it again.
 * @param {string} target of native/clustor.gypi
 * @returns {string[]} its units, relative to the package root
 */
function writeUnits(target) {
  const folder = `${unitsFolder}/${target}`
  const units = new Map([...translationUnits()].filter(([unit]) => path.dirname(unit) === folder))
  fs.mkdirSync(path.join(packageRoot, folder), { recursive: true })
  for (const name of fs.readdirSync(path.join(packageRoot, folder))) {
    if (!units.has(`${folder}/${name}`)) fs.rmSync(path.join(packageRoot, folder, name))
  }
  for (const [unit, sources] of units) {
    const file = path.join(packageRoot, unit)
    const text = sources.map((source) => `#include "${path.posix.relative('native', source)}"\n`).join('')
    if (!fs.existsSync(file) || fs.readFileSync(file, 'utf8') !== text) fs.writeFileSync(file, text)
  }
  return [...units.keys()]
}

/** The C++ files of the addon, relative to the package root: native/sources.txt, which CMake reads too, and the binding. */
function addonSources() {
  const listed = fs.readFileSync(path.join(packageRoot, 'native', 'sources.txt'), 'utf8')
  const core = listed.split('\n').filter((line) => line.endsWith('.cc') && isForThisSystem(line))
  const binding = filesBelow(path.join(packageRoot, 'native', 'binding'))
    .filter((file) => file.endsWith('.cc'))
    .map((file) => `binding/${path.basename(file)}`)
  return [...core, ...binding.sort()].map((file) => `native/${file}`)
}

/** native/os/<system>_*.cc is compiled for that system alone; native/CMakeLists.txt has the same rule. */
function isForThisSystem(file) {
  const system = /^os\/(linux|darwin|posix|windows)_/.exec(file)?.[1]
  if (system === undefined) return true
  if (process.platform === 'win32') return system === 'windows'
  return system === 'posix' || system === (process.platform === 'darwin' ? 'darwin' : 'linux')
}

function filesBelow(folder) {
  if (!fs.existsSync(folder)) return []
  return fs
    .readdirSync(folder, { withFileTypes: true })
    .flatMap((entry) => {
      const file = path.join(folder, entry.name)
      return entry.isDirectory() ? filesBelow(file) : [file]
    })
}

/** Whether the compiler that make is going to call is gcc. */
function hasGcc() {
  return versionOf(process.env.CXX ?? 'g++')?.includes('Free Software Foundation') === true
}

function isUpToDate() {
  const builtAtMs = modifiedAtMs(addonPath)
  const inputs = [
    ...addonRooms.flatMap((room) => filesBelow(path.join(packageRoot, 'native', room))),
    path.join(packageRoot, 'native', 'clustor.gypi'),
    path.join(packageRoot, 'native', 'sources.txt'),
    __filename,
  ]
  return inputs.every((file) => modifiedAtMs(file) < builtAtMs)
}

function modifiedAtMs(file) {
  return fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

/** An installed package has no TypeScript sources; its prebuilt binary serves, whatever the file times say. */
function isInstalledWithPrebuild() {
  if (fs.existsSync(path.join(packageRoot, 'src'))) return false
  try {
    require('node-gyp-build').resolve(packageRoot)
    return true
  } catch {
    return false
  }
}

async function build(force) {
  const gypPath = path.join(packageRoot, 'binding.gyp')
  const outputFolder = path.join(packageRoot, 'build', 'Release')
  if (!fs.existsSync(gypPath)) fs.writeFileSync(gypPath, gypText)
  if (force) fs.rmSync(outputFolder, { recursive: true, force: true })
  const isIncremental = fs.existsSync(outputFolder)
  console.log('clustor: compiling the addon; the first time takes a minute or two')
  if (await compile()) return
  // A header that was renamed breaks an incremental make for good; only a build from scratch tells whether the code is wrong.
  if (isIncremental) fs.rmSync(outputFolder, { recursive: true, force: true })
  if (isIncremental && (await compile())) return
  console.error(fs.readFileSync(logPath, 'utf8').replaceAll(compileLine, ''))
  console.error('clustor: compiling the addon failed; see above. It needs Python 3, make and a C++20 compiler (gcc 12 or newer).')
  process.exitCode = 1
}

/** @returns {Promise<boolean>} whether it succeeded; the tools' output is in the log */
async function compile() {
  fs.writeFileSync(logPath, '')
  const gyp = (...words) => [nodeGypPath(), ...words, '--loglevel', 'warn']
  const variables = gypEnvironment(packageRoot, 'build')
  if (!(await runLogged(process.execPath, gyp('configure'), variables))) return false
  const CXXFLAGS = [process.env.CXXFLAGS, await precompileHeader()].join(' ')
  const total = translationUnits().size
  let quarters = 0
  const progress = setInterval(() => {
    const started = fs.readFileSync(logPath, 'utf8').match(compileLine)?.length ?? 0
    if (Math.floor((4 * started) / total) === quarters) return
    quarters = Math.floor((4 * started) / total)
    console.log(`clustor: compiling part ${started} of ${total} of the addon`)
  }, 1_000)
  const words = gyp('build', '--jobs', String(os.availableParallelism()))
  const isBuilt = await runLogged(process.execPath, words, { ...variables, CXXFLAGS }).finally(() => clearInterval(progress))
  // If an edit did not affect this platform, make leaves the binary alone, and it would look outdated for good.
  if (isBuilt) fs.utimesSync(addonPath, new Date(), new Date())
  return isBuilt
}

/**
 * gyp cannot precompile a header for gcc, so this does it with the flags in each target's makefile. gcc picks the matching
 * file from the .gch directory, and reads the header itself if there is none.
 * @returns {Promise<string>} the flags that make the compiler use it
 */
async function precompileHeader() {
  // With its default settings, ccache stores nothing that was compiled with such a header.
  if (process.platform !== 'linux' || !hasGcc() || process.env.CXX?.includes('ccache')) return ''
  const header = 'Release/precompiled.h'
  fs.mkdirSync(path.join(packageRoot, 'build', `${header}.gch`), { recursive: true })
  fs.cpSync(path.join(packageRoot, 'native/base/precompiled.h'), path.join(packageRoot, 'build', header), { preserveTimestamps: true })
  const precompile = (target) => {
    const output = `${header}.gch/${target}`
    const flags = '$(DEFS_Release) $(CFLAGS_Release) $(CFLAGS_CC_Release) $(CPPFLAGS) $(CXXFLAGS)'
    const rule = `${output}: ${header}; $(CXX) ${flags} -x c++-header -c $< -o $@`
    return runLogged('make', ['-C', 'build', '-f', `${target}.target.mk`, `--eval=${rule}`, output])
  }
  await Promise.all(['clustor', 'clustor_small'].map(precompile))
  // make expands this for each file. compat.cc redefines names that the header declares.
  return `$(if $(findstring /compat.cc,$<),,-include ${header})`
}

/**
 * @param {string} program
 * @param {string[]} words
 * @param {Record<string, string>} variables
 * @returns {Promise<boolean>} whether it succeeded
 */
async function runLogged(program, words, variables = {}) {
  const log = fs.openSync(logPath, 'a')
  const env = { ...process.env, ...variables }
  const child = spawn(program, words, { cwd: packageRoot, env, stdio: ['ignore', log, log] })
  fs.closeSync(log)
  const [exitCode] = await once(child, 'exit').catch(() => [1])
  return exitCode === 0
}

/** Our own node-gyp in a checkout; the one that npm carries in an installed package. */
function nodeGypPath() {
  try {
    return require.resolve('node-gyp/bin/node-gyp.js')
  } catch {
    const fromNpm = process.env.npm_config_node_gyp
    if (fromNpm) return fromNpm
    console.error('clustor: node-gyp was not found; run this through npm: npm run build:native')
    process.exit(1)
  }
}

/**
 * The variables with which node-gyp compiles without a download, whatever characters the paths of Node.js and of the temporary
 * directory have. gyp and gcc write paths into makefiles without quoting them, so they must see only relative ones.
 * @param {string} project the folder of a binding.gyp
 * @param {string} linkFolder where a link to the headers of Node.js may be made, relative to `project`
 * @returns {Record<string, string>}
 */
function gypEnvironment(project, linkFolder) {
  // The rule that regenerates the makefile names files of Node.js and of node-gyp. Every build configures first, so none needs it.
  const variables = { GYP_GENERATOR_FLAGS: `${process.env.GYP_GENERATOR_FLAGS ?? ''} auto_regeneration=0` }
  // gcc's link-time optimization writes a makefile that names its temporary files. This puts them in build/, where make runs.
  if (process.platform === 'linux') variables.TMPDIR = '.'
  // node-gyp downloads headers unless it is told where they are; most installations carry them beside node, and npm may be
  // configured with another folder.
  const name = ['npm_config_nodedir', 'NPM_CONFIG_NODEDIR'].find((each) => process.env[each])
  const prefix = name === undefined ? path.resolve(process.execPath, '..', '..') : process.env[name]
  const headers = path.resolve(project, prefix, 'include', 'node')
  if (!fs.existsSync(path.join(headers, 'node_api.h'))) return variables
  // The version in the name changes the compiler's flags, so make compiles again for another Node.js.
  const nodedir = path.join(linkFolder, `node-${process.versions.node}`)
  const link = path.join(project, nodedir, 'include', 'node')
  fs.mkdirSync(path.dirname(link), { recursive: true })
  fs.rmSync(link, { recursive: true, force: true })
  fs.symlinkSync(headers, link, 'junction')
  return { ...variables, [name ?? 'npm_config_nodedir']: nodedir }
}
