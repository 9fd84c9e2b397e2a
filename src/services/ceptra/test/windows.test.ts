import test from 'ava'

import { CounterSeries } from '../engine/counter.js'
import type { Series } from '../engine/panes.js'
import { NumberSeries, paneOf } from '../engine/panes.js'
import { DistinctSeries, QuantileSeries } from '../engine/sketches.js'
import type { RangeFunction } from '../language/promql.js'

import { randomNumbers } from './support/random.js'

const window = { paneMs: 1_000, count: 10 }
const numberFunctions = ['count', 'sum', 'avg', 'min', 'max', 'last'] as const
const kinds: readonly (readonly [RangeFunction, number, () => Series])[] = [
  ...numberFunctions.map(
    (name) => [`${name}_over_time`, 200, () => new NumberSeries(window)] as const,
  ),
  ['increase', 200, () => new CounterSeries(window, 'increase', { legacy: false })],
  ['quantile_over_time', 200, () => new QuantileSeries(window, 0.9)],
  ['distinct_over_time', 2, () => new DistinctSeries(window)],
]

for (const [fn, stepMs, make] of kinds) {
  test(`${fn} of a series that was read and cut all along is that of its samples in order`, (t) => {
    const random = randomNumbers(11)
    const series = make()
    const samples: [number, number, number][] = []

    for (let nowMs = 0; nowMs < 30_000; nowMs += stepMs) {
      const timeMs = nowMs - Math.floor(random() * 4_000)
      const sample: [number, number, number] = [
        paneOf(timeMs, 1_000),
        timeMs,
        Math.floor(random() * 2 ** 30),
      ]
      samples.push(sample)
      series.expire(paneOf(nowMs, 1_000) - 16)
      series.add(...sample)
      if (random() * 1_000 > stepMs) continue
      const fresh = make()
      for (const each of samples.toSorted((a, b) => a[1] - b[1])) fresh.add(...each)
      t.is(series.value(sample[0], fn), fresh.value(sample[0], fn), `at ${nowMs}`)
    }
  })
}
