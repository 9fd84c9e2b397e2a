import test from 'ava'

import { resolveOptions } from '../../src/config/resolve.js'
import { LoopClock } from '../../src/replica/loop/loop-clock.js'

const settings = { ...resolveOptions([]), quiesceMs: 1_000 }

test('a replica that falls silent early takes every tenth tick until a hang in its first second has shown', (t) => {
  let [nowMs, asked] = [0, 0]
  const start = (_: () => void, everyCount = 1) => {
    asked = everyCount
    return () => undefined
  }
  const clock = new LoopClock({ nowMs: () => nowMs, start }, { ...settings, quiesceMs: 100 })
  clock.start(() => undefined)
  clock.follow({ isSilent: true })

  nowMs = 1_200
  clock.tickSilently()
  t.deepEqual([asked, clock.isSilent, clock.isResting], [10, true, false])
  nowMs = 1_300
  clock.tickSilently()
  t.deepEqual([asked, clock.isSilent, clock.isResting], [100, true, true])
})

test('a silent replica asks for one tick in a hundred, and those left out count as passed, not as a stall', (t) => {
  let nowMs = 0
  const asked = new Set<number>()
  const start = (_: () => void, everyCount = 1) => {
    asked.add(everyCount)
    return () => asked.delete(everyCount)
  }
  const clock = new LoopClock({ nowMs: () => nowMs, start }, settings)
  clock.start(() => undefined)

  clock.follow({ isSilent: true })
  t.deepEqual([...asked], [100])
  nowMs += 500
  clock.follow({ isSilent: false })
  nowMs += 10

  t.deepEqual([...asked], [1])
  t.like(clock.begin(), { stalledMs: 0, skippedCount: 50 })
  clock.stop()
  clock.follow({ isSilent: true })
  t.is(asked.size, 0)
})
