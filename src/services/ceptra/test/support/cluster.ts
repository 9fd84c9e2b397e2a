import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { ProcessCluster, until } from 'clustor/testing'
import type { Ended } from 'clustor/testing'
import { clientOf } from '../../cli/server.js'
import type { CeptraClient } from '../../client.js'
import { createIdentities, issueForeign } from './identities.js'
import type { Environment } from './run.js'
import { launcher, patientElections, run } from './run.js'

interface ClusterOptions {
  readonly name?: string
  /** Of the nodes `n1`, `n2`, …; three unless said. */
  readonly count?: number
  /** Certificates with SPIFFE names as a service mesh gives them, and TLS on the admin ports. */
  readonly isForeign?: boolean
  readonly env?: Environment
}

/** Real processes, started with the variables of the runbook, that tests kill and start again. */
export class Cluster extends ProcessCluster {
  readonly #variables = new Map<string, Environment>()

  /** Makes certificates and variables, and starts nothing. */
  static async create(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
    const { name, count = 3, isForeign = false, env } = options
    const names = Array.from({ length: count }, (_, at) => `n${at + 1}`)
    const cluster = new Cluster(await Cluster.prepare({ owner: t, names }))
    const issue = isForeign ? null : await createIdentities(cluster.directory, name)
    for (const node of names) {
      const own = await (issue?.('node', node) ?? issueForeign(cluster.directory, node))
      cluster.#variables.set(node, {
        ...(isForeign ? { CEPTRA_NODE_ID: node, CEPTRA_ADVERTISE_HOST: '127.0.0.1' } : {}),
        CEPTRA_ADMIN_BIND: `${isForeign ? '0.0.0.0' : '127.0.0.1'}:${cluster.port(node)}`,
        CEPTRA_RAFT_BIND: cluster.listenOf(node),
        CEPTRA_CONTROL_PLANE_URL: `${isForeign ? 'https' : 'http'}://${cluster.endpoint(node)}`,
        CEPTRA_DATA_DIR: cluster.dataDir(node),
        CEPTRA_TLS_IDENTITY_CERT: `${own}/cert.pem`,
        CEPTRA_TLS_IDENTITY_KEY: `${own}/key.pem`,
        CEPTRA_TLS_TRUST_BUNDLE: `${own}/ca.pem`,
        ...(count > 1 ? patientElections : {}),
        ...env,
      })
    }
    return cluster
  }

  static async start(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await Cluster.create(t, options)
    await cluster.startNodes(cluster.names)
    await cluster.settled()
    return cluster
  }

  env(name = 'n1'): Environment {
    return this.#variables.get(name) ?? {}
  }

  url(name = 'n1'): string {
    return this.env(name)['CEPTRA_CONTROL_PLANE_URL'] ?? ''
  }

  /** For one node, or for all. */
  client(name?: string): CeptraClient {
    const server = (name === undefined ? this.names : [name]).map((each) => this.url(each)).join()
    return clientOf({
      server,
      identity: path.dirname(this.env(name)['CEPTRA_TLS_IDENTITY_CERT'] ?? ''),
    })
  }

  /** Runs a command as on the machine of a node, in the folder of the cluster. */
  run(name: string, command: string): Promise<Ended> {
    return run(command, { env: this.env(name), cwd: this.directory })
  }

  /** The same for one that must succeed. @returns its output. */
  async must(name: string, command: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(name, command)
    if (code !== 0) throw new Error(`${command} ended with ${code}: ${stdout}${stderr}`)
    return stdout
  }

  write(file: string, content: string | object): Promise<void> {
    return writeFile(
      this.path(file),
      typeof content === 'string' ? content : JSON.stringify(content),
    )
  }

  /** @param options.peers the nodes that it is told of; without any it is standalone. */
  spawn(name: string, { peers = this.names, env = {} } = {}): void {
    const addresses = peers.map((peer) => `${peer}=${this.env(peer)['CEPTRA_RAFT_BIND'] ?? ''}`)
    const flags = [
      launcher,
      'start',
      '--end-with-stdin',
      `--role=${peers.length === 0 ? 'standalone' : 'auto'}`,
    ]
    this.launch(name, [process.execPath, ...flags], {
      // CI preloads a library that skips syncs.
      env: {
        LD_PRELOAD: process.env['LD_PRELOAD'],
        ...this.env(name),
        CEPTRA_PEER_RAFT_ADDRS: addresses.join(),
        ...env,
      },
    })
  }

  /** Starts nodes, and resolves when they are ready. */
  async startNodes(
    names: readonly string[],
    options?: Parameters<Cluster['spawn']>[1],
  ): Promise<void> {
    for (const name of names) this.spawn(name, options)
    for (const name of names) await this.ready(name)
  }

  async ready(name: string): Promise<void> {
    await until(() => this.client(name).get('/readyz'))
  }

  /** Resolves when all nodes vote everywhere, know each other's addresses, and have what is committed. Readiness promises less. */
  async whole(): Promise<void> {
    const { length } = this.names
    for (const name of this.names) {
      await until(async () => {
        const { nodes, control, partitions } = await this.client(name).state()
        const groups = [
          Object.keys(nodes),
          control.voters,
          ...partitions.map(({ voters }) => voters),
        ]
        return groups.every((group) => group.length === length)
      })
    }
    await this.settled()
  }

  /** The node that leads `p0`. */
  leader(): Promise<string> {
    return until(async () => (await this.client().state()).partitions[0]?.leader)
  }

  /** Makes a node the leader of a partition. It stays so only until the machine stalls for an election timeout. */
  async transfer(partition: string, to: string): Promise<void> {
    const body = { partition, target_replica_id: to }
    await until(() => this.client(to).post('/admin/transfer-leader', body))
    await this.settled()
  }

  /** How many events a node has taken in all its partitions. */
  async taken(name?: string): Promise<number> {
    const { partitions } = await this.client(name).state()
    return partitions.reduce((sum, { taken }) => sum + taken, 0)
  }
}
