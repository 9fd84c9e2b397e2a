import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { freePortRange } from 'clustor/testing'
import type { TestProcess } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import type { Bench, Owner } from './harness.js'
import { until } from './harness.js'

export const nodeIds = [1, 2, 3] as const

/** Nodes as the guide starts them. The API of a node is one port below the one for nodes. */
export class Cluster {
  readonly #bench: Bench
  readonly #ports: readonly number[]
  readonly #ids: readonly number[]
  readonly #settings: Record<string, string>
  readonly #nodes = new Map<number, TestProcess>()

  static async start(
    bench: Bench,
    size = 3,
    settings: Record<string, string> = {},
  ): Promise<Cluster> {
    const cluster = new Cluster(bench, await portPairs(size), settings)
    await Promise.all(cluster.#ids.map((id) => cluster.startNode(id)))
    return cluster
  }

  private constructor(bench: Bench, ports: readonly number[], settings: Record<string, string>) {
    this.#ids = ports.map((_, order) => order + 1)
    this.#settings = settings
    this.#bench = bench
    this.#ports = ports
  }

  get endpoints(): string[] {
    return this.#ports.map((port) => `http://127.0.0.1:${port}`)
  }

  directoryOf(id: number): string {
    return path.join(this.#bench.directory, `node${id}`)
  }

  /** What `craton-server` is started with. */
  async argumentsOf(id: number): Promise<string[]> {
    const address = (of: number): string => `127.0.0.1:${(this.#ports[of - 1] ?? 0) + 1}`
    const config = path.join(this.#bench.directory, `${id}.toml`)
    const peers = this.#ids.filter((peer) => peer !== id).map(address)
    await writeFile(
      config,
      `[server]\ncluster_address = "${address(id)}"\nhttp_address = "127.0.0.1:0"\n[storage]\nsegment_size = "100KB"\n[telemetry]\nmetrics_address = "127.0.0.1:0"\nlog_level = "error"\n[consensus]\nelection_timeout_min = "600ms"\nelection_timeout_max = "1200ms"\n`,
    )
    return [
      ...['--node-id', String(id), '--cluster-peers', peers.join(','), '--config', config],
      ...['--data-dir', this.directoryOf(id), '--bind', `127.0.0.1:${this.#ports[id - 1] ?? 0}`],
    ]
  }

  /** @param folder of the package that the node is from; the installed one when absent. */
  async startNode(id: number, more: readonly string[] = [], folder?: string): Promise<void> {
    const args = [...(await this.argumentsOf(id)), ...more]
    this.#nodes.set(id, await this.#bench.start(args, this.#settings, folder))
  }

  async stop(id: number, signal: NodeJS.Signals): Promise<void> {
    await this.#nodes.get(id)?.kill(signal)
  }

  freeze(id: number): void {
    this.#nodes.get(id)?.child.kill('SIGSTOP')
  }

  /** A client that asks one node only. */
  client(owner: Owner, id: number): CratonClient {
    const client = new CratonClient({ endpoints: this.endpoints.slice(id - 1, id) })
    owner.teardown(() => {
      client.close()
    })
    return client
  }

  status(): Promise<ClusterStatus> {
    const client = new CratonClient({ endpoints: this.endpoints })
    return client.call<ClusterStatus>('GET', '/v1/cluster').finally(() => {
      client.close()
    })
  }

  async untilHealthy(): Promise<ClusterStatus> {
    await until('a healthy cluster', async () => {
      const { health, why } = await this.status()
      if (health !== 'healthy') throw new Error(why)
      return true
    })
    return this.status()
  }
}

/** Ports whose successors are free as well. */
export const portPairs = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, () => freePortRange(2)))
