import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { rename, stat } from 'node:fs/promises'
import { connect } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import type { NodeStatus } from '../../server/cluster/status.js'
import { Bench, startServer } from './harness.js'

const event = { subject: 'patient-1', type: 'Added' }

/** The values by series. It asks the port for metrics, whose requests are not counted. */
async function scrape(url: string): Promise<Record<string, number>> {
  const lines = (await (await fetch(url)).text()).matchAll(/^(\w\S*) (\S+)$/gm)
  return Object.fromEntries([...lines].map(([, name = '', value]) => [name, Number(value)]))
}

test('every metric has the value of what happened', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c')
  const { client, endpoint, postgres, metrics } = await startServer(t, bench, directory, {
    CRATON_NODE_ID: '7',
  })
  await client.append({ events: [event, event, event] })
  await client.append({ events: [event] })
  await t.throwsAsync(client.append({ events: [event], expect: { [event.subject]: 0 } }))
  await client.call('POST', '/v1/tenants', { id: 2, name: 'shop' })
  await client.sql('SELECT 1')
  // While the first statement waits for its database, the client may probe /livez on further connections.
  const clientConnections = (await scrape(metrics))['vdb_connections_total'] ?? 0
  const status = await client.call<NodeStatus>('GET', '/v1/status')
  spawnSync('psql', [`${postgres}?sslmode=disable`, '-c', 'SELECT 1'])
  spawnSync('curl', ['-H', 'authorization: Bearer wrong', `${endpoint}/v1/tenants`])
  const feed = client.follow()
  await feed.next()
  const { size } = await stat(path.join(directory, 'log/current.segment'))
  await until(async () => (await scrape(metrics))['vdb_storage_checkpoints_total'] !== 0)

  t.like(await scrape(metrics), {
    craton_log_entries_total: 5,
    craton_log_bytes_total: size,
    craton_consensus_commits_total: status.commit_index,
    craton_consensus_view: status.view,
    craton_consensus_leader: 7,
    'craton_projection_applied_position{tenant="1"}': 4,
    craton_query_duration_seconds_count: 2,
    craton_write_duration_seconds_count: 2,
    craton_active_tenants: 2,
    'vdb_requests_total{method="POST",status="success"}': 4,
    'vdb_requests_total{method="POST",status="error"}': 1,
    'vdb_request_duration_seconds_count{method="POST"}': 5,
    vdb_requests_in_flight: 1,
    vdb_connections_total: clientConnections + 2,
    vdb_connections_active: 1,
    'vdb_errors_total{type="version_conflict"}': 1,
    vdb_rate_limited_total: 0,
    vdb_storage_bytes_written_total: size,
    vdb_storage_records_total: 5,
    'vdb_auth_attempts_total{method="api-key",result="failure"}': 1,
    'vdb_auth_attempts_total{method="local",result="success"}': 8,
  })
  t.true(((await scrape(metrics))['vdb_storage_checkpoints_total'] ?? 0) > 0)
  await feed.return()
  await until(async () => (await scrape(metrics))['vdb_requests_in_flight'] === 0)
})

test('checkpoint_interval syncs the files sooner than the clock does', async (t) => {
  const bench = await Bench.create(t)
  const { client, metrics } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CRATON_PROJECTIONS_CHECKPOINT_INTERVAL: '1',
  })
  const startMs = performance.now()
  await t.notThrowsAsync(
    until(async () => {
      await client.append({ events: [event] })
      return (
        ((await scrape(metrics))['vdb_storage_checkpoints_total'] ?? 0) >
        5 + (performance.now() - startMs) / 1000
      )
    }),
  )
})

test('a node is degraded by 901 connections, and unhealthy without its directory', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c')
  const { endpoint, metrics } = await startServer(t, bench, directory)
  const ready = async (): Promise<unknown> => {
    const answer = await fetch(new URL('/ready', metrics))
    return { code: answer.status, ...((await answer.json()) as object) }
  }
  t.like(await ready(), { code: 200, checks: { connections: { status: 'ok' } } })

  for (let count = 0; count < 901; count += 1) {
    const socket = connect(Number(new URL(endpoint).port), '127.0.0.1')
    t.teardown(() => {
      socket.destroy()
    })
    await once(socket, 'connect')
  }
  await until(async () => (await scrape(metrics))['vdb_connections_active'] === 901)
  t.like(await ready(), {
    code: 200,
    status: 'degraded',
    checks: { connections: { message: '901 connections are open' } },
  })

  await until(async () => (await scrape(metrics))['vdb_storage_checkpoints_total'] !== 0)
  await rename(directory, `${directory}.gone`)
  t.like(await ready(), {
    code: 503,
    status: 'unhealthy',
    checks: { data_dir: { status: 'unhealthy' } },
  })
})

test('each log level adds its own lines to those above it, and none names a stream', async (t) => {
  const bench = await Bench.create(t)
  const levels = ['ERROR', 'WARN', 'INFO', 'DEBUG', 'TRACE']
  for (const [order, level] of levels.entries()) {
    const directory = path.join(bench.directory, level)
    const settings = { CRATON_LOG_LEVEL: level.toLowerCase(), CRATON_STORAGE_SYNC_MODE: 'async' }
    const { client, server } = await startServer(t, bench, directory, settings)
    await client.append({ events: [event] })
    await t.throwsAsync(client.erase('patient-2'), { code: 'not_found' })
    await client.call('POST', '/v1/log/seal')
    await rename(path.join(directory, 'log/00000000.segment'), path.join(directory, 'lost'))
    await t.throwsAsync(client.read({ stream: event.subject }))

    await until(() => server.stderr.includes('ERROR'))
    const seen = server.stderr
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { level: string }).level)
    t.deepEqual(
      levels.filter((known) => seen.includes(known)),
      levels.slice(0, order + 1),
    )
    t.notRegex(server.stderr, /patient/)
  }
})
