import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { variables } from '../boot/environment.js'
import { settingTable } from '../engine/settings.js'
import { compileBundle } from '../language/bundle.js'
import { reasonTable } from '../node/readiness.js'
import { metricTable } from '../telemetry/metrics.js'
import { blocksIn } from './support/pages.js'
import { packageFolder } from './support/run.js'

const read = (name: string): string => readFileSync(path.join(packageFolder, 'docs', name), 'utf8')
const runbook = read('operational_runbook.md')
const recovery = read('disaster_recovery.md')

/** The first cells of all tables, without their backticks. */
const firstCells = new Set([...runbook.matchAll(/^\| `([^`]+)` \|/gm)].map(([, name = '']) => name))

test('the runbook has every variable, metric and reason, and none that is not there', (t) => {
  const known = [
    ...Object.keys(variables),
    ...Object.keys(metricTable),
    ...Object.keys(reasonTable),
  ]

  t.deepEqual(
    known.filter((name) => !firstCells.has(name)),
    [],
  )
  const unknown = [...firstCells].filter((name) => !name.startsWith('/') && !known.includes(name))
  t.deepEqual(unknown, ['CEPTRA_STUB_RUNTIME'])
})

test('every name that deployments and scripts rely on has its place in the docs', (t) => {
  const names = readFileSync(`${packageFolder}test/promised-names.txt`, 'utf8').trim().split('\n')

  t.deepEqual(
    names.filter((name) => !runbook.includes(name) && !recovery.includes(name)),
    [],
  )
})

test('the page of settings has each with its default and its impact', (t) => {
  const rows = Object.entries(settingTable).map(
    ([name, row]) => `| \`${name}\` | ${JSON.stringify(row.default)} | ${row.impact} |`,
  )

  t.deepEqual(
    read('settings.md')
      .match(/^\| `\w+` \| \S+ \| \w+ \|/gm)
      ?.slice(),
    rows,
  )
})

test('the bundle of the specification compiles without a warning', (t) => {
  for (const text of blocksIn(read('specification.md'), 'yaml'))
    t.deepEqual(compileBundle(text).warnings, [])
})
