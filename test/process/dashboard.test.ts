import { writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { TestProcess, until } from '../../src/testing.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { clustor } from '../cluster/command.js'
import { StartedNodes } from '../cluster/started-nodes.js'
import { queries } from '../deploy/dashboard.js'
import { toolTest } from '../deploy/tool.js'
import { MountedCluster } from '../sqlite/fixtures/mounted-cluster.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const names = ['n1', 'n2', 'n3'] as const
const [readyNodes = '', withoutLeader = ''] = queries

toolTest('prometheus', 'every query of the dashboard has data from a live cluster', async (t) => {
  const admins = await freeAddresses(names.length)
  const nodes = await startNodes(t, admins)
  const valuesOf = await startPrometheus(t, admins, [await startApplication(t)])
  const untilIs = (query: string, value: number): Promise<unknown> =>
    until(async () => (await valuesOf(query))[0] === value)
  const flags = [`--endpoints=${nodes.endpoint('n1')}`, `--identity=${nodes.directory}/admin/maria`]
  await untilIs(readyNodes, 3)

  await clustor(['put', 'greeting', 'hello', ...flags])
  await clustor(['snapshot', 'create', ...flags])
  await clustor(['partitions', 'freeze', 'default', ...flags])
  t.regex((await clustor(['put', 'refused', 'hello', ...flags])).stderr, /ERR_FROZEN/)
  await clustor(['sql', 'create', 'shop', ...flags])
  await clustor(['sql', 'shop', 'CREATE TABLE items (name)', '--write', ...flags])

  for (const query of queries) {
    const hasData = async (): Promise<boolean> => (await valuesOf(query)).some(Number.isFinite)
    await t.notThrowsAsync(until(hasData), query)
  }
  await untilIs(withoutLeader, 0)
  await untilIs('sum(clustor_partition_leader{job="$job",partition="default"})', 1)
  await untilIs('sum(clustor_proposals_total{job="$job",outcome="applied"}) > bool 0', 1)
  await untilIs(
    'count(histogram_quantile(0.99, clustor_wal_fsync_latency_ms_bucket{job="$job"}) > 0 < 5000)',
    3,
  )
  await untilIs('max(clustor_backups_failing) > bool 0', 1)

  await nodes.killAll()
  await untilIs(readyNodes, 0)
  await until(async () => (await valuesOf(withoutLeader)).length === 0)
})

/** The nodes have certificates, and a place for backups that cannot be written. */
async function startNodes(t: ExecutionContext, admins: readonly string[]): Promise<StartedNodes> {
  const nodes = await StartedNodes.create(t, ['--backup-to=/dev/null/backups'])
  const at = (name: string): string => path.join(nodes.directory, name)
  const issue = (who: string): Promise<unknown> =>
    clustor(['security', 'issue', '--ca', at('ca'), '--as', who, '--out', at(who)])
  await clustor(['security', 'init-ca', '--cluster', 'grown', '--out', at('ca')])
  await issue('admin/maria')
  for (const name of names) await issue(`node/${name}`)
  await Promise.all(
    names.map((name, place) =>
      nodes.start(name, names, [
        `--identity=${at(`node/${name}`)}`,
        `--admin-listen=${admins[place]}`,
      ]),
    ),
  )
  return nodes
}

/** A cluster of its own, with `standby`. @returns the address of its metrics. */
async function startApplication(t: ExecutionContext): Promise<string> {
  const [adminListen = ''] = await freeAddresses(1)
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  cluster.configure('n1', { standby: true, adminListen })
  await cluster.startNode('n1')
  return adminListen
}

/** @returns a function that answers a query, with Grafana's variables filled in. */
async function startPrometheus(
  t: ExecutionContext,
  nodes: readonly string[],
  applications: readonly string[],
): Promise<(query: string) => Promise<number[]>> {
  const directory = temporaryDirectory(t)
  const [listen = ''] = await freeAddresses(1)
  const jobs = Object.entries({ nodes, applications }).map(([name, targets]) => ({
    job_name: name,
    scrape_interval: '1s',
    static_configs: [{ targets }],
  }))
  writeFileSync(`${directory}/prometheus.yml`, JSON.stringify({ scrape_configs: jobs }))
  const prometheus = TestProcess.start([
    'prometheus',
    `--config.file=${directory}/prometheus.yml`,
    `--storage.tsdb.path=${directory}/data`,
    `--web.listen-address=${listen}`,
  ])
  t.teardown(() => prometheus.kill())
  return async (template) => {
    const job = template.includes('clustor_application') ? 'applications' : 'nodes'
    const query = template.replaceAll('$__rate_interval', '5m').replaceAll('$job', job)
    const answer = await fetch(`http://${listen}/api/v1/query?query=${encodeURIComponent(query)}`)
    const { data } = (await answer.json()) as { data: { result: { value: [number, string] }[] } }
    return data.result.map(({ value }) => Number(value[1]))
  }
}
