import type { ChildProcess } from 'node:child_process'
import type { ExecutionContext } from 'ava'

import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import { until } from '../../src/testing.js'
import type { PreparedCluster } from '../../src/testing.js'
import type { Client } from '../../src/client.js'
import type { LogRepair } from '../../src/node/replicas/repairs.js'
import { startCommand } from './command.js'
import type { Surroundings } from './command.js'
import { KeyValueNodes } from './key-value-nodes.js'
import { patientVariables } from './patient-elections.js'

export const names = ['n1', 'n2', 'n3', 'n4'] as const
export type Name = (typeof names)[number]
export const rowCount = 50

/** Nodes started with `clustor start`, each with the table of members that it is given. */
export class StartedNodes extends KeyValueNodes {
  readonly #flags: string[] = []

  /** @param flags for `clustor start` of every node. */
  static async create<Nodes extends StartedNodes>(
    this: new (prepared: PreparedCluster) => Nodes,
    t: ExecutionContext,
    flags: readonly string[] = [],
  ): Promise<Nodes> {
    const options = { owner: t, names }
    const nodes = new this(await StartedNodes.prepare(options))
    nodes.#flags.push(...flags)
    return nodes
  }

  /** Starts `clustor` with these arguments. */
  spawn(words: readonly string[], environment: Surroundings['environment'] = {}): ChildProcess {
    return startCommand(words, { environment })
  }

  /** Starts the nodes of a table of members, and resolves when they have settled. */
  async found(table: readonly Name[], flags: readonly string[] = []): Promise<void> {
    await Promise.all(table.map((name) => this.start(name, table, flags)))
    await this.settled()
  }

  /** Resolves when the node takes part in its partitions.
   *  @param among the table of members that it is given, or what `--join` says.
   *  @param flags for this node alone. */
  async start(
    name: Name,
    among: readonly Name[] | string,
    flags: readonly string[] = [],
    { environment }: Pick<Surroundings, 'environment'> = {},
  ): Promise<void> {
    const where =
      typeof among === 'string'
        ? [
            `--join=${among}`,
            `--listen=${this.listenOf(name)}`,
            `--client-listen=${this.endpoint(name)}`,
          ]
        : [`--members=${this.#tableOf(among)}`]
    const child = this.spawn(
      [
        'start',
        '--json',
        '--cluster=grown',
        `--node-id=${name}`,
        `--data-dir=${this.dataDir(name)}`,
        ...where,
        '--admin-listen=none',
        '--segment-bytes=1MiB',
        '--durability=group',
        ...this.#flags,
        ...flags,
      ],
      { ...patientVariables, ...environment },
    )
    await this.adopt(name, child).printed()
  }

  /** Writes the rows, and waits until each of these nodes has them on disk: an acknowledgement needs only a majority. */
  async writeEverywhere(of: readonly string[]): Promise<void> {
    await this.ask(of, writeRows)
    await this.untilCaughtUp(of)
  }

  /** Resolves when a node that waits for its cluster can be reached. */
  async untilWaiting(name: Name): Promise<void> {
    await until(() => this.ask([name], (client) => client.status()))
  }

  #tableOf(table: readonly Name[]): string {
    return table.map((each) => `${each}=${this.listenOf(each)}/${this.endpoint(each)}`).join(',')
  }

  /** Resolves when a node is back as one of three voters, under another id than it had. */
  async untilReplaced(name: Name, before: number): Promise<void> {
    await until(async () => {
      const voters = (await this.status(name)).configuration.incoming
      return voters.length === 3 && !voters.some((voter) => voter === before)
    })
  }

  /** Resolves when a node has replaced its copy of a partition, and is one of its three voters again. */
  async untilRepaired(name: Name, partition: string): Promise<void> {
    const isRepaired = async (client: Client): Promise<boolean> => {
      const { repairs } = (await client.operate(null, { operation: 'repairs' })) as {
        repairs: LogRepair[]
      }
      const { voters } = await client.status<{ voters: number[] }>({ partition })
      const isDone = repairs.some((each) => each.partition === partition && each.state === 'done')
      return isDone && voters.length === 3
    }
    await until(() => this.ask([name], isRepaired))
  }

  /** Resolves when a node sees so many voters. */
  untilVoters(name: Name, count: number): Promise<PartitionStatus> {
    return until(async () => {
      const seen = await this.status(name)
      // While it replays its log, it passes through earlier configurations.
      const isCurrent = seen.leader !== null && seen.appliedIndex === seen.lastIndex
      return isCurrent && seen.configuration.incoming.length === count && seen
    })
  }
}

export async function writeRows(client: Client, prefix = 'k'): Promise<void> {
  const store = client.keyValue('default')
  const rows = Array.from({ length: rowCount }, (_, at) => store.put(`${prefix}${at}`, `v${at}`))
  await Promise.all(rows)
}

export async function countRows(client: Client): Promise<number> {
  let count = 0
  for await (const _ of client.keyValue('default').scan()) count += 1
  return count
}
