// Rules over two metrics beside a real Prometheus. Each scrape reaches ceptra as one event for each metric.
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import type { DerivedEvent } from '../../engine/outbox.js'
import { hostOf, range } from '../support/fleet.js'
import { randomNumbers } from '../support/random.js'
import { at, backtest, bundleOf, startMs } from '../support/rules.js'
import { run } from '../support/run.js'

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

function expectationsOf(derived: readonly DerivedEvent[], rule: string, host: string): object[] {
  const changes = derived.filter((event) => event.rule === rule && hostOf(event) === host)
  const expr = `count(ALERTS{alertname="${rule}", host="${host}", alertstate="firing"}) or vector(0)`
  return steps.map((step) => {
    const last = changes.findLast(
      ({ time }) => Date.parse(time) <= startMs + step * stepSeconds * 1_000,
    )
    return {
      expr,
      eval_time: `${step * stepSeconds}s`,
      exp_samples: [{ value: Number(last?.status === 'firing') }],
    }
  })
}

const ifInstalled = existsSync('/usr/bin/promtool') ? test : test.skip

ifInstalled(
  'rules over two metrics fire and resolve at the same scrapes as in Prometheus (needs promtool)',
  async (t) => {
    const cwd = await mkdtemp(`${tmpdir()}/ceptra-promtool-`)
    t.teardown(() => rm(cwd, { recursive: true }))
    const random = randomNumbers(51)
    const scrapes = hosts.map((host) => ({ host, series: scrapesOf(random) }))
    const events = steps.flatMap((step) =>
      scrapes.flatMap(({ host, series }) =>
        metrics.map((kind) =>
          at(step * stepSeconds, { source: host, host, kind, v: series[step]?.[kind] }),
        ),
      ),
    )
    const derived = backtest(bundle, events)
    const group = {
      interval: `${stepSeconds}s`,
      input_series: scrapes.flatMap(({ host, series }) =>
        metrics.map((kind) => ({
          series: `${kind}{host="${host}"}`,
          values: series.map((scrape) => scrape[kind]).join(' '),
        })),
      ),
      promql_expr_test: rules.flatMap(({ alert }) =>
        hosts.flatMap((host) => expectationsOf(derived, alert, host)),
      ),
    }
    const file = { rule_files: ['rules.json'], evaluation_interval: group.interval, tests: [group] }
    await writeFile(`${cwd}/rules.json`, JSON.stringify({ groups: [{ name: 'hosts', rules }] }))
    await writeFile(`${cwd}/test.json`, JSON.stringify(file))

    const { code, stdout, stderr } = await run('promtool test rules test.json', { cwd })

    t.is(code, 0, (stdout + stderr).slice(0, 2_000))
    t.is(new Set(derived.map(({ rule, status }) => rule + status)).size, 4)
  },
)
