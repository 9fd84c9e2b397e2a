// Checks the clustor package that this file imports, on the system and runtime that run it: logs, encryption, and a three-node
// cluster with a database, whose leader is killed. It needs no other package, so it can be copied beside an installed clustor.

import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Client } from 'clustor/client'
import { createKeyFile, DurableLog, KeyRing } from 'clustor/log'

/**
 * @typedef {object} Member
 * @property {string} name
 * @property {string} dataDir
 * @property {string} listen
 * @property {string} clientListen
 * @property {import('node:child_process').ChildProcess} [child]
 */

const program = fileURLToPath(new URL('../src/cli/main.js', import.meta.resolve('clustor')))
// On Linux /tmp may be in memory, which the log refuses.
const parent = process.platform === 'linux' ? '/var/tmp' : os.tmpdir()
const root = mkdtempSync(path.join(parent, 'clüs tor-'))
const keysFile = path.join(root, 'keys.json')
const waitMsMax = 90_000
/** @type {Member[]} */
const members = []
/** Keys of acknowledged puts; the value of each is its key. @type {string[]} */
const acknowledged = []

/** @type {[string, () => Promise<unknown>][]} */
const checks = [
  ['a log rotates, switches its ledger and reopens', () => checkLog('plain', {})],
  ['an encrypted log does the same', checkEncryptedLog],
  ['clustor selftest', () => clustor('selftest')],
  ['three encrypted nodes start, and answer at admin.sock', startCluster],
  ['no acknowledged put is lost when the leader is killed', failOver],
  ['the killed node catches up, and all nodes take a snapshot', rejoin],
  ['all nodes are killed, their logs verify, and every put survives', restartAll],
]
if (isBuiltin('node:sqlite')) {
  checks.push(
    ['a database logs pages, and has an encrypted file', createDatabase],
    ['its rows survive a kill of all nodes, and its replicas agree', reopenDatabase],
  )
} else console.log('UNTESTED databases, because this runtime has no node:sqlite')

let passed = 0
try {
  for (const [name, check] of checks) {
    await check()
    console.log(`ok ${name}`)
    passed++
  }
} catch (error) {
  console.log(`FAILED ${checks[passed][0]}`, error)
}
await Promise.all(members.map(kill))
rmSync(root, { recursive: true, force: true, maxRetries: 5 })
console.log(`${passed} passed, ${checks.length - passed} failed`)
process.exit(passed === checks.length ? 0 : 1)

/**
 * @param {string} name
 * @param {object} extra options of the log
 */
async function checkLog(name, extra) {
  const small = { segmentBytes: 256 << 10, ledgerBytesMax: 64 << 10 }
  const options = { directory: path.join(root, name), ...small, ...extra }
  const texts = Array.from({ length: 1_500 }, (_, index) => `entry ${index}`)
  const first = await DurableLog.open(options)
  await assert.rejects(DurableLog.open(options), { code: 'ERR_LOCKED' })
  for (const text of texts) await first.log.append(Buffer.from(text))
  assert.ok(first.log.stats().rotations > 0)
  await first.log.close()

  const { log } = await DurableLog.open(options)
  const found = []
  for await (const { payload } of log.read()) found.push(Buffer.from(payload).toString())
  await log.close()
  assert.deepEqual(found, texts)
}

async function checkEncryptedLog() {
  createKeyFile(keysFile)
  await checkLog('encrypted', { keys: KeyRing.fromFile(keysFile) })
  await assert.rejects(DurableLog.open({ directory: path.join(root, 'encrypted') }), {
    code: /KEY/,
  })
}

async function startCluster() {
  const addresses = await freeAddresses(6)
  for (const name of ['n1', 'n2', 'n3']) {
    const [listen, clientListen] = addresses.splice(0, 2)
    members.push({ name, dataDir: path.join(root, name), listen, clientListen })
  }
  await Promise.all(members.map(start))
  await clustor('put', 'greeting', 'hello', '--data-dir', members[0].dataDir)
  assert.equal(await clustor('get', 'greeting', '--data-dir', members[1].dataDir), 'hello')
}

async function failOver() {
  const leader = await eventually(async () => {
    const roles = await Promise.all(members.map(roleOf))
    assert.ok(roles.includes('leader'))
    return members[roles.indexOf('leader')]
  })
  await withStore(members, async (store) => {
    const write = async (/** @type {unknown} */ _, /** @type {number} */ writer) => {
      for (let count = 0; count < 100; count++) {
        const key = `key/${writer}/${count}`
        await store.put(key, key)
        if (acknowledged.push(key) === 300) await kill(leader)
      }
    }
    await Promise.all(Array.from({ length: 8 }, write))
  })
  assert.equal(leader.child, undefined)
  await assertAllPuts(members.filter((member) => member !== leader))
}

