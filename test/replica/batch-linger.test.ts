import test from 'ava'

import { BatchLinger } from '../../src/replica/proposals/batch-linger.js'

const stepMs = 0.05
const commitMs = 2

interface Load {
  /** Callers that propose again within a millisecond of their answer. They begin in two groups. */
  readonly callers?: number
  /** Proposals that arrive in each step, whatever is answered. */
  readonly perStep?: number
  /** One caller that proposes so many at once, in turn, each time that the last have their answers. */
  readonly bursts?: readonly number[]
}

/** A leader that has one batch under way at a time. @returns its batches, and how long each waited for nothing but the linger. */
function simulate(
  { callers = 0, perStep = 0, bursts }: Load,
  { isNear = true, hasTimers = true } = {},
) {
  let nowMs = 0
  let timer = null as { atMs: number; run: () => void } | null
  const after = (delayMs: number, run: () => void) => {
    timer = { atMs: nowMs + delayMs, run }
    return () => (timer = null)
  }
  const linger = new BatchLinger({ nowMs: () => nowMs, after }, () => (timer = null))
  const batches: { count: number; heldMs: number }[] = []
  let [waiting, returning, heldMs] = [bursts?.[0] ?? callers / 2, callers / 2, 0]
  let flight = { count: 0, endMs: Infinity }
  for (; nowMs < 30_000; nowMs += stepMs) {
    if (nowMs >= flight.endMs) {
      linger.committed(flight.count, waiting, isNear, nowMs)
      if (callers > 0) returning += flight.count
      if (bursts !== undefined) waiting = bursts[batches.length % bursts.length]!
      flight = { count: 0, endMs: Infinity }
    }
    if (hasTimers && timer !== null && nowMs >= timer.atMs) timer.run()
    if (flight.count === 0 && waiting > 0) {
      if (linger.holds(waiting, 0)) heldMs += stepMs
      else {
        linger.started(waiting, true, nowMs)
        batches.push({ count: waiting, heldMs })
        flight = { count: waiting, endMs: nowMs + commitMs }
        waiting = heldMs = 0
      }
    }
    const returned = Math.min(returning, Math.ceil(callers * stepMs))
    returning -= returned
    waiting += returned + perStep
  }
  const heldShare = batches.filter((batch) => batch.heldMs > 0).length / batches.length
  const meanCount = batches.reduce((sum, { count }) => sum + count, 0) / batches.length
  return { heldShare, meanCount, heldMsMax: Math.max(...batches.map((batch) => batch.heldMs)) }
}

test('callers that wait for their answers share one batch instead of two', (t) => {
  const { meanCount, heldMsMax } = simulate({ callers: 200 })

  t.true(meanCount > 170, `${meanCount}`)
  t.true(heldMsMax < 3.2, `${heldMsMax}`)
})

test('proposals that arrive regardless of answers are delayed in less than one batch of 200', (t) => {
  const { heldShare } = simulate({ perStep: 1 })

  t.true(heldShare > 0 && heldShare < 0.005, `${heldShare}`)
})

test('a few callers never wait, nor do any over a long way', (t) => {
  t.is(simulate({ callers: 6 }).heldShare, 0)
  t.is(simulate({ callers: 200 }, { isNear: false }).heldShare, 0)
})

test('a caller whose bursts differ in size is soon not delayed any more', (t) => {
  for (const bursts of [
    [10, 1],
    [40, 10],
    [40, 30, 20],
  ]) {
    t.true(simulate({ bursts }).heldShare < 0.005, bursts.join())
  }
})

test('a wait ends by the clock when its timer never fires', (t) => {
  const { heldMsMax, heldShare } = simulate({ bursts: [20, 1] }, { hasTimers: false })

  t.true(heldShare > 0 && heldShare < 0.005 && heldMsMax < 3.2)
})
