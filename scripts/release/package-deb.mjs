// Makes a Debian package, of clustor itself or of a product, for this machine's processor:
//   node scripts/release/package-deb.mjs [clustor|craton|ceptra|caxton] [--version V] [--out DIR]
// It holds the Node.js and the packages that it was tested with, so installing the one before is a whole way back.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { debs } from './debs.mjs'
import { packageRoot } from '../steps.mjs'

/**
 * @param {string} service one of debs.mjs
 * @param {{ version?: string, out?: string }} options
 * @returns {string} the path of the package
 */
export function packageDeb(service, { version, out = 'artifacts' } = {}) {
  const deb = debs[service]
  if (deb === undefined) throw new Error(`${service} is none of ${Object.keys(debs).join(', ')}`)
  const stage = mkdtempSync(path.join(tmpdir(), 'package-deb-'))
  try {
    chmodSync(stage, 0o755)
    const manifest = readManifest(path.join(packageRoot, deb.source))
    const names = { service, package: deb.name, version: version ?? manifest.version }
    stageFiles(stage, { ...deb, service, manifest: { ...manifest, version: names.version } })
    stageControl(stage, { ...names, description: manifest.description, config: deb.config[1] })
    const folder = path.resolve(packageRoot, out)
    mkdirSync(folder, { recursive: true })
    const file = path.join(folder, `${deb.name}_${names.version}_${architecture()}.deb`)
    run('dpkg-deb', '--root-owner-group', '-Zgzip', '-z1', '--build', stage, file)
    return file
  } finally {
    rmSync(stage, { recursive: true, force: true })
  }
}

function stageFiles(stage, { service, name, source, unit, config, parts, completed, manifest }) {
  const home = `/usr/lib/${name}`
  const target = path.join(stage, home)
  const from = path.join(packageRoot, source)
  const isEngine = from === packageRoot || source === '.'
  const engine = path.join(target, 'node_modules/clustor')
  // What npm would install for this package alone, at the places where its imports find it.
  for (const folder of neededBy([...new Set([from, packageRoot])])) {
    const base = folder.startsWith(from) ? from : packageRoot
    copy(folder, path.join(target, path.relative(base, folder)))
  }
  for (const part of enginePart) copy(path.join(packageRoot, part), path.join(engine, part))
  const own = isEngine ? engine : target
  for (const part of ['package.json', ...parts]) copy(path.join(from, part), path.join(own, part))
  // A rolling upgrade compares the version that a node reports with the one that apt was asked for.
  write(own, 'package.json', JSON.stringify(manifest, null, 2))
  rmSync(path.join(own, 'dist/test'), { recursive: true, force: true })
  copy(process.execPath, path.join(target, 'node'))
  const place = isEngine ? `${home}/node_modules/clustor` : home
  for (const [command, file] of Object.entries(manifest.bin)) {
    // Some commands are shell scripts, which find the package's Node.js on the PATH as the others do.
    chmodSync(path.join(own, file), 0o755)
    write(
      stage,
      `/usr/bin/${command}`,
      `#!/bin/sh\nPATH=${home}:$PATH exec ${place}/${file} "$@"\n`,
      0o755,
    )
  }
  copy(path.join(packageRoot, unit), path.join(stage, `usr/lib/systemd/system/${service}.service`))
  copy(path.join(packageRoot, config[0]), path.join(stage, config[1]))
  copy(path.join(packageRoot, 'LICENSE'), path.join(stage, `usr/share/doc/${name}/copyright`))
  for (const [command, word] of Object.entries(completed))
    stageCompletion(stage, command, [path.join(own, manifest.bin[command]), word])
}

const enginePart = [
  'package.json',
  'dist/src',
  'dist/lib',
  'dist/console',
  'build/Release/clustor.node',
  'data',
  // `clustor init` makes its files from these.
  'deploy/standby',
  'deploy/systemd',
]

const shells = {
  bash: '/usr/share/bash-completion/completions/@',
  zsh: '/usr/share/zsh/vendor-completions/_@',
  fish: '/usr/share/fish/vendor_completions.d/@.fish',
}

function stageCompletion(stage, command, printer) {
  for (const [shell, file] of Object.entries(shells)) {
    write(stage, file.replace('@', command), run(...printer, shell))
  }
}

/** What dpkg reads: the description, which files belong to the administrator, and what to run before and after. */
function stageControl(stage, values) {
  const [size = ''] = run('du', '-sk', stage).split('\t')
  const known = { ...values, size, architecture: architecture() }
  write(stage, '/DEBIAN/conffiles', `${values.config}\n`)
  for (const name of ['control', 'postinst', 'prerm', 'postrm']) {
    const text = readFileSync(path.join(packageRoot, 'deploy/debian', name), 'utf8')
    const filled = text.replaceAll(/@(\w+)@/g, (_, key) => known[key])
    write(stage, `/DEBIAN/${name}`, filled, name === 'control' ? 0o644 : 0o755)
  }
}

/** The folders of all packages that some need to run, as Node.js would find them. Those that are optional and missing stay so. */
function neededBy(folders) {
  const found = new Set()
  const waiting = [...folders]
  for (let folder = waiting.pop(); folder !== undefined; folder = waiting.pop()) {
    for (const needed of namesNeededBy(readManifest(folder))) {
      const place = findPackage(folder, needed)
      if (place === null || found.has(place) || lstatSync(place).isSymbolicLink()) continue
      found.add(place)
      waiting.push(place)
    }
  }
  return found
}

/** Of optional peers, the clients of AWS are shipped: nobody can add them to an installed package or to an image. */
function namesNeededBy(manifest) {
  const { dependencies, optionalDependencies, peerDependencies = {} } = manifest
  const peers = Object.keys(peerDependencies).filter(
    (name) => name.startsWith('@aws-sdk/') || !manifest.peerDependenciesMeta?.[name]?.optional,
  )
  return [...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers]
}

function findPackage(from, wanted) {
  for (let folder = from; folder.startsWith(packageRoot); folder = path.dirname(folder)) {
    const place = path.join(folder, 'node_modules', wanted)
    if (existsSync(place)) return place
  }
  return null
}

function copy(from, to) {
  mkdirSync(path.dirname(to), { recursive: true })
  // Declarations and source maps are thousands of files that nothing reads at run time.
  const filter = (file) => !/\/node_modules\/|\.(d\.[cm]?ts|map)$/.test(file.slice(from.length))
  cpSync(from, to, { recursive: true, filter })
}

function write(stage, file, content, mode = 0o644) {
  const target = path.join(stage, file)
  mkdirSync(path.dirname(target), { recursive: true })
  writeFileSync(target, content)
  chmodSync(target, mode)
}

const readManifest = (folder) => JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'))

const architecture = () => run('dpkg', '--print-architecture').trim()

const run = (program, ...words) =>
  execFileSync(program, words, { cwd: packageRoot, encoding: 'utf8', maxBuffer: 1e8 })

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { version: { type: 'string' }, out: { type: 'string', default: 'artifacts' } },
  })
  console.log(packageDeb(positionals[0] ?? 'clustor', values))
}
