import { readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { Client } from 'clustor/client'
import { until } from 'clustor/testing'
import { version } from '../../core/version.js'
import { CratonClient } from '../../index.js'
import { portPairs } from './cluster.js'
import { Bench, startServer } from './harness.js'

const anyPorts = {
  CRATON_BIND_ADDRESS: '127.0.0.1:0',
  CRATON_SERVER_CLUSTER_ADDRESS: '127.0.0.1:0',
  CRATON_SERVER_HTTP_ADDRESS: '127.0.0.1:0',
  CRATON_TELEMETRY_METRICS_ADDRESS: '127.0.0.1:0',
}

test('the environment wins over the file, and flags win over both', async (t) => {
  const bench = await Bench.create(t)
  const [first = 0, second = 0] = await portPairs(2)
  const config = path.join(bench.directory, 'config.toml')
  await writeFile(
    config,
    '\ufeff[server]\r\nnode_id = 1\r\n[storage]\r\ndata_dir = "/proc/none"\r\n',
  )
  const environment = {
    ...anyPorts,
    CRATON_NODE_ID: '2',
    CRATON_BIND_ADDRESS: `127.0.0.1:${first}`,
    CRATON_DATA_DIR: path.join(bench.directory, '2'),
    CRATON_LOG_LEVEL: 'warn',
  }
  const flags = [
    '--node-id',
    '3',
    '--bind',
    `127.0.0.1:${second}`,
    '--data-dir',
    path.join(bench.directory, '3'),
    '--log-level',
    'error',
  ]

  await bench.start(['--config', config], environment)
  await bench.start(['--config', config, ...flags], environment)

  for (const [id, port, level] of [
    [2, first, 'warn'],
    [3, second, 'error'],
  ] as const) {
    const identity = await readFile(path.join(bench.directory, `${id}/meta/state.json`), 'utf8')
    t.like(JSON.parse(identity), { node_id: id })
    t.like(await (await fetch(`http://127.0.0.1:${port}/v1/configuration`)).json(), {
      telemetry: { log_level: level },
    })
  }
  t.is((await bench.run('craton-server', ['-V'])).stdout, `${version}\n`)
})

test('a node that does not start says why, with an exit code for each kind of reason', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c')
  const { client, server } = await startServer(t, bench, directory)
  const refused = async (
    code: number,
    reason: RegExp,
    settings = {},
    ...flags: string[]
  ): Promise<void> => {
    const ended = await bench.run('craton-server', ['--data-dir', directory, ...flags], {
      ...anyPorts,
      ...settings,
    })
    t.regex(ended.stderr, reason)
    t.is(ended.code, code, ended.stderr)
  }
  await client.append({ events: [{ subject: 'a', type: 'Added' }] })
  await refused(73, /another process|in use|locked/)
  await server.kill('SIGTERM')

  await refused(
    64,
    /tls_cert cannot be read/,
    { CRATON_SECURITY_TLS_CERT: 'a', CRATON_SECURITY_TLS_KEY: 'b' },
    '--validate',
  )
  await refused(64, /nothing says who they are/, {}, '--validate', '--bind', '0.0.0.0:7000')
  await refused(64, /each as HOST:PORT/, {}, '--validate', '--cluster-peers', 'node2,node3')
  await refused(64, /founded with encryption.enabled = true/, {
    CRATON_ENCRYPTION_ENABLED: 'false',
  })
  const key = path.join(directory, 'meta/master.key')
  await rm(key)
  await bench.run('craton-admin', ['keys', 'create', key])
  await refused(73, /another master key than .*master\.key; copy that file/)
  const wal = path.join(directory, 'wal')
  await rename(wal, `${wal}.away`)
  await refused(65, /holds events, but their Raft log .* is missing/)
  // The state still knows how long the segment was.
  await truncate(path.join(directory, 'log/current.segment'), 10)
  await refused(65, /current\.segment has 10 bytes/)
})

