import { cpSync, existsSync, readdirSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import path from 'node:path'
import type { ExecutionContext } from 'ava'

import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { Client } from '../../src/client.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { readAnyNodeFile } from '../../src/node/members/node-file.js'
import { Loopback } from '../../src/testing/loopback.js'
import { TestCluster } from '../../src/testing/test-cluster.js'
import { until } from '../../src/testing/until.js'
import { machines } from './loopback-cluster.js'

const names = ['n1', 'n2', 'n3', 'n4', 'n5']

/** How a node is told where its cluster is. */
type Place = { readonly table: readonly string[] } | { readonly join: string } | 'alone'

/** Key-value nodes with a control plane, which a test founds, joins, moves and damages as an operator would. */
export class OperatedCluster extends TestCluster {
  readonly #hosts: Loopback
  readonly #more: Partial<NodeOptions>
  readonly #places = new Map<string, Place>()

  static async create(
    t: ExecutionContext,
    more: Partial<NodeOptions> = {},
  ): Promise<OperatedCluster> {
    const directory = await mkdtemp(path.join(diskTmpdir(), 'clustor-operated-'))
    const cluster = new OperatedCluster(directory, await Loopback.open(names.length), more)
    t.teardown(() => cluster.remove())
    return cluster
  }

  /** A cluster founded with a members table. */
  static async found(
    t: ExecutionContext,
    table = ['n1', 'n2', 'n3'],
    more: Partial<NodeOptions> = {},
  ): Promise<OperatedCluster> {
    const cluster = await OperatedCluster.create(t, more)
    await Promise.all(table.map((name) => cluster.run(name, { table })))
    await cluster.untilVoters('default', table.length)
    return cluster
  }

  private constructor(directory: string, hosts: Loopback, more: Partial<NodeOptions>) {
    super(directory, names, hosts)
    this.#hosts = hosts
    this.#more = more
  }

  get backup(): string {
    return path.join(this.directory, 'backup')
  }

  get running(): string[] {
    return names.filter((name) => this.isOpen(name))
  }

  override options(name: string, more: Partial<NodeOptions> = {}): NodeOptions {
    const { members = {}, ...common } = super.options(name, {
      machines,
      profile: 'wan',
      backupTo: this.backup,
      ...this.#more,
    })
    const place = this.#places.get(name) ?? 'alone'
    const own = { listen: this.listenOf(name), clientListen: this.endpoint(name) }
    if (place === 'alone') return { ...common, ...own, ...more }
    if ('join' in place) return { ...common, ...own, join: [this.listenOf(place.join)], ...more }
    const table = Object.entries(members).filter(([each]) => place.table.includes(each))
    return { ...common, members: Object.fromEntries(table), ...more }
  }

  /** Opens a node, by default as it was opened before. */
  async run(name: string, place?: Place, more: Partial<NodeOptions> = {}): Promise<void> {
    if (place !== undefined) this.#places.set(name, place)
    await this.open(name, more)
  }

  /** A node founds the cluster alone, and the others join it. */
  async grow(first: string, ...others: string[]): Promise<void> {
    await this.run(first, 'alone')
    for (const name of others) await this.run(name, { join: first })
    await this.untilVoters('default', others.length + 1)
    // A promotion survives a restart only once another entry has taken its commit index to disk.
    await this.node(first).cluster.resumeNode({ node: first })
    const indexOf = (name: string): number =>
      this.node(name).partition('_control')?.status().durableIndex ?? 0
    await until(() => new Set(this.running.map(indexOf)).size === 1)
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.running.map((name) => this.stop(name)))
  }

  /** The node listens at other ports when it is opened next. */
  move(name: string): Promise<void> {
    return this.#hosts.move(names.indexOf(name))
  }

  /** Resolves when the leaders of a partition and of `_control` have so many voters, all of which vote. */
  async untilVoters(
    partition: string,
    count: number,
    controlCount = this.running.length,
  ): Promise<void> {
    const has = (name: string, wanted: number): boolean => {
      const all = this.running.flatMap((each) => this.node(each).partition(name)?.status() ?? [])
      const voters = all.filter(
        (each) =>
          !each.abstains && each.voters.includes(each.replica) && each.voters.length === wanted,
      )
      return voters.length === wanted && voters.some(({ role }) => role === 'leader')
    }
    await until(() => has(partition, count) && has('_control', controlCount), {
      what: `${count} voters of ${partition}`,
    }).catch(async (cause: unknown) => {
      const reasons = await Promise.all(this.running.map((name) => this.node(name).why.reasons()))
      const said = [...reasons.flat().map(({ sentence }) => sentence), ...this.problems.map(String)]
      throw new Error([String(cause), ...said].join('\n'), { cause })
    })
    await Promise.all(this.running.map((name) => this.node(name).ready()))
  }

  /** Creates a partition with 50 keys, and waits until every running node has stored its placement. @returns its nodes. */
  async createFilled(partition: string, replicas: number): Promise<readonly string[]> {
    const { cluster } = this.node(this.running[0] ?? '')
    await cluster.createPartition({ partition, machine: 'key-value', replicas })
    await this.fill(partition)
    const knowsIt = (name: string): boolean =>
      readAnyNodeFile(this.dataDir(name))?.belonging?.partitions.some(
        (each) => each.name === partition,
      ) === true
    await until(() => this.running.every(knowsIt), { what: `every node to know ${partition}` })
    const rows = await cluster.partitions()
    return rows.find((row) => row.partition === partition)?.nodes ?? []
  }

  /** @returns the highest version written. */
  fill(partition: string, prefix = 'k', count = 50, through = this.running): Promise<number> {
    return this.ask(through, async (client) => {
      const puts = Array.from({ length: count }, (_, at) =>
        client.keyValue(partition).put(`${prefix}${at}`, 'v'),
      )
      return Math.max(...(await Promise.all(puts)).map(({ version }) => version))
    })
  }

  /** Takes a snapshot on every running node, and waits until its log has been compacted. */
  async compact(partition: string): Promise<void> {
    for (const name of this.running) {
      const replica = this.node(name).partition(partition)!
      await replica.read(() => null, { forward: true })
      const { firstIndex } = replica.status()
      await replica.snapshot()
      await until(async () => (await replica.compact()).firstIndex > firstIndex)
    }
  }

  /** A linearizable count. */
  count(partition: string, through = this.running, timeoutMs = 30_000): Promise<number> {
    return this.ask(through, (client) => client.keyValue(partition).count({}, { timeoutMs }))
  }

  async ask<Result>(
    through: readonly string[],
    run: (client: Client) => Promise<Result>,
  ): Promise<Result> {
    const endpoints = through.map((name) => this.endpoint(name))
    await using client = await Client.connect({ endpoints, requestTimeoutMs: 30_000 })
    return await run(client)
  }

  /** The partitions in a node's `damaged-<ms>` directories. */
  setAsideOn(name: string): string[] {
    const all = readdirSync(this.dataDir(name)).filter((each) => each.startsWith('damaged-'))
    return all.flatMap((each) => readdirSync(path.join(this.dataDir(name), each))).sort()
  }

  /** The names in a node's trash. */
  trashOf(name: string): string[] {
    const trash = path.join(this.dataDir(name), 'trash')
    return existsSync(trash) ? readdirSync(trash) : []
  }

  /** Copies one partition of a stopped node. @returns a function that puts the copy back. */
  keepPartition(name: string, partition: string): () => void {
    const [directory, copy] = [
      path.join(this.dataDir(name), partition),
      `${this.dataDir(name)}.${partition}`,
    ]
    cpSync(directory, copy, { recursive: true })
    return () => {
      this.wipe(name, partition)
      cpSync(copy, directory, { recursive: true })
    }
  }

  /** Resolves with the sentence of a reason, once a node gives it. */
  untilReason(name: string, code: string): Promise<string> {
    return until(async () => (await this.node(name).why.reasons(code))[0]?.sentence, {
      what: `${code} on ${name}`,
    })
  }
}
