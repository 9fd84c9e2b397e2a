import test from 'ava'

import { LoopClock } from '../../src/replica/loop/loop-clock.js'

const settings = { tickMs: 10, electionTimeoutMsMin: 150 }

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
