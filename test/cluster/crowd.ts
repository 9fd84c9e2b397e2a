/** Three embedded nodes with default timeouts, each a simulated process, that hold many partitions. Import `virtual-test.js` first. */
import { existsSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { Node } from '../../src/index.js'
import type { ClustorError, NodeOptions, PartitionStatus } from '../../src/index.js'
import { until } from '../../src/testing.js'
import type { SimulatedProcess } from '../sim/world/runtime/process.js'
import { currentWorld } from '../sim/world/runtime/world.js'

export const three = ['n1', 'n2', 'n3'] as const

/** Fewer ticks and heartbeats make the long waits for sleep cheap. */
export const quickSleep = {
  sleepAfterMs: 1_000,
  tickMs: 50,
  heartbeatMs: 150,
  electionTimeoutMsMin: 450,
  electionTimeoutMsMax: 900,
} satisfies Partial<NodeOptions>

const address = (): string => `127.0.0.1:${currentWorld()!.network.nextPort()}`

export class Crowd {
  readonly problems: ClustorError[] = []
  readonly #options: Partial<NodeOptions>
  readonly #members: Record<string, { listen: string; clientListen: string }>
  readonly #running = new Map<string, { node: Node; process: SimulatedProcess }>()

  static async start(t: ExecutionContext, options: Partial<NodeOptions>): Promise<Crowd> {
    const crowd = new Crowd(options)
    t.teardown(async () => {
      for (const name of crowd.names) crowd.kill(name)
      await pause(1)
    })
    await Promise.all(three.map((name) => crowd.open(name)))
    await Promise.all(three.map((name) => crowd.on(name, (node) => node.ready())))
    return crowd
  }

  private constructor(options: Partial<NodeOptions>) {
    this.#options = options
    this.#members = Object.fromEntries(
      three.map((name) => [name, { listen: address(), clientListen: address() }]),
    )
  }

  /** Of the nodes that run. */
  get names(): string[] {
    return [...this.#running.keys()].sort()
  }

  /** Replication messages that the running nodes have sent. */
  get sentCount(): number {
    const peers = this.names.flatMap((name) => this.node(name).status().peers)
    return peers.reduce((sum, { sentMessages }) => sum + sentMessages, 0)
  }

  async open(name: string, more: Partial<NodeOptions> = {}): Promise<void> {
    const process = currentWorld()!
      .machine(name)
      .spawn(() => new Promise(() => undefined))
    const node = await process.call(() =>
      Node.open({
        cluster: 'test',
        nodeId: name,
        dataDir: `/machines/${name}/data`,
        ...(name in this.#members && { members: this.#members }),
        startSmall: true,
        onProblem: (error) => this.problems.push(error),
        ...this.#options,
        ...more,
      }),
    )
    this.#running.set(name, { node: node!, process })
  }

  /** Adds a node that is not in the members table. */
  async join(name: string, more: Partial<NodeOptions> = {}): Promise<void> {
    const join = Object.values(this.#members).map(({ listen }) => listen)
    await this.open(name, { listen: address(), clientListen: address(), join, ...more })
    await this.on(name, (node) => node.ready())
  }

  /** Only for looking: calls belong in `on`. */
  node(name: string): Node {
    return this.#running.get(name)!.node
  }

  process(name: string): SimulatedProcess {
    return this.#running.get(name)!.process
  }

  /** Runs code in the process of a node. */
  async on<Result>(name: string, run: (node: Node) => Promise<Result>): Promise<Result> {
    return (await this.process(name).call(() => run(this.node(name)))) as Result
  }

  kill(name: string): void {
    this.process(name).end({ kind: 'killed' })
    this.#running.delete(name)
  }

  async stop(name: string): Promise<void> {
    await this.on(name, (node) => node.close())
    this.kill(name)
  }

  endpoint(name: string): string {
    return this.#members[name]!.clientListen
  }

  /** Resolves when every running node has closed the partition, and has written its note. */
  async untilAsleep(partition: string): Promise<void> {
    const sleeps = (name: string): boolean =>
      existsSync(`/machines/${name}/data/${partition}/asleep.json`) &&
      this.status(name, partition) === undefined
    await until(() => this.names.every(sleeps), { what: `${partition} asleep`, timeoutMs: 60_000 })
    await pause(50)
  }

  async connect(t: ExecutionContext, names: readonly string[] = three): Promise<Client> {
    const endpoints = names.map((name) => this.endpoint(name))
    const client = await Client.connect({ endpoints })
    t.teardown(() => client.close())
    return client
  }

  status(name: string, partition: string): PartitionStatus | undefined {
    return this.node(name).partition(partition)?.status()
  }

  async lead(partition: string, to: string): Promise<void> {
    await until(async () => {
      if (this.status(to, partition)?.role === 'leader') return true
      await this.on(to, ({ cluster }) => cluster.transferLeadership({ partition, to }))
      return false
    })
  }

  /** The partitions among these of which a replica is not silent at some moment of the next `forMs`. */
  async awakeWithin(forMs: number, partitions: readonly string[]): Promise<string[]> {
    const awake = new Set<string>()
    for (let passedMs = 0; passedMs < forMs; passedMs += 40) {
      await pause(40)
      for (const partition of partitions) {
        if (this.names.some((name) => this.status(name, partition)?.quiesced === false))
          awake.add(partition)
      }
    }
    return [...awake]
  }
}
