import { readFile } from 'node:fs/promises'
import test from 'ava'
import { metricTable } from '../../telemetry/metrics.js'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { packageFolder } from '../support/run.js'

const page = await readFile(`${packageFolder}docs/operational_runbook.md`, 'utf8')

test('every line of the runbook is shown by its command, and every metric has a value', async (t) => {
  const cluster = await Cluster.start(t, { count: 1 })
  const client = cluster.client()
  await client.define(watchBundle())
  await client.append(failures(1))
  await client.define(watchBundle({ version: 2 }))

  const commands = [...page.matchAll(/^\| .* \| `((?:curl|ceptra|clustor|test|ls|!) [^`]+)` \|$/gm)]
  t.true(commands.length >= 25, `${commands.length} commands`)
  for (const command of new Set(commands.map(([, text = '']) => text))) {
    await cluster.must(
      'n1',
      command.replaceAll('\\|', '|').replaceAll('http://127.0.0.1:26020', cluster.url()),
    )
  }
  const lines = (await (await fetch(`${cluster.url()}/metrics`)).text()).split('\n')
  const series = lines.filter((line) => /^\w/.test(line)).map((line) => line.replace(/ \S+$/, ''))
  const names = series.map((each) => each.replace(/\{.*/, ''))
  t.deepEqual(
    Object.keys(metricTable).filter((name) => !names.includes(name)),
    [],
  )
  t.deepEqual(series, [...new Set(series)], 'Prometheus drops a series that comes twice')
  await cluster.must('n1', `telemetry_guard --catalog ${packageFolder}telemetry/catalog.json`)
  await cluster.must('n1', 'spec_sync --check')
})
