import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import { diskTmpdir, onceSignal } from 'clustor/service'
import { ApiClient } from './api-client.js'
import { readApp } from './app-files.js'
import { planCluster, startNodes } from './dev-cluster.js'
import type { DevCluster } from './dev-cluster.js'
import { readElectionTimeoutMs, readPort } from './flags.js'

const sample = fileURLToPath(new URL('../../examples/incident-desk', import.meta.url))

interface DevFlags {
  readonly dataDir?: string
  readonly apiPort: number
  readonly electionTimeout?: number
  readonly sample: boolean
}

export function devCommand(program: Command): void {
  program
    .command('dev')
    .description('run three nodes on this machine, with a sample application')
    .option('--data-dir <folder>', 'keep the data here; default: a temporary directory')
    .option(
      '--api-port <port>',
      'API port of the first node; the others use the next two',
      readPort,
      8080,
    )
    .option(
      '--election-timeout <duration>',
      'raise it on a busy machine; default: 500ms',
      readElectionTimeoutMs,
    )
    .option('--no-sample', 'do not deploy the sample application')
    .action(dev)
}

async function dev(flags: DevFlags): Promise<void> {
  const directory =
    flags.dataDir ?? (await mkdtemp(path.join(diskTmpdir({ required: true }), 'caxton-')))
  const cluster = await planCluster(directory, flags.apiPort, {
    electionTimeoutMs: flags.electionTimeout,
  })
  const ended = new Promise<void>((resolve) => {
    onceSignal('SIGINT', resolve)
    onceSignal('SIGTERM', resolve)
  })
  try {
    await Promise.race([begin(cluster, flags).then(() => ended), ended])
  } finally {
    await cluster.stopAll()
    if (flags.dataDir === undefined) await rm(directory, { recursive: true, force: true })
  }
}

async function begin(cluster: DevCluster, { sample: wantsSample }: DevFlags): Promise<void> {
  await startNodes(cluster)
  const { nodes } = cluster
  for (const { name, api } of nodes) console.log(`${name}  pid ${cluster.pidOf(name)}  ${api}`)
  const servers = nodes.map(({ api }) => api)
  if (wantsSample) await deploySample(new ApiClient(servers, undefined))
  console.log(`console  ${servers[0] ?? ''}/console#/caxton`)
  printHints(servers, cluster.pidOf('node-2'))
}

async function deploySample(api: ApiClient): Promise<void> {
  const agents = await readApp(sample)
  await api.post('/v1/agents', { agents })
  console.log(`deployed ${path.basename(sample)}: ${agents.map(({ name }) => name).join(', ')}`)
}

function printHints(servers: readonly string[], pid: number | null): void {
  const isUsual = servers[0]?.endsWith(':8080') === true
  const hints = [
    ...(isUsual ? [] : [`export CAXTON_SERVER=${servers.join(',')}`]),
    'npx caxton send intake --demo        # or: journalctl -n 9999 | npx caxton send intake -',
    'npx caxton ask desk "what is broken?"',
    `kill -9 ${pid}                        # a node dies; ask again`,
    `# for an MCP client: {"mcpServers":{"caxton":{"type":"http","url":"${servers[0]}/mcp"}}}`,
  ]
  console.log(`\nIn another terminal:\n  ${hints.join('\n  ')}\n\nCtrl-C stops all three nodes.`)
}
