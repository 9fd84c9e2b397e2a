import { gunzipSync, gzipSync } from 'node:zlib'
import test from 'ava'

import { noTimes, readEntryTimes, withEntryTimes } from '../../src/snapshot/backup/entry-times.js'

const plain = gzipSync('frames')
const times = {
  firstIndex: 7,
  marks: [
    { lastIndex: 9, timeMs: 1_800_000_000_005 },
    { lastIndex: 10, timeMs: 1_800_000_000_004 },
  ],
}

test('the times of a log object are read back, and a plain gzip reader skips them', (t) => {
  const stored = withEntryTimes(plain, times)

  t.deepEqual([readEntryTimes(stored), readEntryTimes(plain)], [times, noTimes])
  t.is(gunzipSync(stored).toString(), 'frames')
})

test('a changed time is detected', (t) => {
  const stored = withEntryTimes(plain, times)
  stored.write('17', stored.indexOf('18'))

  t.throws(() => readEntryTimes(stored), { message: /corrupt/ })
})

test('the entries that were received follow in a field of their own, with a checksum', (t) => {
  const received = { ...times, receivedIndex: 9 }
  const stored = withEntryTimes(plain, received)
  t.deepEqual(readEntryTimes(stored), received)

  stored.write(';8;', stored.indexOf(';9;'))

  t.throws(() => readEntryTimes(stored), { message: /corrupt/ })
})
