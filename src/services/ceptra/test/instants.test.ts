import test from 'ava'
import { Fleet, range } from './support/fleet.js'
import { at, backtest, bundleOf, timeline } from './support/rules.js'

Error.stackTraceLimit = 0

const rates = ['errors', 'requests'].map((kind) => `sum by (host) (rate(v{kind="${kind}"}[1m]))`)
const gauges = ['used', 'size'].map(
  (kind) => `max by (host) (last_over_time(v{kind="${kind}"}[1m]))`,
)

/** Both gauges double at each scrape, so the disk stays half full. Between the two events it looks full. */
const growingDisk = range(0, 6).map((step) => [
  at(10 * step, { host: 'a', kind: 'used', v: 2 ** step }),
  at(10 * step, { host: 'a', kind: 'size', v: 2 ** (step + 1) }),
])

test('an error ratio fires although each scrape is two events', (t) => {
  const text = bundleOf(['name: r, when: w.a.value / w.b.value > 0.05, for: 2m'], rates)
  const events = range(0, 20).flatMap((step) => [
    at(20 + 30 * step, { host: 'a', kind: 'errors', v: 50 * step }),
    at(20 + 30 * step, { host: 'a', kind: 'requests', v: 100 * step }),
  ])

  t.deepEqual(timeline(backtest(text, events)), ['firing 170'])
})

for (const options of ['', ', hold: 1m', ', for: 0s']) {
  for (const requests of ['one request', 'two requests']) {
    test(`half of a scrape in ${requests} fires nothing (when${options})`, (t) => {
      const fleet = new Fleet(
        bundleOf([`name: r, when: w.a.value / w.b.value > 0.9${options}`], gauges),
      )

      for (const scrape of growingDisk) {
        for (const events of requests === 'one request' ? [scrape] : scrape.map((each) => [each])) {
          fleet.send(events)
        }
        fleet.run(10)
      }

      t.deepEqual(fleet.pages, [])
      t.like(fleet.view.bundles, [{ health: [{ evaluated: growingDisk.length }] }])
    })
  }
}

test('the response to a scrape has its alert, once', (t) => {
  const fleet = new Fleet(bundleOf(['name: r, when: w.a.value / w.b.value > 0.4'], gauges))

  t.like(fleet.send(growingDisk[0] ?? []), { fired: 1 })
  fleet.run(5)

  t.deepEqual(fleet.pages, ['r a'])
})

test('the response has the alerts of single events although another sender holds the watermark', (t) => {
  const rules = ['name: third, when: w.a.value == 3', 'name: large, when: payload.v > 4']
  const fleet = new Fleet(bundleOf(rules, ['sum by (host) (count_over_time(v[1m]))']))
  fleet.run(5, { a: 0, quiet: 0 })
  fleet.run(20, { a: 0 })

  const { derived } = fleet.send(range(1, 6).map((v) => at(25, { source: 'a', host: 'a', v })))

  t.deepEqual(
    derived.map(({ rule }) => rule),
    ['third', 'large'],
  )
})

test('without lateness, a rule with for answers in the response', (t) => {
  const fleet = new Fleet(bundleOf(['name: r, when: payload.v > 1, for: 0s'], [], '{lateness: 0s}'))
  fleet.run(3, { a: 0 })

  t.like(fleet.sendFrom('a', [3], { v: 2 }), { fired: 1 })
})
