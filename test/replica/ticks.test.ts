import test from 'ava'

import { SkippedTicks, StallGuard } from '../../src/replica/ticks.js'

const settings = { tickMs: 10, electionTimeoutMsMin: 150 }

/** How many ticks count at each of these times. */
const countsAt = (...times: readonly number[]): readonly number[] => {
  const guard = new StallGuard(settings, 0)
  return times.map((nowMs) => guard.tick(nowMs).count)
}

test('E14: a stall counts only with the next tick, and for a fifth of the timeout', (t) => {
  t.deepEqual(countsAt(10, 20, 620, 630, 640), [1, 1, 0, 3, 1])
})

test('E14: a loop that is always slow times out after five turns', (t) => {
  t.deepEqual(countsAt(300, 600, 900, 1_200, 1_500, 1_800), [0, 3, 3, 3, 3, 3])
})

test('a busy loop counts by the clock, and never more than has passed', (t) => {
  t.deepEqual(countsAt(19, 39, 68, 142), [1, 2, 2, 3])
})

test('stalls are measured and counted, and a little lateness is none', (t) => {
  const guard = new StallGuard(settings, 0)

  const stalls = [100, 110, 184, 584, 1_584].map((nowMs) => guard.tick(nowMs).stalledMs)

  t.deepEqual(stalls, [100, 0, 0, 400, 1_000])
  t.is(guard.count, 3)
})

test('ticks that passed and were not given are told once', (t) => {
  const skipped = new SkippedTicks(10, 1000)

  t.is(skipped.take(1010, 1), 0)
  t.is(skipped.take(1059, 0), 4)
  t.is(skipped.take(1059, 0), 0)
  t.is(skipped.take(1060, 1), 0)
})

test('a tick that comes early takes nothing back, and the next ones make up for it', (t) => {
  const skipped = new SkippedTicks(10, 0)

  t.is(skipped.take(9, 1), 0)
  t.is(skipped.take(10, 0), 0)
  t.is(skipped.take(35, 0), 2)
})
