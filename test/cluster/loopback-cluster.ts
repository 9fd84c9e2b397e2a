import { mkdtemp } from 'node:fs/promises'
import path from 'node:path'

import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { decodeCommand, encodeCommand } from '../../src/key-value/codec.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import type { Partition } from '../../src/replica/replica.js'
import { TestCluster } from '../../src/testing/test-cluster.js'
import { Loopback } from '../../src/testing/loopback.js'
import { until } from '../../src/testing/until.js'

export const partitionName = 'default'

/** With this option the nodes have a control plane. */
export const machines = { 'key-value': (): KeyValueMachine => new KeyValueMachine() }

/** For tests in real time that hold on to a leader: a slow disk may not store a vote within the default election timeout. */
export const calmElections = { electionTimeoutMsMin: 600, electionTimeoutMsMax: 1_200 }

/** A cluster of key-value machines whose nodes a test starts itself. */
export class LoopbackCluster extends TestCluster {
  static async create(names: readonly string[] = ['n1', 'n2', 'n3']): Promise<LoopbackCluster> {
    const directory = await mkdtemp(path.join(diskTmpdir(), 'clustor-node-'))
    return new LoopbackCluster(directory, names, await Loopback.open(names.length))
  }

  async start(name: string, more: Partial<NodeOptions> = {}): Promise<Partition<KeyValueMachine>> {
    const node = await this.open(name, more)
    if (more.machines !== undefined) return node.ready().then(() => node.whenOpen(partitionName))
    return node.openPartition(partitionName, { stateMachine: () => new KeyValueMachine() })
  }

  /** Resolves when every node follows a leader that has committed in its term, so that a test may stop any of them. */
  async startAll(more: Partial<NodeOptions> = {}): Promise<void> {
    const started = await Promise.allSettled(this.names.map((name) => this.start(name, more)))
    for (const outcome of started) {
      if (outcome.status === 'rejected') throw outcome.reason
    }
    const isLed = (name: string): boolean => {
      const { leader, commitIndex, lastIndex } = this.partition(name).status()
      return leader !== null && commitIndex > 0 && commitIndex >= lastIndex
    }
    await until(() => this.names.every(isLed), { what: 'a leader that every node follows' })
  }

  partition(name: string): Partition<KeyValueMachine> {
    const partition = this.node(name).partition(partitionName)
    if (partition === undefined) throw new Error(`${name} has no partition`)
    return partition as unknown as Partition<KeyValueMachine>
  }

  /** The partition of the node that leads, as soon as one does. */
  async leader(): Promise<Partition<KeyValueMachine>> {
    const partitions = this.names
      .filter((name) => this.isOpen(name))
      .map((name) => this.partition(name))
    for (;;) {
      const leader = partitions.find((partition) => partition.status().role === 'leader')
      if (leader !== undefined) return leader
      await Promise.race(partitions.map((partition) => partition.nextChange()))
    }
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
