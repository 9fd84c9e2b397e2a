import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { KeyValueClient } from '../../src/client.js'
import { Client } from '../../src/client.js'
import type { TlsSettings } from '../../src/security.js'
import type { NodeAddresses } from '../../src/cli/dev/dev-cluster.js'
import { DevCluster } from '../../src/cli/dev/dev-cluster.js'
import { waitForLeader } from '../../src/cli/cluster-view.js'
import { countingFlag } from './collections.js'
import { measureLoad } from './measure-load.js'
import type { LoadedSystem, LoadSample, LoadShape } from './systems.js'

export const defaultKeyCount = 10_000

const partition = 'default'
/** Concurrent puts that store the keys before the first get. */
const fillClients = 64
/** A cluster that has no leader by then has failed. */
const readyTimeoutMs = 20_000

/** How the three nodes run and how they are loaded. */
export interface ClustorPlan {
  /** The system's name in reports; `clustor` by default. */
  readonly name?: string
  readonly directory: string
  readonly addresses: readonly NodeAddresses[]
  readonly nodeFlags: readonly string[]
  /** Connections of the loading process; the clients share them. */
  readonly connections: number
  /** The loading process shows these certificates. */
  readonly identity?: TlsSettings
  /** Distinct keys that the clients write in turn; 10,000 by default. */
  readonly keyCount?: number
}

const collectionsFileOf = ({ directory }: ClustorPlan): string => join(directory, 'collections')

/** Three node processes on loopback, loaded from this process through `clustor/client`. */
export class ClustorSystem implements LoadedSystem {
  readonly name: string
  readonly #cluster: DevCluster
  readonly #plan: ClustorPlan
  readonly #clients: Client[] = []
  readonly #keys: readonly string[]
  #isFilled = false
  #insertedCount = 0

  private constructor(cluster: DevCluster, plan: ClustorPlan) {
    this.#cluster = cluster
    this.#plan = plan
    this.name = plan.name ?? 'clustor'
    this.#keys = Array.from(
      { length: plan.keyCount ?? defaultKeyCount },
      (_, position) => `k${String(position).padStart(8, '0')}`,
    )
  }

  static async start(plan: ClustorPlan, signal: AbortSignal): Promise<ClustorSystem> {
    const lines: string[] = []
    const failed = new AbortController()
    const cluster = new DevCluster({
      cluster: 'bench',
      directory: plan.directory,
      addresses: plan.addresses,
      nodeFlags: plan.nodeFlags,
      execArgv: [countingFlag(collectionsFileOf(plan))],
      ephemeral: true,
      onLine: (name, line) => lines.push(`${name}: ${line}`),
      onExit: (name, how) => {
        failed.abort(new Error(`node ${name} ended (${how})\n${lines.slice(-20).join('\n')}`))
      },
    })
    const system = new ClustorSystem(cluster, plan)
    cluster.startAll()
    try {
      await waitForLeader(
        cluster.endpoints,
        partition,
        AbortSignal.any([signal, failed.signal, AbortSignal.timeout(readyTimeoutMs)]),
        plan.identity,
      )
    } catch (error) {
      await system.stop()
      throw error
    }
    return system
  }

  get pids(): readonly number[] {
    return this.#cluster.pids
  }

  loaderOf(): string {
    return 'clustor/client'
  }

  async load(shape: LoadShape, signal: AbortSignal): Promise<LoadSample> {
    const stores = await this.connect(Math.min(this.#plan.connections, shape.clients), signal)
    const value = Buffer.alloc(shape.payloadBytes, 'x')
    const isGet = shape.load === 'get'
    if (isGet && !this.#isFilled) await this.#fill(value, signal)
    let sent = 0
    const request = (client: number): Promise<unknown> => {
      const store = stores[client % stores.length]
      const key = shape.load === 'insert' ? this.#newKey() : this.#keys[sent++ % this.#keys.length]
      if (store === undefined || key === undefined) throw new Error('no connection or no key')
      return isGet ? store.get(key) : store.put(key, value)
    }
    const servers = { pids: this.pids, collectionsFile: collectionsFileOf(this.#plan) }
    return measureLoad(shape, request, servers, signal)
  }

  /** So many connections to the cluster, those of earlier loads among them. */
  async connect(count: number, signal: AbortSignal): Promise<readonly KeyValueClient[]> {
    while (this.#clients.length < count) {
      const { identity } = this.#plan
      const { endpoints } = this.#cluster
      this.#clients.push(await Client.connect({ endpoints, identity, signal }))
    }
    return this.#clients.slice(0, count).map((client) => client.keyValue(partition))
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
    await this.#cluster.stopAll()
    await rm(this.#plan.directory, { recursive: true, force: true })
  }

  /** Multiples of a prime give keys in no order. */
  #newKey(): string {
    return `n${String((this.#insertedCount++ * 7_919) % 99_999_989).padStart(8, '0')}`
  }

  /** Stores every key, so that each get returns a value. */
  async #fill(value: Uint8Array, signal: AbortSignal): Promise<void> {
    const [store] = await this.connect(1, signal)
    const keys = this.#keys.values()
    const putRemaining = async (): Promise<void> => {
      for (const key of keys) {
        signal.throwIfAborted()
        await store?.put(key, value)
      }
    }
    await Promise.all(Array.from({ length: fillClients }, putRemaining))
    this.#isFilled = true
  }
}