test('events are readable on the disk only without encryption, and then cannot be erased', async (t) => {
  const bench = await Bench.create(t)
  for (const isEnabled of [true, false]) {
    const directory = path.join(bench.directory, String(isEnabled))
    const { client } = await startServer(t, bench, directory, {
      CRATON_ENCRYPTION_ENABLED: String(isEnabled),
    })
    await client.append({ events: [{ subject: 'a', type: 'Secret' }] })
    const [, stored = ''] = (
      await readFile(path.join(directory, 'log/current.segment'), 'utf8')
    ).split('\n')
    t.is(Buffer.from(stored, 'base64').includes('Secret'), !isEnabled)
    if (!isEnabled) await t.throwsAsync(client.erase('a'), { message: /no key to destroy/ })
  }
})

test('a cluster that does not form lives, is not ready, and says why; then its nodes find each other at any port', async (t) => {
  const bench = await Bench.create(t)
  const [one = '', two = '', probes = '', ...apis] = (await portPairs(5)).map(
    (port) => `127.0.0.1:${port}`,
  )
  const flags = (id: number, peer: string, folder: string): string[] => [
    '--node-id',
    String(id),
    '--cluster-peers',
    peer,
    '--bind',
    apis[id - 1] ?? '',
    '--data-dir',
    path.join(bench.directory, folder),
  ]
  const settings = {
    ...anyPorts,
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '1s',
    CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '2s',
  }
  const first = bench.background('craton-server', flags(1, two, '1'), {
    ...settings,
    CRATON_SERVER_CLUSTER_ADDRESS: one,
    CRATON_SERVER_HTTP_ADDRESS: probes,
  })

  await until(() => /connection.*refused|refused.*connection/i.test(first.stderr))
  t.is((await fetch(`http://${probes}/health`)).status, 200)
  t.is((await fetch(`http://${probes}/ready`)).status, 503)
  t.regex(
    (await bench.run('craton-admin', ['cluster', 'ping', '--peers', `${one},${two}`])).stdout,
    / ok .*\n.*connection refused/,
  )
  const second = { ...settings, CRATON_SERVER_CLUSTER_ADDRESS: two, CRATON_LOG_LEVEL: 'error' }
  const stranger = bench.background('craton-server', flags(2, one, 'other'), {
    ...second,
    CRATON_SERVER_CLUSTER_NAME: 'staging',
  })
  await until(() => first.stderr.includes('staging'))
  await stranger.kill('SIGKILL')

  await Promise.all([first.printed(), bench.start(flags(2, one, '2'), second)])
  for (const [order, api] of apis.entries()) {
    const client = new CratonClient({ endpoints: [`http://${api}`] })
    t.like(await client.append({ events: [{ subject: 'a', type: 'Added' }] }), {
      position: String(order),
    })
    client.close()
  }
})

test('the engine has no client port, and refuses an entry from its own socket', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c')
  const { client } = await startServer(t, bench, directory)
  await using engine = await Client.connect({ endpoints: [`unix:${directory}/wal/admin.sock`] })

  t.like(await engine.status(), { clientListen: '' })
  await t.throwsAsync(engine.propose('craton', 'hello'), { message: /writes its log itself/ })
  await engine.operate(null, { operation: 'createPartition', partition: 'x', machine: 'craton' })
  t.like(await client.append({ events: [{ subject: 'a', type: 'Added' }] }), { position: '0' })
})

test('a node whose directory is too deep for its admin socket says so, and serves', async (t) => {
  const bench = await Bench.create(t)
  const directory = path.join(bench.directory, 'c'.repeat(110))
  const { client, server } = await startServer(t, bench, directory, { CRATON_LOG_LEVEL: 'warn' })

  await server.printed(/n1 has no admin socket: the path .* is longer than/, 'stderr')
  t.like(await client.append({ events: [{ subject: 'a', type: 'Added' }] }), { position: '0' })
})
