import test from 'ava'
import { Latency } from '../observe/latency.js'

test('a latency has an exact mean, and quantiles within one per cent', (t) => {
  const latency = new Latency()
  t.is(latency.read(), null)

  for (let ms = 1_000; ms >= 1; ms -= 1) latency.record(ms)

  const { count, averageMs, p50Ms = NaN, p99Ms = NaN } = latency.read() ?? {}
  t.deepEqual([count, averageMs], [1_000, 500.5])
  t.true(Math.abs(p50Ms / 500 - 1) < 0.01 && Math.abs(p99Ms / 990 - 1) < 0.01)
})
