import type { ChildProcess } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'

import { Client } from '../../src/client.js'
import { clustor } from './command.js'
import type { Ended } from './command.js'
import { Layout } from '../../src/testing/layout.js'
import { TestProcess } from '../../src/testing.js'

/** What a node says about the partition `default`, as far as tests look. */
export interface PartitionView {
  readonly role: string
  readonly term: number
  readonly leader: string | null
  readonly appliedIndex: number
  readonly durableIndex: number
  readonly lastIndex: number
  readonly configuration: { readonly incoming: readonly number[] }
}

/** Kills, stops and inspects nodes that are processes. How one is started is left to a subclass. */
export abstract class Processes extends Layout {
  readonly #started = new Map<string, TestProcess>()

  /** The newest process of a node. */
  process(name: string): TestProcess {
    const started = this.#started.get(name)
    if (started === undefined) throw new Error(`${name} was never started`)
    return started
  }

  isRunning(name: string): boolean {
    return this.#started.get(name)?.isRunning ?? false
  }

  signal(name: string, signal: NodeJS.Signals): void {
    this.#started.get(name)?.child.kill(signal)
  }

  /** Resolves when the process is gone. */
  async kill(name: string, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    await this.#started.get(name)?.kill(signal)
  }

  async killAll(): Promise<void> {
    await Promise.all(this.names.map((name) => this.kill(name)))
  }

  /** Runs a command against some nodes. */
  command(words: readonly string[], of = this.names): Promise<Ended> {
    return clustor([...words, '--endpoints', of.map((name) => this.endpoint(name)).join(',')])
  }

  /** A client of some nodes, which the caller closes. */
  client(of = this.names): Promise<Client> {
    const endpoints = of.map((name) => this.endpoint(name))
    return Client.connect({ endpoints, connectTimeoutMs: 10_000, requestTimeoutMs: 20_000 })
  }

  /** Runs something with a client of some nodes. */
  async ask<Result>(
    of: readonly string[],
    run: (client: Client) => Promise<Result>,
  ): Promise<Result> {
    const client = await this.client(of)
    try {
      return await run(client)
    } finally {
      await client.close()
    }
  }

  async status(name: string): Promise<PartitionView> {
    const status = await this.ask([name], (client) => client.status({ partition: 'default' }))
    return status
  }

  /** The name of a node that leads, as soon as one does. */
  async leader(): Promise<string> {
    for (;;) {
      for (const name of this.names) {
        if (this.isRunning(name) && (await this.status(name)).role === 'leader') return name
      }
      await pause(10)
    }
  }

  protected adopt(name: string, child: ChildProcess): TestProcess {
    this.#started.set(name, new TestProcess(child, { echo: true }))
    return this.process(name)
  }
}
