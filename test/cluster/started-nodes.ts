import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { freeAddresses } from '../support/free-addresses.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { clustor, startCommand } from './command.js'
import type { Ended } from './command.js'

export const names = ['n1', 'n2', 'n3', 'n4'] as const
export type Name = (typeof names)[number]
export const rowCount = 50

export interface PartitionView {
  readonly role: string
  readonly leader: string | null
  readonly configuration: { readonly incoming: readonly number[] }
}

/** Nodes started with `clustor start`, each with the table of members that it is given. */
export class StartedNodes {
  readonly #directory: string
  readonly #flags: readonly string[]
  readonly #addresses: string[]
  readonly #running = new Map<Name, ChildProcess>()

  /** @param flags for `clustor start` of every node. */
  static async create(t: ExecutionContext, flags: readonly string[] = []): Promise<StartedNodes> {
    const addresses = await freeAddresses(2 * names.length)
    const nodes = new StartedNodes(temporaryDirectory(t), addresses, flags)
    t.teardown(async () => {
      for (const name of names) await nodes.kill(name)
    })
    return nodes
  }

  private constructor(directory: string, addresses: readonly string[], flags: readonly string[]) {
    this.#flags = flags
    this.#directory = directory
    this.#addresses = [...addresses]
  }

  endpoint(name: Name): string {
    return this.#addresses[2 * names.indexOf(name) + 1] ?? ''
  }

  /** Where a node listens for the others. */
  listenOf(name: Name): string {
    return this.#addresses[2 * names.indexOf(name)] ?? ''
  }

  /** The node listens at other ports when it is started next. */
  async move(name: Name): Promise<void> {
    this.#addresses.splice(2 * names.indexOf(name), 2, ...(await freeAddresses(2)))
  }

  /** Resolves when the node takes part in its partitions.
   *  @param among the table of members that it is given, or what `--join` says. */
  async start(name: Name, among: readonly Name[] | string): Promise<void> {
    const where =
      typeof among === 'string'
        ? [
            `--join=${among}`,
            `--listen=${this.listenOf(name)}`,
            `--client-listen=${this.endpoint(name)}`,
          ]
        : [`--members=${this.#tableOf(among)}`]
    const child = startCommand([
      'start',
      '--json',
      '--cluster=grown',
      `--node-id=${name}`,
      `--data-dir=${this.dataDir(name)}`,
      ...where,
      '--admin-listen=none',
      '--segment-bytes=1MiB',
      '--durability=group',
      ...this.#flags,
    ])
    this.#running.set(name, child)
    child.stderr?.pipe(process.stderr)
    const lines = createInterface({ input: child.stdout ?? process.stdin })
    const [said] = (await Promise.race([once(lines, 'line'), once(child, 'exit')])) as unknown[]
    if (typeof said !== 'string') throw new Error(`${name} ended with ${String(said)}`)
  }

  async kill(name: Name, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const child = this.#running.get(name)
    this.#running.delete(name)
    if (child === undefined || child.exitCode !== null) return
    const gone = once(child, 'exit')
    child.kill(signal)
    await gone
  }

  /** Resolves when a node that waits for its cluster can be reached. */
  async untilWaiting(name: Name): Promise<void> {
    const isThere = (): Promise<boolean> =>
      this.ask([name], (client) => client.status()).then(
        () => true,
        () => false,
      )
    while (!(await isThere())) await new Promise((resolve) => setTimeout(resolve, 50))
  }

  /** Runs a command against some nodes. */
  command(words: readonly string[], of: readonly Name[] = names): Promise<Ended> {
    const endpoints = of.map((name) => this.endpoint(name)).join(',')
    return clustor([...words, '--endpoints', endpoints])
  }

  dataDir(name: Name): string {
    return join(this.#directory, name)
  }

  /** Removes everything that a node has, or one partition of it. */
  wipe(name: Name, partition = ''): void {
    rmSync(join(this.dataDir(name), partition), { recursive: true })
  }

  /** Copies the data directory of a node that does not run; what it returns puts the copy in its place. */
  keepCopy(name: Name): () => void {
    const copy = `${this.dataDir(name)}.copy`
    // Node.js copies no sockets.
    const filter = (source: string): boolean => !source.endsWith('.sock')
    cpSync(this.dataDir(name), copy, { recursive: true, filter })
    return () => {
      this.wipe(name)
      cpSync(copy, this.dataDir(name), { recursive: true })
    }
  }

  /** Runs something with a client of some nodes. */
  async ask<Result>(
    of: readonly Name[],
    run: (client: Client) => Promise<Result>,
  ): Promise<Result> {
    const endpoints = of.map((name) => this.endpoint(name))
    const client = await Client.connect({ endpoints, requestTimeoutMs: 20_000 })
    try {
      return await run(client)
    } finally {
      await client.close()
    }
  }

  #tableOf(table: readonly Name[]): string {
    return table.map((each) => `${each}=${this.listenOf(each)}/${this.endpoint(each)}`).join(',')
  }

  status(name: Name): Promise<PartitionView> {
    return this.ask([name], async (client) => {
      return (await client.status({ partition: 'default' })) as PartitionView
    })
  }

  /** Resolves when a node is back as one of three voters, under another id than it had. */
  async untilReplaced(name: Name, before: number): Promise<void> {
    for (;;) {
      // Between its two lives it does not listen.
      const seen = await this.status(name).catch(() => null)
      const voters = seen?.configuration.incoming ?? []
      if (voters.length === 3 && !voters.includes(before)) return
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }

  /** Resolves when a node sees so many voters. */
  async untilVoters(name: Name, count: number): Promise<PartitionView> {
    for (;;) {
      const seen = await this.status(name)
      if (seen.configuration.incoming.length === count) return seen
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }
}

export async function writeRows(client: Client, prefix = 'k'): Promise<void> {
  const store = client.keyValue('default')
  const rows = Array.from({ length: rowCount }, (_, at) => store.put(`${prefix}${at}`, `v${at}`))
  await Promise.all(rows)
}

export async function countRows(client: Client): Promise<number> {
  let count = 0
  for await (const _ of client.keyValue('default').scan()) count += 1
  return count
}
