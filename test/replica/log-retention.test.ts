import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { resolveOptions } from '../../src/config/resolve.js'
import type { Options } from '../../src/config/options.js'
import { LogMarks } from '../../src/replica/snapshots/log-marks.js'
import { LogRetention } from '../../src/replica/snapshots/log-retention.js'
import { SendRate } from '../../src/replica/snapshots/send-rate.js'
import { MemoryLog } from '../support/memory-log.js'

const MiB = 2 ** 20

/** A log that took a MiB and 10 entries in each of 100 seconds. */
function keptFrom(options: Partial<Options>, isDiskShort = false): number {
  const marks = new LogMarks(new MemoryLog().recovered, 0)
  for (let second = 1; second <= 100; second++) {
    marks.advance(asIndex(second * 10), MiB, second * 1_000)
  }
  const settings = resolveOptions([{ source: 'test', values: options }])
  return new LogRetention(marks, settings, () => isDiskShort).keptFrom(asIndex(1_000), 100_000)
}

const none = { logKeepBytes: 0 }
const cases: readonly [string, number, Partial<Options>, boolean?][] = [
  ['nothing before the snapshot', 1_000, none],
  ['a little for members that lag', 801, { logKeepBytes: 20 * MiB }],
  ['at most a quarter of snapshotLogBytes', 901, { snapshotLogBytes: 40 * MiB }],
  ['nothing for them on a short disk', 1_000, { logKeepBytes: 20 * MiB }, true],
  ['entries of a time', 691, { ...none, retainLogMs: 30_000 }],
  ['so many bytes', 601, { ...none, retainLogBytes: 40 * MiB }],
  [
    'entries of a time, but not more bytes',
    901,
    { ...none, retainLogMs: 30_000, retainLogBytes: 10 * MiB },
  ],
  ['what is to be retained on a short disk, too', 691, { retainLogMs: 30_000 }, true],
]
for (const [what, expected, options, isDiskShort] of cases) {
  test(`a cut leaves ${what}`, (t) => {
    t.is(keptFrom(options, isDiskShort), expected)
  })
}

test('what is sent keeps to its rate, and a pause is no right to a burst', async (t) => {
  const rate = new SendRate(1_000)
  let sent = 0
  const send = async (): Promise<void> => {
    for (;;) {
      await rate.take(50)
      sent += 50
    }
  }
  const sending = send()
  for (let ms = 0; ms <= 10_000; ms += 10) {
    rate.tick(ms)
    await new Promise((resolve) => setImmediate(resolve))
  }

  t.true(Math.abs(sent - 10_000) <= 200, `${sent} bytes in ten seconds`)
  rate.tick(60_000)
  await new Promise((resolve) => setImmediate(resolve))
  t.true(sent <= 10_400, `${sent} bytes after a pause`)
  t.true(sending instanceof Promise)
})
