/** `npm run bench:keys -- [--keys N] [--json]`: what the key-value machine takes for its calls when it holds N keys, 10 million by default:
 *  a write, a read, a short scan after each write, a count, and how long one chunk of a snapshot holds others up. It runs in this process, without log
 *  and network. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { asIndex, asTerm } from '../../src/base/ids.js'
import { KeyValueMachine } from '../../src/index.js'
import { encodeCommand } from '../../src/key-value/codec.js'

const { values: flags } = parseArgs({
  options: {
    keys: { type: 'string', default: '10000000' },
    json: { type: 'boolean', default: false },
  },
})
const keyCount = Number(flags.keys)
/** Calls that are timed of each kind. */
const callCount = 100_000
const value = Buffer.alloc(32, 'v')
const machine = new KeyValueMachine()
let index = 0

/** Keys in no order: a prime step visits each once. */
const keyAt = (at: number): string => `user/${String((at * 7_919) % keyCount).padStart(10, '0')}`

function put(at: number): void {
  const payload = encodeCommand({ kind: 'put', key: keyAt(at), value })
  machine.apply([{ index: asIndex(++index), term: asTerm(1), payload }])
}

function scanAfterPut(at: number): void {
  put(at)
  machine.scan({ from: keyAt(at) }, 10)
}

/** Processor time of one call on average, microseconds: its command is made and garbage is collected in it. */
function timed(count: number, call: (at: number) => void): number {
  const before = process.cpuUsage()
  for (let at = 0; at < count; at++) call(at)
  const { user, system } = process.cpuUsage(before)
  return Number(((user + system) / count).toFixed(2))
}

/** The longest time for which something that yields held the event loop. */
async function longestHold(
  work: Promise<unknown>,
): Promise<{ seconds: number; holdMsMax: number }> {
  const startedAt = performance.now()
  let holdMsMax = 0
  let isOver = false
  const over = work.finally(() => (isOver = true))
  for (let last = startedAt; !isOver; last = performance.now()) {
    await nextTurn()
    holdMsMax = Math.max(holdMsMax, performance.now() - last)
  }
  await over
  return { seconds: (performance.now() - startedAt) / 1_000, holdMsMax }
}

async function readSnapshot(): Promise<void> {
  const signal = new AbortController().signal
  for await (const _ of machine.snapshot({ index: asIndex(index), signal }));
}

const report = {
  keyCount,
  insertUs: timed(keyCount, put),
  overwriteUs: timed(callCount, put),
  getUs: timed(callCount, (at) => machine.get(keyAt(at))),
  putAndScanUs: timed(callCount, scanAfterPut),
  countUs: timed(callCount, () => machine.count({ prefix: 'user/' })),
  snapshot: await longestHold(readSnapshot()),
  stateBytes: machine.stateBytes,
  residentBytes: process.memoryUsage.rss(),
}
if (flags.json) console.log(JSON.stringify(report))
else console.table(Object.entries(report).map(([what, figure]) => ({ what, figure })))
