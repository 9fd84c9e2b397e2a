// Replicates an encrypted log from a primary to one or two followers, with only clustor/log and a socket.
//
//   node replicated-log.mjs primary DIRECTORY PORT TERM
//   node replicated-log.mjs follower DIRECTORY PORT
//
// The primary appends each line of its input; the line /snapshot compacts its log instead.
// It prints "replicated INDEX" once the entries up to there are durable on itself and on a follower.
// Such an entry survives the loss of any one node.
//
// There is no election. Every start of a primary needs a higher term than any before it. To fail over,
// stop the followers, and start the one whose last entry has the highest term, and then index, as the primary.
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
 * @typedef {{ index: number, term: number, digest: string }} Snapshot
 * @typedef {{ snapshotIndex: number, terms: number[] }} Position the terms from a follower's snapshot on
 * @typedef {import('node:net').Socket} Socket
 */

const [role, directory, port, primaryTerm] = process.argv.slice(2)
if (!(role === 'primary' && Number(primaryTerm) > 0) && !(role === 'follower' && port)) {
  console.error('usage: primary DIRECTORY PORT TERM | follower DIRECTORY PORT')
  process.exit(2)
}
const address = { host: '127.0.0.1', port: Number(port) }
const keyFile = join(directory, 'keys.json')

fs.mkdirSync(directory, { recursive: true })
if (!fs.existsSync(keyFile)) createKeyFile(keyFile)
const { log } = await DurableLog.open({
  directory,
  keys: KeyRing.fromFile(keyFile),
  durability: 'group',
  startSmall: true,
})
console.log(`last entry ${log.nextIndex - 1}, term ${termAt(log.nextIndex - 1)}`)

/** On the primary: the last entry that is durable here, on some follower, and on both. */
const progress = { own: 0, follower: 0, replicated: 0 }

await (role === 'primary' ? runPrimary(Number(primaryTerm)) : runFollower())

/** @param {number} term */
async function runPrimary(term) {
  // A follower may hold entries that a crash took from this log. The same term would make their replacements look equal to them.
  if (term <= log.hardState.term) throw new Error(`the term must be above ${log.hardState.term}`)
  await log.saveHardState({ term })
  createServer((socket) => {
    serveFollower(socket).catch((error) => {
      console.log(`lost a follower: ${error.message}`)
      socket.destroy()
    })
  }).listen(address)

  for await (const line of createInterface({ input: process.stdin })) {
    if (line === '/snapshot') {
      await takeSnapshot()
      continue
    }
    const { index } = await log.append(Buffer.from(line), { term })
    console.log(`durable ${index}`)
    noteDurable('own', index)
  }
}

/**
 * @param {'own' | 'follower'} side
 * @param {number} index
 */
function noteDurable(side, index) {
  progress[side] = Math.max(progress[side], index)
  const replicated = Math.min(progress.own, progress.follower)
  // Copies of an older term's entry do not protect it from a later primary (Raft §5.4.2).
  if (replicated <= progress.replicated || termAt(replicated) !== log.hardState.term) return
  progress.replicated = replicated
  console.log(`replicated ${replicated}`)
}

/** @param {Socket} socket */
async function serveFollower(socket) {
  const disconnected = new AbortController()
  socket.on('close', () => disconnected.abort())
  for await (const line of createInterface({ input: socket })) {
    const { position, durableIndex } = JSON.parse(line)
    if (position === undefined) noteDurable('follower', durableIndex)
    // If sending fails, the pipeline closes the socket, and the follower connects again.
    else pipeline(messagesFor(position, disconnected.signal), socket).catch(() => undefined)
  }
}

/**
 * Tells a follower where to continue, and then sends every entry while the primary still syncs it.
 * @param {Position} position
 * @param {AbortSignal} signal
 */
async function* messagesFor({ snapshotIndex, terms }, signal) {
  // Two logs that have the same term at an index are equal up to there.
  const shared = terms.findLastIndex((term, offset) => term === termAt(snapshotIndex + offset))
  const snapshot = shared === -1 ? storedSnapshot() : undefined
  const from = (snapshot?.index ?? snapshotIndex + shared) + 1
  yield toLine({ term: log.hardState.term, snapshot, from })

  for await (const batch of log.readBatches({ from, follow: true, queued: true, signal })) {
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
  const snapshotIndex = log.firstIndex - 1
  const length = log.nextIndex - snapshotIndex
  const terms = Array.from({ length }, (_, offset) => termAt(snapshotIndex + offset))
  socket.write(toLine({ position: { snapshotIndex, terms } }))

  for await (const line of createInterface({ input: socket })) {
    const { term, snapshot, from, entries } = JSON.parse(line)
    // A term cannot decrease, so this refuses a primary that has been replaced.
    if (term) await log.saveHardState({ term })
    if (snapshot) await installSnapshot(snapshot)
    if (from < log.nextIndex) {
      await log.truncateSuffix({ from })
      console.log(`truncated from ${from}`)
    }
    if (entries) await log.write({ entries: entries.map(withBinaryPayload) })
    // Only now, after the sync, may the primary count this copy.
    socket.write(toLine({ durableIndex: log.nextIndex - 1 }))
    console.log(`durable ${log.nextIndex - 1}`)
  }
}

/**
 * @param {number} index
 * @returns {number | null} null before the snapshot and after the log
 */
function termAt(index) {
  if (index < log.firstIndex - 1 || index >= log.nextIndex) return null
  return index < log.firstIndex ? (log.previousTerm ?? null) : log.termAt(index)
}

/**
 * This snapshot is small enough to be a value of the log. A large one belongs in a file.
 * @returns {Snapshot}
 */
function storedSnapshot() {
  const stored = log.values.get('snapshot')
  return stored === undefined ? { index: 0, term: 0, digest: '' } : JSON.parse(stored.toString())
}

/** Covers only replicated entries, because a failover may drop the others. */
async function takeSnapshot() {
  let { index, term, digest } = storedSnapshot()
  for await (const entry of log.read({ from: index + 1, to: progress.replicated })) {
    index = entry.index
    term = log.termAt(index)
    digest = createHash('sha256').update(digest).update(entry.payload).digest('hex')
  }
  await log.write({ values: toValues({ index, term, digest }) })
  await log.truncatePrefix({ before: index + 1, exact: true })
  console.log(`took snapshot ${index}`)
}

/** @param {Snapshot} snapshot */
async function installSnapshot(snapshot) {
  const { index, term } = snapshot
  await log.reset({ startIndex: index + 1, previousTerm: term, values: toValues(snapshot) })
  console.log(`installed snapshot ${index}`)
}

/** @param {Snapshot} snapshot */
function toValues(snapshot) {
  return { snapshot: Buffer.from(JSON.stringify(snapshot)) }
}

/** @param {{ index: number, term: number, payload: string }} entry */
function withBinaryPayload(entry) {
  return { ...entry, payload: Buffer.from(entry.payload, 'base64') }
}

/** @param {object} message */
function toLine(message) {
  return `${JSON.stringify(message)}\n`
}
