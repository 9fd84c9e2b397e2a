/** deploy/standby behind the real HAProxy. Only its addresses and directories are replaced. */
import { spawn, spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { freePortRange, TestProcess, until } from '../../src/testing.js'
import { clustor, environmentOf } from '../cluster/command.js'
import { patientVariables } from '../cluster/patient-elections.js'
import { testNeeding } from '../support/needs.js'
import { MountedCluster, registerUrl } from './fixtures/mounted-cluster.js'

const example = fileURLToPath(new URL('../../../deploy/standby/', import.meta.url))
const canRun = spawnSync('haproxy', ['-v']).status === 0
const patience = { timeoutMs: 120_000 }

const replaced = (file: string, pairs: Record<string, string>): string =>
  Object.entries(pairs).reduce(
    (text, [from, to]) => text.replaceAll(from, to),
    readFileSync(example + file, 'utf8'),
  )

class Example {
  readonly cluster: MountedCluster
  /** The proxy's. Each node has the next four: for peers, clients, probes and its application. */
  readonly port: number

  constructor(cluster: MountedCluster, port: number) {
    this.cluster = cluster
    this.port = port
  }

  readonly portOf = (name: string, offset: number): number =>
    this.port + 1 + 4 * this.cluster.names.indexOf(name) + offset

  readonly eachNode = (pairs: (name: string, host: string) => Record<string, string>) =>
    Object.fromEntries(
      this.cluster.names.flatMap((name, at) => Object.entries(pairs(name, `10.0.0.${at + 1}`))),
    )
}

async function run(...words: string[]): Promise<void> {
  const { code, stderr } = await clustor(words)
  if (code !== 0) throw new Error(stderr)
}

async function install({ cluster, portOf, eachNode }: Example): Promise<void> {
  const { names } = cluster
  await run('security', 'init-ca', '--cluster=guestbook', '--out', cluster.path('ca'))
  for (const name of names) {
    const identity = cluster.homeOf(name, 'identity')
    await run(
      'security',
      'issue',
      '--ca',
      cluster.path('ca'),
      `--as=node/${name}`,
      '--out',
      identity,
    )
    const config = replaced('clustor.toml', {
      ...eachNode((each, host) => ({
        [`${host}:26021`]: `127.0.0.1:${portOf(each, 0)}`,
        [`${host}:26031`]: `127.0.0.1:${portOf(each, 1)}`,
      })),
      '0.0.0.0:9090': `127.0.0.1:${portOf(name, 2)}`,
      '/var/lib/guestbook': cluster.dataDir(name),
      '/etc/guestbook/identity': identity,
      '/mnt/backup': cluster.path('backup'),
    })
    writeFileSync(cluster.homeOf(name, 'clustor.toml'), config)
    copyFileSync(`${example}server.mjs`, cluster.homeOf(name, 'server.mjs'))
  }
}

function startProxy(t: ExecutionContext, { cluster, port, portOf, eachNode }: Example): void {
  const { names } = cluster
  // On one machine the probes have different ports, so each server gets a backend of its own, whose checks it tracks.
  const checks = /^backend guestbook\n([^]*?)^ {2}server /m.exec(replaced('haproxy.cfg', {}))![1]!
  const checkers = names.map(
    (name) =>
      `backend check-${name}\n${checks.replace('9090', String(portOf(name, 2)))}  server ${name} 127.0.0.1:${portOf(name, 3)}\n`,
  )
  const proxyConfig = replaced('haproxy.cfg', {
    'bind :80': `bind 127.0.0.1:${port}`,
    [checks]: '',
    ...eachNode((name, host) => ({
      [`${host}:3000`]: `127.0.0.1:${portOf(name, 3)} track check-${name}/${name}`,
    })),
  })
  writeFileSync(cluster.path('haproxy.cfg'), [proxyConfig, ...checkers].join('\n'))
  t.is(spawnSync('haproxy', ['-c', '-f', `${example}haproxy.cfg`]).status, 0)
  const proxy = TestProcess.start(['haproxy', '-db', '-f', cluster.path('haproxy.cfg')])
  t.teardown(() => proxy.kill())
}

function startApplication({ cluster, portOf }: Example, name: string): void {
  const environment = {
    ...patientVariables,
    CLUSTOR_NODE_ID: name,
    PORT: String(portOf(name, 3)),
  }
  const options = { cwd: cluster.homeOf(name), env: environmentOf({ environment }) }
  cluster.adopt(name, spawn(process.execPath, ['--import', registerUrl, 'server.mjs'], options))
}

const textsOf = (entries: unknown) => [
  ...new Set((entries as { text: string }[]).map(({ text }) => text)),
]

testNeeding(
  'HAProxy',
  canRun,
  'the example serves through a kill and a deployment, and its backup has every entry',
  async (t) => {
    const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t }))
    const site = new Example(cluster, await freePortRange(13))
    const { port, portOf } = site
    const { names } = cluster
    await install(site)
    startProxy(t, site)
    const start = (name: string): void => startApplication(site, name)
    const url = `http://127.0.0.1:${port}/`
    const post = (body: string) =>
      until(async () => (await fetch(url, { method: 'POST', body })).status === 201, patience)
    const probe = async (name: string, path: string): Promise<number> =>
      (await fetch(`http://127.0.0.1:${portOf(name, 2)}${path}`)).status
    const whenActive = () =>
      until(async () => {
        for (const name of cluster.running) if ((await probe(name, '/activez')) === 200) return name
        return undefined
      }, patience)
    const whenReady = (name: string) =>
      until(async () => (await probe(name, '/readyz')) === 200, patience)

    names.forEach(start)
    await post('first')
    await Promise.all(names.map(whenReady))
    const killed = await whenActive()
    await cluster.kill(killed)
    await post('after a kill')
    start(killed)
    await whenReady(killed)
    const stopped = await whenActive()
    t.is(await cluster.stop(stopped), 0)
    await post('after a stop')
    start(stopped)
    await whenReady(stopped)

    const expected = ['first', 'after a kill', 'after a stop']
    t.deepEqual(textsOf(await until(async () => (await fetch(url)).json(), patience)), expected)
    const active = await whenActive()
    const metrics = await (await fetch(`http://127.0.0.1:${portOf(active, 2)}/metrics`)).text()
    t.regex(metrics, /^clustor_application_active\{partition="guestbook"\} 1$/m)
    t.regex(
      metrics,
      new RegExp(`^clustor_application_since_ms.*node="${active}",cause="stopped"`, 'm'),
    )

    await cluster.stop(active)
    await Promise.all(cluster.running.map((name) => cluster.stop(name)))
    await run(
      'backup',
      'restore',
      cluster.path('backup', 'guestbook'),
      '--to',
      cluster.path('restored'),
    )
    const alone = `standby = true\ncluster = "guestbook-restored"\nadminListen = "none"\ndataDir = "${cluster.path('restored')}"
      listen = "127.0.0.1:${portOf('n1', 0)}"\nclientListen = "none"\n[mounts.guestbook]\npath = "guestbook.db"`
    writeFileSync(cluster.homeOf('n1', 'clustor.toml'), alone)
    start('n1')
    const restored = await until(
      async () => (await fetch(`http://127.0.0.1:${portOf('n1', 3)}/`)).json(),
      patience,
    )
    t.deepEqual(textsOf(restored), expected)
  },
  ava.serial,
)
