import { writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { metricTable } from '../../src/telemetry/metrics.js'
import { importScript, missingFrom, packageRoot, readProjectFile } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { assertAccepted, toolTest } from './tool.js'

interface Rule {
  readonly alert: string
  readonly expr: string
}

const rulesFile = 'deploy/prometheus/alerts.yml'
const testsFile = 'deploy/prometheus/alerts.test.yml'
const { groups } = parse(readProjectFile(rulesFile)) as { groups: { rules: Rule[] }[] }
const rules = groups.flatMap((group) => group.rules)

const dashboardText = readProjectFile('deploy/grafana/clustor.json')
const { panels } = JSON.parse(dashboardText) as { panels: { targets?: { expr: string }[] }[] }
const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))

const metricsOf = (expressions: readonly string[]): string[] =>
  (expressions.join('\n').match(/\bclustor_\w+/g) ?? []).map((name) => name.replace(/_bucket$/, ''))

const labelsOf = (expressions: readonly string[]): string[] =>
  [...expressions.join('\n').matchAll(/\bby \(([^)]*)\)/g)].flatMap(([, labels = '']) =>
    labels.split(', '),
  )

toolTest(
  'promtool',
  'promtool accepts the alerts, and what happens to a cluster fires those that it should',
  (t) => {
    assertAccepted(t, 'promtool', ['check', 'rules', path.join(packageRoot, rulesFile)])
    assertAccepted(t, 'promtool', ['test', 'rules', path.join(packageRoot, testsFile)])
  },
)

test('every alert is brought about by a test of the rules', (t) => {
  const fired = readProjectFile(testsFile).match(/(?<=alertname=")\w+/g) ?? []

  t.deepEqual(
    missingFrom(
      rules.map(({ alert }) => alert),
      fired,
    ),
    [],
  )
})

test('alerts and dashboard ask for metrics and labels that exist, and the dashboard shows every metric', (t) => {
  const asked = [...rules.map(({ expr }) => expr), ...queries]
  const labels = [
    'job',
    'instance',
    'le',
    ...Object.values(metricTable).flatMap((row) => row.labels),
  ]

  t.deepEqual(missingFrom(metricsOf(asked), Object.keys(metricTable)), [])
  t.deepEqual(missingFrom(labelsOf(asked), labels), [])
  t.deepEqual(missingFrom(Object.keys(metricTable), metricsOf(queries)), [])
})

toolTest(
  'promtool',
  'the dashboard is the one that `npm run fix` writes, and Prometheus reads its queries',
  async (t) => {
    const { dashboard } = (await importScript('dashboard.mjs')) as {
      readonly dashboard: () => string
    }
    const file = path.join(temporaryDirectory(t), 'queries.yml')
    const records = queries.map((query, at) => ({
      record: `query:${at}`,
      expr: query.replaceAll('$__rate_interval', '1m').replaceAll('$job', 'clustor'),
    }))
    // JSON is YAML as well.
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'dashboard', rules: records }] }))

    t.true(dashboard() === dashboardText, 'npm run fix writes it again')
    assertAccepted(t, 'promtool', ['check', 'rules', file])
  },
)
