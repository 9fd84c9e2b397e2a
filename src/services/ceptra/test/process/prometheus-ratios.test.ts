// Rules over two metrics beside a real Prometheus. Each scrape reaches ceptra as one event for each metric.
import test from 'ava'
import { range } from '../support/fleet.js'
import { assertSameAlerts, hasPromtool } from '../support/promtool.js'
import { randomNumbers } from '../support/random.js'
import { at, backtest, bundleOf } from '../support/rules.js'

const stepSeconds = 30
const steps = range(0, 120)
const hosts = ['h0', 'h1', 'h2', 'h3']
const metrics = ['errors', 'requests', 'used', 'size'] as const
type Scrape = Record<(typeof metrics)[number], number>

const bundle = bundleOf(
  [
    'name: ratio, when: w.a.value / w.b.value > 0.21, for: 2m',
    'name: full, when: w.c.value / w.d.value > 0.8, for: 1m',
  ],
  metrics.map(
    (kind, position) =>
      `sum by (host) (${position < 2 ? 'rate' : 'last_over_time'}(v{kind="${kind}"}[1m]))`,
  ),
)
// Ranges are a millisecond short: Prometheus 2 includes their left edge, and Prometheus 3 and ceptra do not.
const rules = [
  { alert: 'ratio', expr: 'rate(errors[59999ms]) / rate(requests[59999ms]) > 0.21', for: '2m' },
  { alert: 'full', expr: 'used / size > 0.8', for: '1m' },
]

/** Stretches of health and of trouble, on a disk whose size changes at every scrape. */
function scrapesOf(random: () => number): Scrape[] {
  let [errors, requests, isBad] = [1_000, 10_000, false]
  return steps.map(() => {
    if (random() < 0.15) isBad = !isBad
    const size = 100 * (1 + Math.floor(random() * 9))
    return {
      errors: (errors += isBad ? 50 : 1),
      requests: (requests += 100),
      used: size * (isBad ? 0.9 : 0.5),
      size,
    }
  })
}

const ifInstalled = hasPromtool ? test : test.skip

ifInstalled(
  'rules over two metrics fire and resolve at the same scrapes as in Prometheus (needs promtool)',
  async (t) => {
    const random = randomNumbers(51)
    const scrapes = hosts.map((host) => ({ host, series: scrapesOf(random) }))
    const events = steps.flatMap((step) =>
      scrapes.flatMap(({ host, series }) =>
        metrics.map((kind) =>
          at(step * stepSeconds, { source: host, host, kind, v: series[step]?.[kind] }),
        ),
      ),
    )
    const series = scrapes.flatMap((each) =>
      metrics.map((kind) => ({
        series: `${kind}{host="${each.host}"}`,
        values: each.series.map((scrape) => scrape[kind]).join(' '),
      })),
    )

    const derived = backtest(bundle, events)

    await assertSameAlerts(t, derived, {
      rules,
      hosts,
      series,
      sampleSeconds: stepSeconds,
      stepSeconds,
      stepCount: steps.length,
    })
  },
)
