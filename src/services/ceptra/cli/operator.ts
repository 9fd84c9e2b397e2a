import { Command } from 'commander'
import { messageOf } from '../errors.js'
import type { NodeState } from '../node/state.js'
import { describeSinks } from './deliveries.js'
import { counted, moment, shown } from './describe.js'
import { describeFault, describeHealth, describeSenders } from './health.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { describeMemory, describeUncounted } from './uncounted.js'

/** Commands of whoever runs the cluster. */
export function operatorCommands(): Command[] {
  return [statusCommand(), digestCommand(), freezeCommand(), thawCommand(), resetClockCommand()]
}

function statusCommand(): Command {
  const command = new Command('status')
    .description('show the partitions, bundles and readiness of a node')
    .option('--json', 'print the full state as JSON')
  return withServer(command).action(async (options: ServerOptions & { json?: true }) => {
    const state = await clientOf(options).state()
    if (options.json) {
      console.log(JSON.stringify(state, null, 2))
      return
    }
    const { node, url, ready, reasons, control, partitions } = state
    console.log(
      `${node} at ${url}: ${ready ? 'ready' : 'not ready'}${reasons.map((reason) => ` ${reason}`).join()}`,
    )
    console.log(
      `  control plane: epoch ${control.epoch}, led by ${control.leader ?? 'nobody'}, voters ${control.voters.join(', ') || 'unknown'}`,
    )
    for (const problem of state.secretProblems) console.log(`  ${shown(problem)}`)
    for (const partition of partitions) printPartition(partition)
  })
}

function printPartition(partition: NodeState['partitions'][number]): void {
  const { name, role, leader, commitIndex, frozen, horizon, stall } = partition
  const appliedIndex = partition.logAppliedIndex ?? partition.appliedIndex
  console.log(
    `  ${name}: ${role}, led by ${leader ?? 'nobody'}, entry ${appliedIndex} of ${commitIndex}, ${partition.eventsPerSecond.toFixed(1)} events/s${frozen === null ? '' : ', frozen'}`,
  )
  const held =
    stall === null ? '' : `, stalled ${Math.round(stall.lagMs / 1_000)} s behind another bundle`
  if (horizon !== null) console.log(`    windows are final up to ${moment(horizon)}${held}`)
  console.log(`    ${describeMemory(partition)}`)
  for (const fault of (partition as Partial<typeof partition>).faults ?? []) {
    console.log(`    ${describeFault(fault)}`)
  }
  for (const each of partition.bundles) {
    const { name: bundle, version, alerts, lanes, watermark } = each
    console.log(
      `    ${bundle} version ${version}: ${counted(alerts, 'alert')} firing, ${counted(lanes, 'lane')}, ${watermark === null ? 'no event yet' : `watermark ${moment(watermark)}`}`,
    )
    // A node of an earlier release does not report these.
    const { senders = null, health = [], faults = [] } = each as Partial<typeof each>
    const lines = [
      ...describeSenders(senders),
      ...faults.map(describeFault),
      ...describeUncounted(each),
      ...health.map(describeHealth),
    ]
    for (const line of lines) console.log(`      ${line}`)
  }
  for (const { name: bundle, version, live } of partition.staged) {
    console.log(
      `    ${bundle} version ${version} is staged: ${live ? 'ready to activate' : 'replaying the log'}`,
    )
  }
  for (const line of describeSinks(partition)) console.log(`    ${line}`)
}

interface Digest {
  /** The entry at which the state is hashed, by partition. */
  readonly indexes: Readonly<Record<string, number>>
  readonly nodes: Readonly<Record<string, string>>
}

function digestCommand(): Command {
  const command = new Command('digest').description(
    'compare the state of all nodes at the same entry of the log',
  )
  return withServer(command).action(async (options: ServerOptions) => {
    const { indexes, nodes } = await clientOf(options).post<Digest>('/v1/digest')
    for (const [partition, index] of Object.entries(indexes)) {
      const path = `/v1/digest/${index}?partition=${partition}`
      const asked = Object.keys(nodes)
        .sort()
        .map((node) => digestOf(node, { ...options, server: nodes[node] ?? '' }, path))
      if (!tellDigests(await Promise.all(asked), `entry ${index} of ${partition}`))
        process.exitCode = 1
    }
  })
}

interface NodeDigest {
  readonly node: string
  readonly sha256?: string
  readonly problem?: string
}

const digestOf = (node: string, options: ServerOptions, path: string): Promise<NodeDigest> =>
  clientOf(options)
    .get<NodeDigest>(path)
    .catch((error: unknown) => ({ node, problem: messageOf(error) }))

/** @returns whether all nodes have answered alike. */
function tellDigests(answers: readonly NodeDigest[], place: string): boolean {
  for (const { node, sha256, problem } of answers) console.log(`${node}  ${sha256 ?? problem}`)
  const digests = answers.flatMap(({ sha256 }) => sha256 ?? [])
  const isEqual = new Set(digests).size <= 1
  console.log(
    isEqual
      ? `${digests.length} of ${answers.length} nodes are equal at ${place}`
      : `the nodes DIFFER at ${place}`,
  )
  return isEqual && digests.length === answers.length
}

function freezeCommand(): Command {
  const command = new Command('freeze')
    .description('stop accepting events (FreezePartitionGroup); alerts are still delivered')
    .argument('<partition...>', 'such as p0')
    .option('--route <url...>', 'redirect senders here while frozen')
  return withServer(command).action(
    async (names: string[], options: ServerOptions & { route?: string[] }) => {
      for (const partition of names) {
        const { epoch } = await clientOf(options).post<{ epoch: number }>('/admin/freeze', {
          partition,
          routes: options.route,
        })
        console.log(
          `${partition} is frozen at epoch ${epoch}; \`ceptra thaw ${partition}\` ends that`,
        )
      }
    },
  )
}

function thawCommand(): Command {
  const command = new Command('thaw')
    .description('resume accepting events')
    .argument('<partition...>')
  return withServer(command).action(async (names: string[], options: ServerOptions) => {
    for (const partition of names) {
      await clientOf(options).post('/admin/thaw', { partition })
      console.log(`${partition} takes events`)
    }
  })
}

function resetClockCommand(): Command {
  const command = new Command('reset-clock')
    .description('let the next events set the watermark; windows and firing alerts stay')
    .argument('[bundle]', 'default: all bundles')
    .option('--partition <name>', 'default: all partitions')
  return withServer(command).action(
    async (bundle: string | undefined, options: ServerOptions & { partition?: string }) => {
      const { partitions } = await clientOf(options).post<{ partitions: Record<string, string[]> }>(
        '/admin/reset-clock',
        { bundle, partition: options.partition },
      )
      for (const [name, bundles] of Object.entries(partitions))
        console.log(`${name}: reset the clock of ${bundles.join(', ') || 'the partition'}`)
    },
  )
}
