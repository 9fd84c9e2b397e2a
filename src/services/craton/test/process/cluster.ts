import { writeFile } from 'node:fs/promises'
import { freePortRange, ProcessCluster, until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import type { Bench, Owner } from './harness.js'
import { launcher } from './harness.js'

export const nodeIds = [1, 2, 3] as const

/** For tests that kill leaders. The others have timeouts that outlast a stall of the machine, so that the leader stays. */
export const quickElections = {
  CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '1s',
  CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '1500ms',
}

/** The name of a node, and of its data directory. */
const nameOf = (id: number): string => `node${id}`

/** Nodes as the guide starts them, in the directory of a bench. The API of a node is one port below the one for nodes. */
export class Cluster extends ProcessCluster {
  #settings: Record<string, string> = {}

  static async start(
    bench: Bench,
    size = 3,
    settings: Record<string, string> = {},
  ): Promise<Cluster> {
    const ids = Array.from({ length: size }, (_, at) => at + 1)
    const options = { directory: bench.directory, names: ids.map(nameOf), engineDirectory: 'wal' }
    const cluster = new Cluster(await Cluster.prepare({ ...options, owner: bench.owner }))
    cluster.#settings = settings
    await Promise.all(ids.map((id) => cluster.startNode(id)))
    return cluster
  }

  override get endpoints(): string[] {
    return super.endpoints.map((address) => `http://${address}`)
  }

  directoryOf(id: number): string {
    return this.dataDir(nameOf(id))
  }

  /** What `craton-server` is started with. */
  async argumentsOf(id: number): Promise<string[]> {
    const name = nameOf(id)
    const config = this.path(`${id}.toml`)
    const peers = this.names.filter((peer) => peer !== name).map((peer) => this.listenOf(peer))
    await writeFile(
      config,
      `[server]\ncluster_address = "${this.listenOf(name)}"\nhttp_address = "127.0.0.1:0"\n[storage]\nsegment_size = "100KB"\n[telemetry]\nmetrics_address = "127.0.0.1:0"\nlog_level = "error"\n[consensus]\nelection_timeout_min = "4s"\nelection_timeout_max = "5s"\n`,
    )
    return [
      ...['--node-id', String(id), '--cluster-peers', peers.join(','), '--config', config],
      ...['--data-dir', this.dataDir(name), '--bind', this.endpoint(name)],
    ]
  }

  async startNode(id: number, more: readonly string[] = []): Promise<void> {
    const command = [...launcher('craton-server'), ...(await this.argumentsOf(id)), ...more]
    await this.launch(nameOf(id), command, { env: { ...process.env, ...this.#settings } }).printed()
  }

  /** As `stop`: once the node has the writes. */
  async stopNode(id: number, signal: NodeJS.Signals): Promise<void> {
    await this.stop(nameOf(id), signal)
  }

  /** As `kill`: at once. */
  async killNode(id: number, signal: NodeJS.Signals): Promise<void> {
    await this.kill(nameOf(id), signal)
  }

  freeze(id: number): void {
    this.signal(nameOf(id), 'SIGSTOP')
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
    await this.settled()
    return until(async () => {
      const status = await this.status()
      if (status.health !== 'healthy') throw new Error(status.why)
      return status
    })
  }
}

/** Ports whose successors are free as well. */
export const portPairs = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, () => freePortRange(2)))
