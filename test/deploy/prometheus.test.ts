import path from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { metricTable } from '../../src/telemetry/metrics.js'
import { missingFrom, packageRoot, readProjectFile } from '../house/project.js'
import { queries } from './dashboard.js'
import { assertAccepted, toolTest } from './tool.js'

interface Rule {
  readonly alert: string
  readonly expr: string
}

const rulesFile = 'deploy/prometheus/alerts.yml'
const testsFile = 'deploy/prometheus/alerts.test.yml'
const { groups } = parse(readProjectFile(rulesFile)) as { groups: { rules: Rule[] }[] }
const rules = groups.flatMap((group) => group.rules)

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
