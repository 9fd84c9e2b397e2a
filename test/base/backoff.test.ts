import test from 'ava'

import { Backoff, backoffMs } from '../../src/base/backoff.js'

const limits = { msMin: 100, msMax: 500 }

test('the delay doubles up to its limit, after any number of failures', (t) => {
  t.deepEqual(
    [0, 1, 2, 3, 5_000].map((count) => backoffMs(limits, count)),
    [100, 200, 400, 500, 500],
  )
})

test('a backoff stays at its longest delay until it is reset', (t) => {
  const backoff = new Backoff(limits)
  t.deepEqual([backoff.next(), backoff.next()], [100, 200])
  backoff.reset()
  t.deepEqual([backoff.next(), backoff.longest(), backoff.next()], [100, 500, 500])
  backoff.reset()
  t.is(backoff.next(), 100)
})

test('a limit below the first delay does not shorten it', (t) => {
  const backoff = new Backoff({ msMin: 100, msMax: 10 })
  t.deepEqual([backoff.next(), backoff.next()], [100, 100])
})

test('jitter takes one random number, and gives between half and all of the delay', (t) => {
  const numbers = [0, 2 ** 32 - 1, 2 ** 31]
  const backoff = new Backoff(limits, { nextUint32: () => numbers.shift() ?? NaN })
  t.deepEqual([backoff.next(), backoff.next(), backoff.longest()], [50, 200, 375])
})
