import { join } from 'node:path'
import { packageRoot } from '../package-root.js'
import { LocalCluster } from '../../toolkit/local-cluster.js'
import { endProcess, processesWith } from './processes.js'

/** How the processes of a local cluster are started. */
export interface DevClusterPlan {
  readonly cluster: string
  /** Every node gets a directory in here, named like the node. */
  readonly directory: string
  readonly addresses: readonly NodeAddresses[]
  /** Flags for every node, such as `--durability=group`. */
  readonly nodeFlags: readonly string[]
  /** Flags for Node.js itself. */
  readonly execArgv?: readonly string[]
  /** True when the data of an orphaned node is to go with it. */
  readonly ephemeral: boolean
  /** A line that a node printed on standard error. */
  readonly onLine: (name: string, line: string) => void
  /** A node ended that nobody stopped. */
  readonly onExit: (name: string, how: string) => void
}

/** Where a node listens on loopback. */
export interface NodeAddresses {
  readonly name: string
  readonly listen: string
  readonly clientListen: string
  /** Null: no admin listener. */
  readonly adminListen: string | null
}

/** A local cluster of `clustor start` processes. It also stops the nodes that the user has started again by hand. */
export class DevCluster extends LocalCluster {
  readonly addresses: readonly NodeAddresses[]
  readonly #directory: string

  constructor(plan: DevClusterPlan) {
    super({
      nodes: plan.addresses.map((node) => ({ name: node.name, args: argsOf(node, plan) })),
      env: withoutClustorVariables(process.env),
      onLine: plan.onLine,
      onExit: (name, code, signal) => plan.onExit(name, signal ?? `exit code ${code}`),
    })
    this.addresses = plan.addresses
    this.#directory = plan.directory
  }

  get endpoints(): string[] {
    return this.addresses.map(({ clientListen }) => clientListen)
  }

  /** Process ids of the nodes that run, those that somebody started by hand among them. */
  get pids(): number[] {
    const started = this.nodes.flatMap(({ name }) => this.pidOf(name) ?? [])
    return [...started, ...this.#startedByHand()]
  }

  /** What to type to start a node by hand. */
  commandLine(name: string): string {
    const args = this.node(name).args.filter((arg) => !parentFlags.some((flag) => flag === arg))
    return [process.execPath, ...args].join(' ')
  }

  override async stopAll(): Promise<void> {
    const byHand = this.#startedByHand()
    await Promise.all([super.stopAll(), ...byHand.map(endProcess)])
  }

  #startedByHand(): number[] {
    const missing = this.nodes.filter(({ name }) => this.pidOf(name) === null)
    if (missing.length === 0) return []
    return processesWith(missing.map(({ name }) => dataFlag(this.#directory, name)))
  }
}

function argsOf({ name, adminListen }: NodeAddresses, plan: DevClusterPlan): string[] {
  const members = plan.addresses.map((each) => `${each.name}=${each.listen}/${each.clientListen}`)
  return [
    ...(plan.execArgv ?? []),
    commandPath,
    'start',
    `--cluster=${plan.cluster}`,
    `--node-id=${name}`,
    dataFlag(plan.directory, name),
    `--members=${members.join(',')}`,
    `--admin-listen=${adminListen ?? 'none'}`,
    plan.ephemeral ? parentFlags[0] : parentFlags[1],
    ...plan.nodeFlags,
  ]
}

const dataFlag = (directory: string, name: string): string => `--data-dir=${join(directory, name)}`

/** Tie a node to the process that started it. */
const parentFlags = ['--ephemeral', '--end-with-stdin'] as const

const commandPath = join(packageRoot(), 'dist/src/cli/main.js')

/** A node gets everything by flags; variables of the surrounding shell must not reach into it. */
function withoutClustorVariables(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(environment).filter(([name]) => !name.startsWith('CLUSTOR_')),
  )
}
