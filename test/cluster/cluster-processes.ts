import { fork } from 'node:child_process'
import type { Serializable } from 'node:child_process'

import type { NodeOptions } from '../../src/index.js'
import type { PreparedCluster } from '../../src/testing.js'
import type { Hosts } from '../../src/testing/layout.js'
import { KeyValueNodes } from './key-value-nodes.js'
import { patientElections } from './patient-elections.js'

interface Plan {
  /** Nodes that found the cluster, `n1` and so on. Default: 3. */
  readonly founderCount: number
  /** Further nodes in the table of members, which a test starts and adds itself. */
  readonly joinerCount: number
  /** What each runs, a file beside this one. */
  readonly program: string
  /** Default: loopback. A network stays its owner's, and is closed after the cluster. */
  readonly hosts: Hosts
}

/** Programs that embed a node each, and have no control plane. */
export class ClusterProcesses extends KeyValueNodes {
  readonly #options: Partial<NodeOptions>
  readonly #plan: Plan

  /** Resolves when all founders have recovered their logs and listen. */
  static async start(
    directory: string,
    options: Partial<NodeOptions> = {},
    given: Partial<Plan> = {},
  ): Promise<ClusterProcesses> {
    const plan = { founderCount: 3, joinerCount: 0, program: 'cluster-node.js', ...given }
    const length = plan.founderCount + plan.joinerCount
    const names = Array.from({ length }, (_, at) => `n${at + 1}`)
    const network = given.hosts === undefined ? {} : { hosts: given.hosts }
    const prepared = await ClusterProcesses.prepare({ ...network, directory, names })
    const cluster = new ClusterProcesses(prepared, options, { hosts: prepared.ports, ...plan })
    const founders = cluster.names.slice(0, plan.founderCount)
    try {
      await Promise.all(founders.map((name) => cluster.startNode(name)))
      return cluster
    } catch (error) {
      await cluster.killAll()
      throw error
    }
  }

  private constructor(prepared: PreparedCluster, options: Partial<NodeOptions>, plan: Plan) {
    super(prepared)
    this.#options = options
    this.#plan = plan
  }

  /** Resolves when the node has recovered its log and listens. */
  async startNode(name: string): Promise<void> {
    const { program, before } = this.#plan.hosts.launcher(this.names.indexOf(name))
    const file = new URL(this.#plan.program, import.meta.url)
    const child = fork(file, [JSON.stringify(this.#optionsOf(name))], {
      execPath: program,
      execArgv: [...before],
      stdio: ['ignore', 2, 2, 'ipc'],
    })
    await this.adopt(name, child).message((message) => message === 'ready')
  }

  /** Sends the program of a node a message, and resolves with its answer. */
  tell(name: string, message: Serializable): Promise<unknown> {
    this.process(name).child.send(message)
    return this.process(name).message((said) => problemIn(said) === undefined)
  }

  /** Resolves when a node has reported a problem with this code. */
  async untilProblem(name: string, code: string): Promise<void> {
    await this.process(name).message((said) => problemIn(said) === code)
  }

  /** Asks the node to close and waits for the process to end by itself; returns its exit code. */
  close(name: string): Promise<number | null> {
    this.process(name).child.send('close')
    return this.process(name).exited()
  }

  #optionsOf(name: string): NodeOptions {
    const members = Object.entries(this.membersFor(name)).map(
      ([peer, addresses], at) =>
        [peer, { ...addresses, replica: at + 1, joins: at >= this.#plan.founderCount }] as const,
    )
    return {
      cluster: 'kill',
      nodeId: name,
      dataDir: this.dataDir(name),
      members: Object.fromEntries(members),
      durability: 'group',
      segmentBytes: 4 * 1024 * 1024,
      ...patientElections,
      ...this.#options,
    }
  }
}

const problemIn = (message: unknown): string | undefined =>
  (message as { readonly problem?: string }).problem
