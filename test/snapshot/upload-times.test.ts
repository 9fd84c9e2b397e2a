import test from 'ava'

import { planRestore } from '../../src/snapshot/backup/catalogue.js'
import type { Catalogue } from '../../src/snapshot/backup/catalogue.js'
import { UploadClock } from '../../src/snapshot/backup/upload-clock.js'
import { withSafeTimes } from '../../src/snapshot/backup/upload-times.js'

const hourMs = 3_600_000
const startMs = 1_000 * hourMs

/** One entry for each time. */
const lineOf = (times: readonly number[], wholeMs = 0): Catalogue => ({
  snapshots: [],
  pieces: times.map((storedMs, at) => ({
    key: '',
    firstIndex: at + 1,
    lastIndex: at + 1,
    storedMs,
  })),
  wholeMs,
})

const rows: readonly [string, readonly number[], number, number][] = [
  ['without a step', [1_000, 2_000, 3_000], 2_500, 2],
  ['before a step back', [1_000, 2_000, 500], 2_500, 2],
  ['before a step that the clock has since made up', [1_000, 2_000, 500, 1_500, 2_400], 2_500, 2],
  ['before a leader that repeats the last time', [1_000, 2_000, 2_000, 2_000], 2_500, 2],
  ['after the clock was set right again', [5_000, 6_000, 500, 7_000, 8_000], 7_500, 4],
  ['in the future', [1_000, 2_000, 500], 2 * startMs, 3],
]

for (const [when, times, atMs, index] of rows) {
  test(`a restore to a time ${when} ends at entry ${index}`, (t) => {
    const [line = lineOf([])] = withSafeTimes([lineOf(times)], startMs)

    t.is(planRestore(line, { atMs }).index, index)
  })
}

test('a history that began under a clock that is behind does not begin before the one it replaced', (t) => {
  const [newer] = withSafeTimes([lineOf([500], 600), lineOf([1_000, 2_000])], startMs)

  t.is(newer?.wholeMs, startMs)
})

function clocks() {
  const now = { wallMs: startMs, monotonicMs: 0 }
  const clock = new UploadClock({ wallMs: () => now.wallMs, monotonicMs: () => now.monotonicMs })
  const pass = (ms: number): void => {
    now.wallMs += ms
    now.monotonicMs += ms
  }
  return { now, clock, pass }
}

test('upload times go on at their pace after the clock steps back', (t) => {
  const { now, clock, pass } = clocks()
  clock.next()

  pass(10_000)
  now.wallMs -= hourMs

  t.is(clock.next(), startMs + 10_000)
})

test('a step back counts as a correction after a day, without a time decreasing', (t) => {
  const { now, clock, pass } = clocks()
  now.wallMs -= hourMs

  const times = Array.from({ length: 30 }, () => {
    pass(hourMs)
    return clock.next()
  })

  t.deepEqual(
    times,
    times.toSorted((a, b) => a - b),
  )
  t.is(times.at(-1), now.wallMs)
})

test('a leader whose clock is behind the backup repeats its last time', (t) => {
  const { clock } = clocks()

  clock.noteStored({ ...lineOf([startMs + hourMs]), clockSteps: [] })

  t.is(clock.next(), startMs + hourMs)
})
