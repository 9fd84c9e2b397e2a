import { performance } from 'node:perf_hooks'
import { setTimeout } from 'node:timers/promises'
import type { Command } from 'commander'
import { CratonError } from '../../core/errors.js'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import type { NodeStatus } from '../../server/cluster/status.js'
import { readDuration } from '../../server/config/config-keys.js'
import type { CommonOptions } from '../run.js'
import { common, connect, print, table } from '../run.js'
import { reach } from '../../server/cluster/ping.js'

const exitOf = { healthy: 0, degraded: 1, 'no-quorum': 2 } as const

/** Commands about nodes and the cluster. */
export function addClusterCommands(program: Command): void {
  program
    .command('status')
    .description('show the status of a node')
    .action((_options, command: Command) => status(common(command)))
  const node = program.command('node').description('inspect one node')
  node
    .command('status')
    .description('show the status of a node')
    .action((_options, command: Command) => status(common(command)))
  const cluster = program
    .command('cluster')
    .description('inspect the cluster, and finish an upgrade')
  cluster
    .command('status')
    .description(
      'show the role and position of each node; exit code 1 when degraded, 2 without a quorum',
    )
    .action(clusterStatus)
  cluster
    .command('wait-healthy')
    .description('wait until every node is reachable and has caught up')
    .option('--timeout <DURATION>', 'how long to wait: seconds, or such as 5min', '300')
    .action(waitHealthy)
  cluster
    .command('finalize')
    .description('finish an upgrade once every node runs the new version; rules out a downgrade')
    .action(finalize)
  cluster
    .command('ping')
    .description('test connections from this machine to other nodes')
    .requiredOption('--peers <ADDRESSES>', 'such as node1:7001,node2:7001')
    .action(ping)
  program
    .command('metrics')
    .description('print the metrics of a node')
    .action(async (_options, command: Command) => {
      process.stdout.write(await (await connect(common(command)).request('GET', '/metrics')).text())
    })
}

async function status(options: CommonOptions): Promise<void> {
  const answer = await connect(options).call<NodeStatus>('GET', '/v1/status')
  print(options, answer, () => {
    const { cluster, ...values } = answer
    const peers = cluster.peers.map(
      ({ id, address, state }) => `peer ${id}: ${state} at ${address}`,
    )
    return [
      ...Object.entries(values).map(([name, value]) => `${name}: ${String(value)}`),
      ...peers,
    ].join('\n')
  })
}

async function clusterStatus(_options: unknown, command: Command): Promise<void> {
  const options = common(command)
  const answer = await connect(options).call<ClusterStatus>('GET', '/v1/cluster')
  print(options, answer, () => describe(answer))
  process.exitCode = exitOf[answer.health]
}

function describe({ cluster, leader, view, quorum, health, why, nodes }: ClusterStatus): string {
  const head = `Cluster ${cluster}   Leader ${leader === 0 ? 'none' : leader}   View ${view}   Quorum ${quorum} of ${nodes.length}   Health ${health.toUpperCase()}`
  const rows = nodes.map((node) => [
    node.id,
    node.state,
    node.address,
    node.version,
    node.commit_index,
    node.applied_index,
    node.lag,
    node.problem,
  ])
  const names = ['NODE', 'STATE', 'ADDRESS', 'VERSION', 'COMMIT', 'APPLIED', 'LAG', '']
  return `${head}\n\n${table([names, ...rows])}\n\n${why}`.trimEnd()
}

async function waitHealthy(
  { timeout }: { readonly timeout: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const timeoutMs = Number.isNaN(Number(timeout)) ? readDuration(timeout) : Number(timeout) * 1000
  if (timeoutMs === undefined) {
    const message = `--timeout is ${JSON.stringify(timeout)}; give seconds, or a duration such as 5min`
    throw new CratonError('invalid_request', message)
  }
  const deadline = performance.now() + timeoutMs
  let problem: string
  do {
    try {
      const answer = await connect(options).call<ClusterStatus>('GET', '/v1/cluster')
      if (answer.health === 'healthy') {
        print(
          options,
          answer,
          () => `healthy: ${answer.nodes.length} nodes, led by ${answer.leader}`,
        )
        return
      }
      problem = answer.why
    } catch (error) {
      problem = (error as Error).message
    }
    await setTimeout(500)
  } while (performance.now() < deadline)
  throw new CratonError('unavailable', `not healthy after ${timeoutMs / 1000} s: ${problem}`)
}

async function finalize(_options: unknown, command: Command): Promise<void> {
  const options = common(command)
  const answer = await connect(options).call<{ gates: string[] }>('POST', '/v1/cluster/finalize')
  print(options, answer, () =>
    answer.gates.length === 0
      ? 'nothing to finalize'
      : 'the upgrade is finalized; earlier versions can no longer run in this cluster',
  )
}

async function ping({ peers }: { readonly peers: string }, command: Command): Promise<void> {
  const results = await Promise.all(peers.split(',').map((peer) => reach(peer.trim())))
  print(common(command), results, () =>
    table([['PEER', 'RESULT', 'MS'], ...results.map(({ peer, result, ms }) => [peer, result, ms])]),
  )
  if (results.some(({ result }) => result !== 'ok')) process.exitCode = 1
}
