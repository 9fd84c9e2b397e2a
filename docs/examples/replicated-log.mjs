// Replicates an encrypted log from a primary to its followers, with only clustor/log and a socket.
//
//   node replicated-log.mjs primary DIRECTORY PORT TERM
//   node replicated-log.mjs follower DIRECTORY PORT
//
// The primary appends each line of its input; the line /snapshot compacts its log instead.
// There is no election: to fail over, start a follower's directory as the primary, with a higher term.
// Replication is asynchronous, so a failover drops the entries that only the old primary had.
// Only the logs are encrypted. Between machines, use node:tls instead of node:net.
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { createKeyFile, DurableLog, KeyRing } from 'clustor/log'

/**
 * The application's state after the entry at `index`; here it is a hash of all entries.
 * @typedef {{ index: number, term: number, digest: string, isInstalling?: boolean }} Snapshot
 * @typedef {{ snapshotIndex: number, terms: number[] }} Position the terms from a follower's snapshot on
 * @typedef {import('node:net').Socket} Socket
 */

const [role, directory, port, primaryTerm] = process.argv.slice(2)
if (!(role === 'primary' && primaryTerm > 0) && !(role === 'follower' && port)) {
  console.error('usage: primary DIRECTORY PORT TERM | follower DIRECTORY PORT')
  process.exit(2)
}
const address = { host: '127.0.0.1', port: Number(port) }
const keyFile = join(directory, 'keys.json')
const snapshotFile = join(directory, 'snapshot.json')

fs.mkdirSync(directory, { recursive: true })
if (!fs.existsSync(keyFile)) createKeyFile(keyFile)
const { log } = await DurableLog.open({
  directory,
  keys: KeyRing.fromFile(keyFile),
  durability: 'group',
  startSmall: true,
})

/** @type {Snapshot} */
let snapshot = fs.existsSync(snapshotFile)
  ? JSON.parse(fs.readFileSync(snapshotFile, 'utf8'))
  : { index: 0, term: 0, digest: '' }
if (snapshot.isInstalling) await installSnapshot(snapshot)

await (role === 'primary' ? runPrimary(Number(primaryTerm)) : runFollower())

/** @param {number} term */
async function runPrimary(term) {
  await log.saveHardState({ term })
  createServer((socket) => {
    serveFollower(socket).catch((error) => {
      console.log(`lost a follower: ${error.message}`)
      socket.destroy()
    })
  }).listen(address)

  for await (const line of createInterface({ input: process.stdin })) {
    if (line === '/snapshot') await takeSnapshot()
    else console.log(`durable ${(await log.append(Buffer.from(line), { term })).index}`)
  }
}

/** @param {Socket} socket */
async function serveFollower(socket) {
  const disconnected = new AbortController()
  socket.on('close', () => disconnected.abort())
  for await (const line of createInterface({ input: socket })) {
    await pipeline(messagesFor(JSON.parse(line), disconnected.signal), socket)
  }
}

/**
 * Tells a follower where to continue, and then sends every entry as soon as it is durable.
 * @param {Position} position
 * @param {AbortSignal} signal
 */
async function* messagesFor({ snapshotIndex, terms }, signal) {
  // Two logs that have the same term at an index are equal up to there.
  const shared = terms.findLastIndex((term, offset) => term === termAt(snapshotIndex + offset))
  const from = shared === -1 ? snapshot.index + 1 : snapshotIndex + shared + 1
  yield toLine({ term: log.hardState.term, ...(shared === -1 ? { snapshot } : { from }) })

  for await (const batch of log.readBatches({ from, follow: true, signal })) {
    const entries = batch.map((entry) => ({ ...entry, payload: entry.payload.toString('base64') }))
    yield toLine({ entries })
  }
}

async function runFollower() {
  for (;;) {
    const socket = connect(address)
    await followPrimary(socket).catch((error) => console.log(`reconnecting: ${error.message}`))
    socket.destroy()
    await sleep(500)
  }
}

/** @param {Socket} socket */
async function followPrimary(socket) {
  const length = log.nextIndex - snapshot.index
  const terms = Array.from({ length }, (_, offset) => termAt(snapshot.index + offset))
  socket.write(toLine({ snapshotIndex: snapshot.index, terms }))

  for await (const line of createInterface({ input: socket })) {
    const message = JSON.parse(line)
    // A term cannot decrease, so this refuses a primary that has been replaced.
    if (message.term) await log.saveHardState({ term: message.term })
    if (message.snapshot) await installSnapshot(message.snapshot)
    if (message.from < log.nextIndex) {
      await log.truncateSuffix({ from: message.from })
      console.log(`truncated from ${message.from}`)
    }
    const appends = (message.entries ?? []).map(({ index, term, payload }) =>
      log.append(Buffer.from(payload, 'base64'), { expectedIndex: index, term }),
    )
    await Promise.all(appends)
    console.log(`durable ${log.nextIndex - 1}`)
  }
}

/**
 * @param {number} index
 * @returns {number | null} null before the snapshot and after the log
 */
function termAt(index) {
  if (index < snapshot.index || index >= log.nextIndex) return null
  return index === snapshot.index ? snapshot.term : log.termAt(index)
}

async function takeSnapshot() {
  let { index, digest } = snapshot
  for await (const entry of log.read({ from: index + 1 })) {
    index = entry.index
    digest = createHash('sha256').update(digest).update(entry.payload).digest('hex')
  }
  saveSnapshot({ index, term: termAt(index), digest })
  await log.truncatePrefix({ before: index + 1 })
  console.log(`took snapshot ${index}`)
}

/**
 * After a crash between these steps, the next start repeats them.
 * @param {Snapshot} received
 */
async function installSnapshot({ index, term, digest }) {
  saveSnapshot({ index, term, digest, isInstalling: true })
  await log.reset({ startIndex: index + 1 })
  saveSnapshot({ index, term, digest })
  console.log(`installed snapshot ${index}`)
}

/** @param {Snapshot} next */
function saveSnapshot(next) {
  fs.writeFileSync(`${snapshotFile}.next`, JSON.stringify(next), { flush: true })
  fs.renameSync(`${snapshotFile}.next`, snapshotFile)
  // The new name is durable once the directory is synced, which Windows does not offer.
  if (process.platform !== 'win32') {
    const descriptor = fs.openSync(directory, 'r')
    fs.fsyncSync(descriptor)
    fs.closeSync(descriptor)
  }
  snapshot = next
}

/** @param {object} message */
function toLine(message) {
  return `${JSON.stringify(message)}\n`
}
