import { execFile } from 'node:child_process'
import { closeSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import ava, { type ExecutionContext } from 'ava'
import { DurableLog, KeyRing, type OpenLogOptions } from '../../src/log.js'
import { readsPerTurnMax } from '../../src/wal/single-reads.js'
import { collect } from '../support/collect.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

/** The limit of reads in a turn is shared by all logs. */
const test = ava.serial
const entryCount = 100
const payloadOf = (index: number): Buffer => Buffer.alloc(2_000, `entry ${index} `)
const readOne = async (log: DurableLog, index: number) =>
  (await collect(log.readBatches({ from: index, to: index }))).flat()

async function openFilled(t: ExecutionContext, options: Partial<OpenLogOptions> = {}) {
  const directory = temporaryDirectory(t)
  const { log } = await DurableLog.open({ directory, segmentBytes: 1 << 20, ...options })
  t.teardown(() => log.close())
  const entries = Array.from({ length: entryCount }, (_, at) => ({
    payload: payloadOf(at + 1),
    term: at + 1,
    type: at % 3,
  }))
  await log.write({ entries })
  await readOne(log, entryCount)
  return { log, segment: join(directory, 'wal', 'segment-0000000001.log') }
}

const epochs = { 1: Buffer.alloc(32, 1) }
const forms: Record<string, Partial<OpenLogOptions>> = {
  'a plain log': {},
  'a log in JSON': { encoding: 'json' },
  'a log with keys': {
    keys: KeyRing.fromBytes({ dek: epochs, mac: epochs, activeDek: 1, activeMac: 1 }),
  },
}

for (const [form, options] of Object.entries(forms)) {
  test(`single reads of ${form} give what one read of all entries gives`, async (t) => {
    const { log } = await openFilled(t, options)
    const all = (await collect(log.readBatches())).flat()

    for (const entry of all.toReversed()) t.deepEqual(await readOne(log, entry.index), [entry])
    t.is(all.length, entryCount)
  })

  test(`a single read of ${form} reports damage since the last one, and quarantines`, async (t) => {
    const { log, segment } = await openFilled(t, options)
    const file = openSync(segment, 'r+')
    writeSync(file, 'damage', 4_096 + 500)
    closeSync(file)

    await t.throwsAsync(readOne(log, 1), { code: 'ERR_LOG_CORRUPT' })
    await t.throwsAsync(log.append(payloadOf(0)), { code: 'ERR_LOG_QUARANTINED' })
  })
}

test('a single read follows a truncation that was queued before it, and fails as any read', async (t) => {
  const { log } = await openFilled(t)

  const written = log.write({ truncateFrom: 50, entries: [{ payload: payloadOf(0), term: 200 }] })
  const [[replaced]] = await Promise.all([readOne(log, 50), written])

  t.like(replaced, { index: 50, term: 200, payload: payloadOf(0) })
  await t.throwsAsync(readOne(log, 51), { code: 'ERR_INDEX_OUT_OF_RANGE' })
  await log.close()
  await t.throwsAsync(readOne(log, 1), { code: 'ERR_CLOSED' })
})

test('endless loops of single reads let the event loop turn', async (t) => {
  const { log } = await openFilled(t)
  const loopCount = 20
  let readCount = 0
  let isRunning = true
  const loop = async (): Promise<void> => {
    while (isRunning && readCount < 100_000) {
      await readOne(log, 1 + ((readCount * 37) % entryCount))
      readCount += 1
    }
  }

  const loops = Array.from({ length: loopCount }, loop)
  for (let turn = 0; turn < 50; turn++) {
    const countBefore = readCount
    await nextTurn()
    // A turn may see the end of one allowance and all of the next, and threads answer too.
    t.true(readCount - countBefore <= 2 * readsPerTurnMax + 10 * loopCount)
  }
  isRunning = false
  await Promise.all(loops)
})

test('a follower gets an entry only after the callbacks of its append have run', async (t) => {
  const { log } = await openFilled(t)
  const follower = log.read({ from: log.nextIndex, follow: true })

  for (let count = 0; count < 3; count++) {
    const order: string[] = []
    await Promise.all([
      follower.next().then(() => order.push('follower')),
      // So does `util.callbackify`, and a stream.
      log.append(payloadOf(0)).then(() => process.nextTick(() => order.push('append'))),
    ])

    t.deepEqual(order, ['append', 'follower'])
  }
})

testNeeding(
  'Linux',
  process.platform === 'linux',
  'single reads keep few files open in a process that may open few',
  async (t) => {
    const program = fileURLToPath(new URL('fixtures/kept-files.js', import.meta.url))
    const command = [process.execPath, program, temporaryDirectory(t)]

    const run = promisify(execFile)
    const { stdout } = await run('sh', ['-c', 'ulimit -n 128 && exec "$@"', 'sh', ...command])

    t.regex(stdout, /^[0-4]\n$/)
  },
  test,
)
