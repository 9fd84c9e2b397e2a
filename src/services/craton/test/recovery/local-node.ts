import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { forceNodeRecovery } from 'clustor'
import type { StopMode } from 'clustor'
import { freePorts, until } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'
import { createArchive } from '../../backup/archive.js'
import { forgetErased } from '../../backup/forget.js'
import { readRemovals } from '../../backup/key-files.js'
import type { Restored } from '../../backup/restore.js'
import { restore } from '../../backup/restore.js'
import { readSource } from '../../backup/source.js'
import { stream } from '../../backup/stream.js'
import type { NewEvent } from '../../index.js'
import { CratonClient } from '../../index.js'
import { loadConfig } from '../../server/config/config.js'
import { runServer } from '../../server/server.js'
import type { Services } from '../../server/services.js'
import type { Owner } from '../process/harness.js'

type Settings = Readonly<Record<string, string>>

/** A node in the test's own process, in a folder that also takes its backups. */
export class LocalNode {
  readonly folder: string
  readonly directory: string
  readonly endpoint: string
  readonly clusterAddress: string
  readonly client: CratonClient
  settings: Settings = {}
  readonly #faults: Error[] = []
  #services: Services | null = null
  #stop: () => Promise<void> = () => Promise.resolve()

  /** A node alone that serves. */
  static async start(owner: Owner, settings: Settings = {}): Promise<LocalNode> {
    const [node] = (await LocalNode.startCluster(owner, 1, settings)) as [LocalNode]
    return node
  }

  static async startCluster(
    owner: Owner,
    count: number,
    settings: Settings = {},
  ): Promise<LocalNode[]> {
    const folder = await mkdtemp(path.join(diskTmpdir(), 'craton-'))
    const ports = await freePorts(count * 2)
    const nodes = Array.from(
      { length: count },
      (_, at) => new LocalNode(folder, `node${at + 1}`, ports.splice(0, 2)),
    )
    owner.teardown(async () => {
      await Promise.all(nodes.map((node) => node.stop()))
      await rm(folder, { recursive: true, force: true })
    })
    for (const [at, node] of nodes.entries()) {
      const peers = nodes.filter((other) => other !== node).map((other) => other.clusterAddress)
      const membership = {
        CRATON_SERVER_NODE_ID: String(at + 1),
        CRATON_SERVER_CLUSTER_PEERS: peers.join(),
        // No node may lose its leader because the machine is busy.
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '3s',
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '4s',
      }
      node.settings = { ...(count > 1 && membership), ...settings }
    }
    await Promise.all(nodes.map((node) => node.start()))
    return nodes
  }

  private constructor(folder: string, name: string, [api, cluster]: readonly number[]) {
    this.folder = folder
    this.directory = path.join(folder, name)
    this.endpoint = `http://127.0.0.1:${String(api)}`
    this.clusterAddress = `127.0.0.1:${String(cluster)}`
    this.client = new CratonClient({ endpoints: [this.endpoint] })
  }

  get services(): Services {
    if (this.#services === null) throw new Error('the node does not serve')
    return this.#services
  }

  start(): Promise<void> {
    const environment = {
      CRATON_LOG_LEVEL: 'error',
      CRATON_STORAGE_DATA_DIR: this.directory,
      CRATON_SERVER_BIND_ADDRESS: new URL(this.endpoint).host,
      CRATON_SERVER_CLUSTER_ADDRESS: this.clusterAddress,
      CRATON_SERVER_HTTP_ADDRESS: '127.0.0.1:0',
      CRATON_TELEMETRY_METRICS_ADDRESS: '127.0.0.1:0',
      ...this.settings,
    }
    return new Promise((resolve, reject) => {
      let stop: (mode: StopMode) => void = () => undefined
      const fail = (thrown: unknown): void => {
        const error = thrown instanceof Error ? thrown : new Error(String(thrown))
        this.#faults.push(error)
        reject(error)
      }
      const running = runServer(loadConfig(undefined, environment, {}), {
        isForced: false,
        stopped: new Promise((resolve) => (stop = resolve)),
        onServing: (services) => {
          this.#services = services
          resolve()
        },
        onFault: fail,
      }).catch(fail)
      this.#stop = () => {
        stop('halt')
        return running
      }
    })
  }

  /** @throws what would have ended the process of a server. */
  async stop(): Promise<void> {
    this.#services = null
    this.client.close()
    await this.#stop()
    for (const fault of this.#faults.splice(0)) throw fault
  }

  /** What `clustor recover force` does to a stopped node. */
  async force(): Promise<void> {
    await forceNodeRecovery(path.join(this.directory, 'wal'))
  }

  /** @returns the archive. */
  async snapshot(name = 'backup', position?: number): Promise<string> {
    const archive = path.join(this.folder, `${name}.tar.gz`)
    await createArchive(this.directory, archive, position)
    return archive
  }

  /** Ships the log as `craton-backup stream --once` does. @returns the destination. */
  async ship(name = 'shipped'): Promise<string> {
    const destination = path.join(this.folder, name)
    await stream({
      source: path.join(this.directory, 'log'),
      destination,
      maxLag: '1h',
      once: true,
    })
    return destination
  }

  /** Stops the node, restores a backup into its directory, and starts it. */
  async restore(source: string): Promise<Restored> {
    await this.stop()
    const restored = await restore({ source, dataDirectory: this.directory })
    await this.start()
    return restored
  }

  /** What `craton-backup forget` does. */
  async forget(backup: string): Promise<number | null> {
    return forgetErased(await readRemovals(await readSource(this.directory)), backup)
  }

  /** Appends one event to each of the streams, together. @returns the last position. */
  async append(...streams: string[]): Promise<number> {
    const events = streams.map((subject): NewEvent => ({ subject, type: 'Added' }))
    return Number((await this.client.append({ events })).position)
  }

  /** The stream of each event. */
  async subjects(): Promise<string[]> {
    return (await this.client.read()).map(({ subject }) => subject)
  }

  async origin(): Promise<string> {
    const checkpoint = await (await this.client.request('GET', '/v1/log/checkpoint')).text()
    return checkpoint.split('\n')[0] ?? ''
  }

  /** Erases a stream, and waits for the job. */
  async erase(stream: string): Promise<void> {
    const { job } = await this.client.erase(stream)
    await until(async () => (await this.client.job(job)).state === 'done')
  }

  /** Stops the node, and deletes all that it has but the master key. */
  async loseDisk(): Promise<void> {
    await this.stop()
    const file = path.join(this.directory, 'meta/master.key')
    const key = await readFile(file)
    await rm(this.directory, { recursive: true })
    await mkdir(path.dirname(file), { recursive: true })
    await writeFile(file, key, { mode: 0o600 })
  }

  async deleteSetAside(): Promise<void> {
    const names = (await readdir(this.directory)).filter((name) => name.startsWith('damaged-'))
    for (const name of names) await rm(path.join(this.directory, name), { recursive: true })
  }
}