async function rejoin() {
  const killed = members.find(({ child }) => child === undefined)
  await start(killed)
  await eventually(() => assertAllPuts([killed], { consistency: 'local' }))
  await clustor('snapshot', 'create', '--data-dir', killed.dataDir)
}

async function restartAll() {
  await Promise.all(members.map(kill))
  for (const { dataDir } of members) await clustor('log', 'verify', dataDir, '--keys', keysFile)
  await Promise.all(members.map(start))
  await assertAllPuts(members)
}

async function createDatabase() {
  await sql('create', 'shop')
  await sql('shop', 'CREATE TABLE files (data BLOB)', '--write')
  // More than one part of the log.
  await sql('shop', 'INSERT INTO files VALUES (randomblob(1000000))', '--write')
  const client = await Client.connect({ endpoints: clientAddresses() })
  const status = await client.status({ partition: 'shop' }).finally(() => client.close())
  assert.equal(status.databaseLog.carries, 'pages')
  assert.equal(status.databaseFile.format, 'encrypted')
}

async function reopenDatabase() {
  const select = 'SELECT length(data) AS bytes, hex(substr(data, -8)) AS tail FROM files'
  const before = await sql('shop', select, '--csv')
  assert.match(before, /^1000000,/m)
  await Promise.all(members.map(kill))
  await Promise.all(members.map(start))
  assert.equal(await sql('shop', select, '--csv'), before)
  const endpoints = clientAddresses().join(',')
  await eventually(() =>
    clustor('snapshot', 'verify', '--partition=shop', '--endpoints', endpoints),
  )
}

/** @param {string[]} words */
function sql(...words) {
  return clustor('sql', ...words, '--endpoints', clientAddresses().join(','))
}

function clientAddresses() {
  return members.map(({ clientListen }) => clientListen)
}

/** Resolves when the node answers at its socket file. @param {Member} member */
async function start(member) {
  const table = members.map((each) => `${each.name}=${each.listen}/${each.clientListen}`)
  const flags = {
    ...{ cluster: 'check', 'node-id': member.name, 'data-dir': member.dataDir },
    ...{ members: table.join(','), 'keys-file': keysFile, 'admin-listen': 'none' },
  }
  const words = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const child = spawn(process.execPath, [program, 'start', ...words], { stdio: 'pipe' })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  member.child = child
  await eventually(() => roleOf(member)).catch((/** @type {unknown} */ cause) => {
    throw new Error(`${member.name} did not start:\n${output}`, { cause })
  })
}

/** @param {Member} member */
async function kill(member) {
  const { child } = member
  member.child = undefined
  if (child?.kill('SIGKILL')) await once(child, 'exit')
}

/** @param {Member} member */
async function roleOf(member) {
  const endpoints = [`unix:${path.join(member.dataDir, 'admin.sock')}`]
  const client = await Client.connect({ endpoints })
  const status = await client.status({ partition: 'default' }).finally(() => client.close())
  return status.role
}

/**
 * @param {Member[]} nodes
 * @param {(store: ReturnType<Client['keyValue']>) => Promise<void>} work
 */
async function withStore(nodes, work) {
  const endpoints = nodes.map(({ clientListen }) => clientListen)
  const client = await Client.connect({ endpoints, requestTimeoutMs: waitMsMax })
  await work(client.keyValue('default')).finally(() => client.close())
}

/**
 * @param {Member[]} nodes
 * @param {{ consistency?: 'local' }} [options]
 */
function assertAllPuts(nodes, options) {
  return withStore(nodes, async (store) => {
    const rows = await Promise.all(acknowledged.map((key) => store.get(key, options)))
    const values = rows.map((row) => row && Buffer.from(row.value).toString())
    assert.deepEqual(values, acknowledged)
  })
}

/** @param {string[]} words @returns {Promise<string>} the command's output */
async function clustor(...words) {
  const run = promisify(execFile)(process.execPath, [program, ...words], { timeout: waitMsMax })
  return (await run).stdout.trim()
}

/**
 * @template Value
 * @param {() => Promise<Value>} attempt
 * @returns {Promise<Value>}
 */
async function eventually(attempt) {
  const untilMs = performance.now() + waitMsMax
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > untilMs) throw error
    }
    await delay(250)
  }
}

/** @param {number} count @returns {Promise<string[]>} */
async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => net.createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return addresses
}
