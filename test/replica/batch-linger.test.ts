import test from 'ava'

import { SeededRandom } from '../../src/base/random.js'
import { BatchLinger } from '../../src/replica/proposals/batch-linger.js'
import { SimulatedLeader } from './simulated-leader.js'
import type { Figures, Scene } from './simulated-leader.js'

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

test('no caller waits over a long way', (t) => {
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

/** The figures of a scene, and their ratios to those of a leader that never lingers. */
function effectOf(scene: Scene): Figures & { readonly ratio: (figure: keyof Figures) => number } {
  const run = (lingers: boolean): Figures => {
    const random = new SeededRandom(1)
    return new SimulatedLeader(scene, () => random.nextUint32() / 2 ** 32, { lingers }).run()
  }
  const [figures, without] = [run(true), run(false)]
  return { ...figures, ratio: (figure) => figures[figure] / without[figure] }
}

const near = { diskMs: 1.2, networkMs: 1 }

test('two or more callers share a batch, also on a slow disk', (t) => {
  for (const diskMs of [1.2, 6]) {
    for (const callers of [2, 3, 4, 8]) {
      const { meanCount, ratio } = effectOf({ ...near, diskMs, callers, pauseMs: 0.05, seconds: 3 })

      t.true(meanCount > 0.9 * callers, `${callers} callers, ${diskMs} ms: ${meanCount}`)
      t.true(ratio('perSecond') > Math.min(2, 0.45 * callers), `${ratio('perSecond')}`)
    }
  }
})

test('a lone caller never waits', (t) => {
  t.is(effectOf({ ...near, callers: 1, seconds: 3 }).ratio('p99Ms'), 1)
})

test('lingering raises the latency of random arrivals by less than a tenth', (t) => {
  for (const perSecond of [50, 150, 500, 2_000]) {
    const { ratio } = effectOf({ ...near, perSecond, seconds: 30 })

    t.true(ratio('p50Ms') < 1.1, `${perSecond} a second: ${ratio('p50Ms')}`)
    if (perSecond >= 500) t.true(ratio('p99Ms') < 1.1, `${perSecond} a second: ${ratio('p99Ms')}`)
  }
})

test('callers that do other work between their proposals are not slowed down', (t) => {
  for (const callers of [2, 4, 16]) {
    for (const pauseMs of [0.1, 0.3, 1]) {
      const { ratio } = effectOf({ diskMs: 0.1, networkMs: 0.2, callers, pauseMs, seconds: 2 })

      t.true(ratio('perSecond') > 0.9, `${callers} callers, ${pauseMs} ms: ${ratio('perSecond')}`)
    }
  }
})
