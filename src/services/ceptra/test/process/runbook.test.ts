import { mkdtemp, readFile, rm } from 'node:fs/promises'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { examples } from '../../cli/help.js'
import { metricTable } from '../../telemetry/metrics.js'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { blocksIn, readPage } from '../support/pages.js'
import { freePort, packageFolder, run, startDev } from '../support/run.js'
import { Webhook } from '../support/sinks.js'

const page = await readFile(`${packageFolder}docs/operational_runbook.md`, 'utf8')

test('every line of the runbook is shown by its command, and every metric has a value', async (t) => {
  const cluster = await Cluster.start(t, { count: 1 })
  const client = cluster.client()
  await client.define(watchBundle({ url: (await Webhook.start(t)).url }))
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
  const cwd = await mkdtemp(`${diskTmpdir()}/ceptra-runbook-`)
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
  const standalone = `rm -r ca n1 target ready; ${lines.replace('export CEPTRA_CONTROL', 'CEPTRA_CONTROL')} --role=standalone`
  t.regex(
    (await run(`${standalone} --end-with-stdin < <(${probe}; true); cat ready`, { cwd, env }))
      .stdout,
    /"ready":true/,
  )
})

test('every example of the help runs, and the commands of the prose that are not among them', async (t) => {
  const cluster = await Cluster.create(t, { count: 1 })
  Object.assign(cluster.env(), { CEPTRA_BACKUP_TO: `${cluster.directory}/backup` })
  await cluster.startNodes(['n1'], { peers: [] })
  await cluster.write(
    'quakes-v2.yaml',
    readPage('examples/quakes.yaml').replace('def_version: 1', 'def_version: 2'),
  )
  await cluster.write('spec.json', {
    cp_quorum: 1,
    partitions: ['p0'],
    pods: [{ name: 'n1', ordinal: 0, ready: true }],
  })
  await cluster.must('n1', `ln -s "${packageFolder}telemetry" .`)

  // These run until they are ended: the tests around this one start them.
  const servers = ['ceptra dev', 'ceptra start', 'ceptra start --role=standalone']
  for (const example of examples.filter((line) => !servers.includes(line))) {
    const [alert] = await cluster.client().events(1)
    await t.notThrowsAsync(cluster.must('n1', example.replace('ALERT_ID', alert?.event.id ?? '')))
  }
  await cluster.must('n1', 'ceptra status --json | grep maintenance')
  await cluster.must('n1', `curl -s ${cluster.url()}/metrics | grep ceptra_applied_events_total`)
  await cluster.must(
    'n1',
    'dr_cutover plan --backup $CEPTRA_BACKUP_TO --to madrid --route https://madrid.example:26020 | grep verified',
  )
  await cluster.must('n1', 'clustor backup verify $CEPTRA_BACKUP_TO | grep p0')
  await cluster.must(
    'n1',
    'clustor roles set spiffe://mesh/ceptra/n4 node --endpoints unix:$CEPTRA_DATA_DIR/admin.sock',
  )
  t.like(await cluster.client().get('/clustor/v1/roles'), {
    roles: { 'URI:spiffe://mesh/ceptra/n4': 'node' },
  })
})

test('a development cluster needs no certificates', async (t) => {
  const { server, child } = await startDev()
  t.teardown(() => child.kill('SIGTERM'))

  t.like(await run(`ceptra status --server ${server}`), { code: 0 })
})
