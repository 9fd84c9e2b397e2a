import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import type { ExecutionContext } from 'ava'
import type { DerivedEvent } from '../../engine/outbox.js'
import { hostOf, range } from './fleet.js'
import { startMs } from './rules.js'
import { run } from './run.js'

export const hasPromtool = existsSync('/usr/bin/promtool')

interface Scenario {
  readonly rules: readonly { readonly alert: string }[]
  readonly hosts: readonly string[]
  readonly series: readonly { readonly series: string; readonly values: string }[]
  /** The distance between the values of a series, and between evaluations. */
  readonly sampleSeconds: number
  readonly stepSeconds: number
  readonly stepCount: number
}

/** Asserts that at each evaluation Prometheus has the same alerts firing as ceptra. */
export async function assertSameAlerts(
  t: ExecutionContext,
  derived: readonly DerivedEvent[],
  scenario: Scenario,
): Promise<void> {
  const { rules, hosts, series, sampleSeconds, stepSeconds, stepCount } = scenario
  const cwd = await mkdtemp(`${tmpdir()}/ceptra-promtool-`)
  t.teardown(() => rm(cwd, { recursive: true }))
  const expectationsOf = (rule: string, host: string): object[] => {
    const changes = derived.filter((event) => event.rule === rule && hostOf(event) === host)
    const expr = `count(ALERTS{alertname="${rule}", host="${host}", alertstate="firing"}) or vector(0)`
    return range(0, stepCount * stepSeconds, stepSeconds).map((second) => {
      const last = changes.findLast(({ time }) => Date.parse(time) <= startMs + second * 1_000)
      return {
        expr,
        eval_time: `${second}s`,
        exp_samples: [{ value: Number(last?.status === 'firing') }],
      }
    })
  }
  const group = {
    interval: `${sampleSeconds}s`,
    input_series: series,
    promql_expr_test: rules.flatMap(({ alert }) =>
      hosts.flatMap((host) => expectationsOf(alert, host)),
    ),
  }
  const file = {
    rule_files: ['rules.json'],
    evaluation_interval: `${stepSeconds}s`,
    tests: [group],
  }
  await writeFile(`${cwd}/rules.json`, JSON.stringify({ groups: [{ name: 'hosts', rules }] }))
  await writeFile(`${cwd}/test.json`, JSON.stringify(file))

  const { code, stdout, stderr } = await run('promtool test rules test.json', { cwd })

  t.is(code, 0, (stdout + stderr).slice(0, 2_000))
  const kinds = new Set(derived.map(({ rule, status }) => rule + status))
  t.is(kinds.size, 2 * rules.length, 'every rule fires and resolves')
}
