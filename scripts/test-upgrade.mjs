// npm run test:upgrade -- [COMMIT]: three nodes with the package of a commit get that of the checkout, one after the other, go back, and get it
// again, while clients write; then the upgrade is finalized, and the older version has to be refused. Without COMMIT: the newest release
// of test/releases/releases.json. Its package is built once, into build/versions.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { Client } from '../dist/src/client.js'
import { packageOfCheckout, packageOfCommit } from './older-package.mjs'
import { Load } from './steady-load.mjs'
import { packageRoot } from './steps.mjs'

const releases = JSON.parse(
  readFileSync(path.join(packageRoot, 'test/releases/releases.json'), 'utf8'),
)
const names = ['n1', 'n2', 'n3']
const firstPort = 27_310

const older = packageOfCommit(process.argv[2] ?? releases.at(-1))
const newer = packageOfCheckout()
const directory = mkdtempSync(path.join(os.tmpdir(), 'clustor-upgrade-'))
const running = new Map()
let failures = 0

console.log(`from ${older.version} to ${newer.version}, and back`)
try {
  await Promise.all(names.map((name) => start(name, older)))
  const client = await Client.connect({ endpoints: names.map(endpointOf) })
  const load = new Load(client)
  await roll(newer)
  await roll(older)
  await roll(newer)
  const { gates } = await upgrade(names, 'finalize')
  says(`finalized: the cluster uses ${gates.join(', ') || 'nothing new'}`, true)
  if (gates.length > 0) await refusesOlder()
  await load.end()
  says(`${load.keys.length} writes were acknowledged, and every one is there`, await load.isWhole())
  says(
    `no error reached a caller${load.errors.map((error) => `\n    ${error}`).join('')}`,
    load.errors.length === 0,
  )
  console.log(`  the longest wait of a writer was ${Math.round(load.longestMs)} ms`)
  await client.close()
} finally {
  await Promise.all(names.map(stop))
  rmSync(directory, { recursive: true, force: true })
}
console.log(failures === 0 ? 'passed' : `${failures} failed`)
process.exitCode = failures === 0 ? 0 : 1

/** Brings every node to a version, in the order that `clustor upgrade next` says. */
async function roll(to) {
  const order = []
  while (order.length < names.length) {
    const node = await nextNode(to, order)
    await stop(node)
    await start(node, to)
    order.push(node)
  }
  says(`${order.join(', ')} run ${to.version}`, new Set(order).size === names.length)
}

/** Versions from before there were gates cannot be asked: whoever upgrades from one begins with any node. */
async function nextNode(to, done) {
  const able = names.filter((name) => running.get(name)?.from === newer)
  if (able.length === 0) return names.find((name) => !done.includes(name))
  return (await upgrade(able, 'next', '--to', to.version)).next
}

async function upgrade(asked, ...words) {
  const command = [mainOf(newer), 'upgrade', ...words, '--json']
  const flags = ['--endpoints', asked.map(endpointOf).join(',')]
  const { stdout } = await promisify(execFile)(process.execPath, [...command, ...flags])
  return JSON.parse(stdout)
}

/** A node that was finalized is not opened by the version before. */
async function refusesOlder() {
  await stop('n1')
  const refusal = await start('n1', older).then(
    () => 'it started',
    (error) => String(error),
  )
  says('the older version is refused from then on', refusal.includes('ERR_FORMAT_NEWER'))
  await stop('n1')
  await start('n1', newer)
}

/** Resolves when the node takes part in its partitions. */
async function start(name, from) {
  const table = names.map((each) => `${each}=${addressOf(each, 0)}/${endpointOf(each)}`)
  const words = ['start', '--json', '--cluster=upgraded', `--node-id=${name}`]
  const where = [`--data-dir=${path.join(directory, name)}`, `--members=${table.join(',')}`]
  const options = ['--admin-listen=none', '--segment-bytes=1MiB']
  const child = spawn(process.execPath, [mainOf(from), ...words, ...where, ...options], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.set(name, { child, from })
  let said = ''
  child.stderr.on('data', (chunk) => (said += chunk))
  const lines = createInterface({ input: child.stdout })
  const [first] = await Promise.race([once(lines, 'line'), once(child, 'close')])
  if (typeof first !== 'string') throw new Error(`${name} with ${from.version}: ${said}`)
}

async function stop(name) {
  const child = running.get(name)?.child
  running.delete(name)
  if (child === undefined || child.exitCode !== null) return
  const gone = once(child, 'exit')
  child.kill('SIGTERM')
  await gone
}

function mainOf({ folder }) {
  return path.join(folder, 'dist/src/cli/main.js')
}

function endpointOf(name) {
  return addressOf(name, 1)
}

function addressOf(name, offset) {
  return `127.0.0.1:${firstPort + 2 * names.indexOf(name) + offset}`
}

function says(sentence, holds) {
  console.log(`${holds ? '✔' : '✘'} ${sentence}`)
  if (!holds) failures += 1
}
