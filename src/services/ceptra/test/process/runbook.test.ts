import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import { metricTable } from '../../telemetry/metrics.js'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { blocksIn, readPage } from '../support/pages.js'
import { freePort, packageFolder, run } from '../support/run.js'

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
  const watched = readPage('deploy/alerts.yml').match(
    /(?<=expr: .*)\b(ceptra|clustor|wal|ap)_\w+/g,
  ) ?? ['none']
  t.deepEqual(
    watched.filter((name) => !names.includes(name)),
    [],
  )
  const program = blocksIn(readPage('docs/http.md'), 'js')
    .join('')
    .replace('http://127.0.0.1:26020', cluster.url())
  const env = { PROGRAM: `${program}console.log(accepted)` }
  t.like(await run('node --input-type=module -e "$PROGRAM"', { cwd: packageFolder, env }), {
    stdout: '1\n',
  })
  t.like(await run('make spec-sync-check', { cwd: `${packageFolder}../../..` }), { code: 0 })
})

test('the first lines of the runbook start a node that gets ready, with its files in the default place', async (t) => {
  const cwd = await mkdtemp(`${tmpdir()}/ceptra-runbook-`)
  t.teardown(() => rm(cwd, { recursive: true }))
  const port = await freePort()
  const env = { CEPTRA_ADMIN_BIND: `127.0.0.1:${port}`, CEPTRA_RAFT_BIND: `127.0.0.1:${port + 1}` }
  const lines = blocksIn(page).join('').trim().replace('26020', String(port))
  const probe =
    'curl -sf --retry 90 --retry-delay 1 --retry-all-errors -o ready $CEPTRA_CONTROL_PLANE_URL/readyz'

  // The node ends with the probe.
  const { stdout, stderr } = await run(
    `${lines} --end-with-stdin < <(${probe}; true); cat ready; ls target/ceptra-clustor`,
    { cwd, env },
  )

  t.regex(stdout, /"ready":true[^]*snapshots\nwal/, stderr)
})
