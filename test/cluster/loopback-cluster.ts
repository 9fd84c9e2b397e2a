import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'

import { KeyValueMachine } from '../../src/key-value/machine.js'
import { decodeCommand, encodeCommand } from '../../src/key-value/codec.js'
import type { ClustorError } from '../../src/base/errors.js'
import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import type { Partition } from '../../src/replica/replica.js'
import { directoryOnDisk } from '../support/temporary-directory.js'
import { Layout } from './layout.js'
import { Loopback } from './network/loopback.js'

export const partitionName = 'default'

/** With this option the nodes have a control plane. */
export const machines = { 'key-value': (): KeyValueMachine => new KeyValueMachine() }

/** Small segments, so that a test does not wait for zeroes. */
const segmentBytes = 1024 * 1024

/** Three nodes in this process, on real logs and loopback connections. */
export class LoopbackCluster extends Layout {
  readonly #open = new Map<string, Node>()
  readonly problems: ClustorError[] = []

  static async create(names: readonly string[] = ['n1', 'n2', 'n3']): Promise<LoopbackCluster> {
    const directory = await mkdtemp(path.join(directoryOnDisk(), 'clustor-node-'))
    return new LoopbackCluster(directory, names, await Loopback.open(names.length))
  }

  get clientAddresses(): readonly string[] {
    return this.endpoints
  }

  options(name: string, more: Partial<NodeOptions> = {}): NodeOptions {
    return {
      cluster: 'test',
      nodeId: name,
      dataDir: this.dataDir(name),
      members: this.membersFor(name),
      segmentBytes,
      onProblem: (error) => this.problems.push(error),
      ...more,
    }
  }

  async start(name: string, more: Partial<NodeOptions> = {}): Promise<Partition<KeyValueMachine>> {
    const node = await Node.open(this.options(name, more))
    this.#open.set(name, node)
    if (more.machines !== undefined) return node.ready().then(() => node.whenOpen(partitionName))
    return node.openPartition(partitionName, { stateMachine: () => new KeyValueMachine() })
  }

  async startAll(more: Partial<NodeOptions> = {}): Promise<void> {
    const started = await Promise.allSettled(this.names.map((name) => this.start(name, more)))
    for (const outcome of started) {
      if (outcome.status === 'rejected') throw outcome.reason
    }
  }

  node(name: string): Node {
    const node = this.#open.get(name)
    if (node === undefined) throw new Error(`${name} is not open`)
    return node
  }

  isOpen(name: string): boolean {
    return this.#open.has(name)
  }

  partition(name: string): Partition<KeyValueMachine> {
    const partition = this.node(name).partition(partitionName)
    if (partition === undefined) throw new Error(`${name} has no partition`)
    return partition as unknown as Partition<KeyValueMachine>
  }

  async stop(name: string): Promise<void> {
    const node = this.node(name)
    this.#open.delete(name)
    await node.close()
  }

  /** The partition of the node that leads, as soon as one does. */
  async leader(): Promise<Partition<KeyValueMachine>> {
    const partitions = [...this.#open.keys()].map((name) => this.partition(name))
    for (;;) {
      const leader = partitions.find((partition) => partition.status().role === 'leader')
      if (leader !== undefined) return leader
      await Promise.race(partitions.map((partition) => partition.nextChange()))
    }
  }

  async remove(): Promise<void> {
    for (const name of [...this.#open.keys()]) await this.stop(name)
    await rm(this.directory, { recursive: true, force: true })
  }
}

/** Resolves when a condition on a partition holds; looks again after every change of it. */
export async function untilChange(partition: Partition, holds: () => boolean): Promise<void> {
  while (!holds()) await partition.nextChange()
}

export const putCommand = (key: string, value: string): Uint8Array =>
  encodeCommand({ kind: 'put', key, value: Buffer.from(value) })

/** `key=value` of a put that a subscription brought. */
export function describePut(payload: Uint8Array): string {
  const command = decodeCommand(payload)
  if (command?.kind !== 'put') return 'no put'
  return `${command.key}=${Buffer.from(command.value).toString()}`
}
