// `for` and `absent` beside a real Prometheus, whose rule tests check when each series fires.
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import type { DerivedEvent } from '../../engine/outbox.js'
import { Backtest } from '../../explain/backtest.js'
import { compileBundle } from '../../language/bundle.js'
import { run } from '../support/run.js'

const stepSeconds = 15
const stepCount = 240
const startMs = Date.UTC(2024, 0, 1)

const bundle = `
bundle: {name: hosts}
workflow:
  phases:
    - {name: feed, type: source.events, options: {labels: {host: payload.host}, samples: {load: payload.load}}}
    - {name: w, type: aggregate.promql, options: {queries: {load: {expression: 'max_over_time(load[1m])'}}}}
    - name: rules
      type: classify.cel
      options:
        bindings: {w: phase.w.metrics}
        rules:
          - {name: hot, when: 'w["load"].value > 80', for: 3m, emit: {payload: {host: labels.host}}}
          - {name: silent, absent: 5m, by: [host], emit: {payload: {host: labels.host}}}
`

/** For each host a value, or none, at every step: stretches of calm, of load and of silence. The last host keeps time going. */
function makeSeries(seed: number): (number | null)[][] {
  let state = seed
  const below = (bound: number): number => (state = (state * 48_271) % 2_147_483_647) % bound
  const series = Array.from({ length: 8 }, () => {
    const values: (number | null)[] = [10]
    while (values.length < stepCount)
      values.push(...Array<number | null>(1 + below(35)).fill([10, 90, null][below(3)] ?? null))
    return values.slice(0, stepCount)
  })
  return [...series, Array<number>(stepCount).fill(10)]
}

function backtestOf(series: readonly (number | null)[][]): DerivedEvent[] {
  const backtest = new Backtest(compileBundle(bundle))
  const derived: DerivedEvent[] = []
  for (let step = 0; step < stepCount; step++) {
    for (const [host, { [step]: load }] of series.entries()) {
      const event = { id: `${host}-${step}`, host: `h${host}`, load }
      const time = startMs + step * stepSeconds * 1_000
      if (load !== null) derived.push(...backtest.take(JSON.stringify({ ...event, time })))
    }
  }
  return [...derived, ...backtest.finish()]
}

/** Prometheus must agree at every evaluation that is more than one interval from a change of ceptra's alert. */
function expectationsOf(derived: readonly DerivedEvent[], rule: string, host: string): object[] {
  const changes = derived
    .filter((event) => event.rule === rule && event.data['host'] === host)
    .map(({ time, status }) => ({ seconds: (Date.parse(time) - startMs) / 1_000, status }))
  const expr = `count(ALERTS{alertname="${rule}", host="${host}", alertstate="firing"}) or vector(0)`
  return Array.from({ length: stepCount - 2 }, (_, step) => step * stepSeconds)
    .filter((at) => changes.every(({ seconds }) => Math.abs(at - seconds) >= stepSeconds))
    .map((at) => {
      const value = Number(changes.findLast(({ seconds }) => seconds < at)?.status === 'firing')
      return { expr, eval_time: `${at}s`, exp_samples: [{ value }] }
    })
}

const ifInstalled = existsSync('/usr/bin/promtool') ? test : test.skip

ifInstalled('the same series fire and resolve as in Prometheus (needs promtool)', async (t) => {
  const cwd = await mkdtemp(`${tmpdir()}/ceptra-promtool-`)
  t.teardown(() => rm(cwd, { recursive: true }))
  const series = makeSeries(37)
  const hosts = series.map((_, host) => `h${host}`)
  const derived = backtestOf(series)
  // Ranges are a millisecond short: Prometheus 2 includes their left edge, and Prometheus 3 and ceptra do not.
  const rules = [
    { alert: 'hot', expr: 'max_over_time(load[59999ms]) > 80', for: '3m' },
    ...hosts.map((host) => ({
      alert: 'silent',
      expr: `absent_over_time(load{host="${host}"}[299999ms])`,
    })),
  ]
  const group = {
    interval: `${stepSeconds}s`,
    input_series: series.map((values, host) => ({
      series: `load{host="h${host}"}`,
      values: values.map((value) => value ?? '_').join(' '),
    })),
    promql_expr_test: ['hot', 'silent'].flatMap((rule) =>
      hosts.flatMap((host) => expectationsOf(derived, rule, host)),
    ),
  }
  const file = { rule_files: ['rules.json'], evaluation_interval: group.interval, tests: [group] }
  await writeFile(`${cwd}/rules.json`, JSON.stringify({ groups: [{ name: 'hosts', rules }] }))
  await writeFile(`${cwd}/test.json`, JSON.stringify(file))

  const { code, stdout, stderr } = await run('promtool test rules test.json', { cwd })

  t.is(code, 0, (stdout + stderr).slice(0, 2_000))
  t.is(new Set(derived.map(({ rule, status }) => rule + status)).size, 4)
  t.log(`${derived.length} changes, ${group.promql_expr_test.length} evaluations compared`)
})
