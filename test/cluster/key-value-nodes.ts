import path from 'node:path'

import { Client } from '../../src/client.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import { ProcessCluster, until } from '../../src/testing.js'
import { clustor } from './command.js'
import type { Ended } from './command.js'
import { rot } from './rot.js'

const changesCluster = /^(transfer|(nodes|partitions|roles|override) (?!list))/

/** The verbs for nodes whose partition `default` is a key-value store. A subclass starts them. */
export class KeyValueNodes extends ProcessCluster {
  /** For the test's own clients of a cluster with TLS. */
  identity: string | undefined

  /** Runs a command against some nodes. After one that has changed the cluster, it waits until the nodes have settled. */
  async command(words: readonly string[], of = this.names): Promise<Ended> {
    const endpoints = of.map((name) => this.endpoint(name)).join(',')
    const ended = await clustor([...words, '--endpoints', endpoints])
    if (ended.code === 0 && changesCluster.test(words.join(' '))) await this.settled()
    return ended
  }

  /** Runs `repair --forget` until it succeeds: a node keeps its files while their partition has no leader.
   *  @returns what all attempts printed. */
  async forgetRepairs(of = this.names): Promise<string> {
    let printed = ''
    await until(async () => {
      const { code, stdout, stderr } = await this.command(['repair', '--forget'], of)
      printed += stdout
      if (code !== 0) throw new Error(stderr)
      return true
    })
    return printed
  }

  /** A client of some nodes, which the caller closes. */
  client(of = this.names): Promise<Client> {
    const endpoints = of.map((name) => this.endpoint(name))
    const timeouts = { connectTimeoutMs: 10_000, requestTimeoutMs: 60_000 }
    return Client.connect({ endpoints, identity: this.identity, ...timeouts })
  }

  /** Runs something with a client of some nodes. */
  async ask<Result>(
    of: readonly string[],
    run: (client: Client) => Promise<Result>,
  ): Promise<Result> {
    await using client = await this.client(of)
    return await run(client)
  }

  status(name: string): Promise<PartitionStatus> {
    return this.ask([name], (client) => client.status<PartitionStatus>({ partition: 'default' }))
  }

  /** The name of a node that leads, as soon as one does. */
  leader(): Promise<string> {
    return until(async () => {
      const names = this.names.filter((name) => this.isResponsive(name))
      const statuses = await Promise.all(names.map((name) => this.status(name).catch(() => null)))
      return names.find((_, at) => statuses[at]?.role === 'leader')
    })
  }

  /** Stops a node once it has the writes, and flips a bit of a row in the log of each partition named. */
  async corrupt(name: string, rows: Readonly<Record<string, string>>): Promise<void> {
    if (this.isRunning(name)) await this.stop(name)
    for (const [partition, row] of Object.entries(rows)) {
      rot(path.join(this.dataDir(name), partition), row)
    }
  }
}
