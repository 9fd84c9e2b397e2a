import { rmSync } from 'node:fs'
import path from 'node:path'

import type { Client } from '../../src/client.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import type { Ended } from '../../src/testing.js'
import type { Command, Host } from './host.js'
import type { Journal } from './journal.js'
import { deadlineMs, eventually, expect, Violation } from './violation.js'

/** The configuration of a node. */
export interface NodeSettings {
  listen: string
  clientListen: string
  zone: string
  /** How its command line finds the cluster. A `lone` node has neither a table nor `--join`. */
  discovery: 'table' | 'lone' | 'join' | 'invitation'
}

/** Four members and a successor need five client addresses; the sixth lets one of them move. */
export const endpointCount = 6

/** The `clustor start` processes of one seed, and the commands that run against them. */
export class Nodes {
  /** Every client address that a node can have, so that clients outlive changes of membership. */
  readonly endpoints: readonly string[]
  readonly directory: string
  readonly host: Host
  readonly #journal: Journal
  readonly #settings = new Map<string, NodeSettings>()
  readonly #processes = new Map<string, Command>()
  readonly #paused = new Set<string>()
  readonly #founders = new Map<string, NodeSettings>()
  #nodeCount = 0
  #clusterCount = 1
  #isClosed = false

  constructor(host: Host, journal: Journal, directory: string, endpoints: readonly string[]) {
    this.host = host
    this.#journal = journal
    this.directory = directory
    this.endpoints = endpoints
  }

  /** The nodes that belong to the cluster or are about to, oldest first. */
  get names(): string[] {
    return [...this.#settings.keys()]
  }

  /** The nodes that are neither stopped nor paused. */
  get responsive(): string[] {
    return this.names.filter((name) => this.#processes.has(name) && !this.#paused.has(name))
  }

  /** The name of the next node to be added. */
  get nextName(): string {
    return `n${this.#nodeCount + 1}`
  }

  get cluster(): string {
    return `shop${this.#clusterCount}`
  }

  get backupDir(): string {
    return path.join(this.directory, `backup-${this.cluster}`)
  }

  dataDir(name: string): string {
    return path.join(this.directory, name)
  }

  settings(name: string): NodeSettings {
    const settings = this.#settings.get(name)
    if (settings === undefined) throw new Error(`there is no node ${name}`)
    return settings
  }

  /** Configures a node under an unused name, without starting it. */
  async add(discovery: NodeSettings['discovery']): Promise<string> {
    const name = this.nextName
    this.#nodeCount += 1
    const settings = { listen: '', clientListen: '', zone: '', discovery }
    this.#settings.set(name, settings)
    if (discovery === 'table') this.#founders.set(name, settings)
    await this.readdress(name)
    return name
  }

  /** Gives a node other addresses for its next start. */
  async readdress(name: string): Promise<void> {
    const [listen = ''] = await this.host.freeAddresses(1)
    const used = [...this.#settings.values()].map(({ clientListen }) => clientListen)
    const clientListen = this.endpoints.find((address) => !used.includes(address))
    Object.assign(this.settings(name), { listen, clientListen })
  }

  /** Nodes added from here on form a cluster with another name and another backup directory. */
  renameCluster(): void {
    this.#clusterCount += 1
  }

  /** Resolves when the node answers clients, which may be before it has found its cluster. */
  async start(name: string): Promise<void> {
    this.launch(name)
    await eventually(`${name} answers after its start`, () => {
      this.assertNoneExited()
      return this.ask([name], (client) => client.status())
    })
  }

  /** Starts the process of a node, and does not wait for it. */
  launch(name: string): void {
    if (this.#isClosed) throw new Violation('the seed has ended')
    const flags = this.#flagsOf(name)
    this.#journal.write('operator', `start ${flags.join(' ')}`)
    const onOutput = (text: string): void => {
      if (!this.#isClosed) this.#journal.write(name, text)
    }
    const words = ['start', ...this.host.startFlags, ...flags]
    this.#processes.set(name, this.host.run(words, { onOutput }))
  }

  async stop(name: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const running = this.#processes.get(name)
    if (running === undefined) return
    this.#journal.write('operator', `${signal} ${name}`)
    this.#processes.delete(name)
    running.signal(signal)
    try {
      if (signal === 'SIGKILL') return
      await eventually(`${name} exits`, () => expect(running.ending() !== null, 'it still runs'))
    } finally {
      await kill(running)
    }
  }

  /** Kills a node for good and deletes its data. */
  async discard(name: string): Promise<void> {
    await this.stop(name, 'SIGKILL')
    this.wipe(name)
    // Its row stays in the members table, which must not list the address that another node takes.
    const [unused = ''] = await this.host.freeAddresses(1)
    this.settings(name).clientListen = unused
    this.#settings.delete(name)
  }

  /** Deletes the data directory of a stopped node, or one partition in it. */
  wipe(name: string, partition = ''): void {
    this.#journal.write('operator', `delete ${path.join(name, partition)}`)
    rmSync(path.join(this.dataDir(name), partition), { recursive: true, force: true })
  }

  pause(name: string): void {
    this.#journal.write('operator', `SIGSTOP ${name}`)
    this.#paused.add(name)
    this.#processes.get(name)?.signal('SIGSTOP')
  }

  resume(name: string): void {
    this.#journal.write('operator', `SIGCONT ${name}`)
    this.#paused.delete(name)
    this.#processes.get(name)?.signal('SIGCONT')
  }

  /** The nodes that have exited without being stopped. */
  get exited(): string[] {
    return this.names.filter((name) => (this.#processes.get(name)?.ending() ?? null) !== null)
  }

  /** @throws Violation if a node has exited without being stopped. */
  assertNoneExited(): void {
    const [name] = this.exited
    if (name === undefined) return
    const ending = this.#processes.get(name)!.ending()
    throw new Violation(`${name} exited with ${ending}: ${this.exitMessageOf(name)}`)
  }

  /** The last line of a node that has exited without being stopped; empty for any other node. */
  exitMessageOf(name: string): string {
    if (!this.exited.includes(name)) return ''
    return this.#processes.get(name)!.stderr().trim().split('\n').at(-1) ?? ''
  }

  /** Runs a function with a short-lived client of the given nodes. */
  async ask<Result>(
    names: readonly string[],
    use: (client: Client) => Promise<Result>,
  ): Promise<Result> {
    const client = await this.host.connect({ endpoints: this.#endpointsOf(names) })
    try {
      return await use(client)
    } finally {
      await client.close()
    }
  }

  /** The replicas that are open on a node, including that of `_control`. */
  replicas(name: string): Promise<PartitionStatus[]> {
    return this.ask([name], async (client) => {
      const options = { timeoutMs: 3_000 }
      const node = await client.status<{ partitions: PartitionStatus[] }>(options)
      const control = await client.status({ ...options, partition: '_control' })
      const others = node.partitions.filter(({ partition }) => partition !== '_control')
      return [control as PartitionStatus, ...others]
    })
  }

  /** Runs `clustor` with the responsive nodes as endpoints. An exit code other than 0 is no error. */
  async command(...words: readonly string[]): Promise<Ended> {
    const endpoints = this.#endpointsOf(this.responsive).join()
    const env = endpoints === '' ? {} : { CLUSTOR_ENDPOINTS: endpoints }
    const running = this.host.run(words, { env })
    const timer = setTimeout(() => running.signal('SIGKILL'), deadlineMs)
    const ended = await running.finish()
    clearTimeout(timer)
    this.#journal.write('operator', `clustor ${words.join(' ')}: exit code ${ended.code}`)
    this.#journal.write('clustor', ended.stdout + ended.stderr)
    return ended
  }

  /** Kills all nodes. The signals are sent before the call returns. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#processes.values()].map(kill))
  }

  protected directoryFlags(name: string): string[] {
    return [`--data-dir=${this.dataDir(name)}`, `--backup-to=${this.backupDir}`]
  }

  #endpointsOf(names: readonly string[]): string[] {
    return names.map((name) => this.settings(name).clientListen)
  }

  #flagsOf(name: string): string[] {
    const { zone } = this.settings(name)
    return [
      `--node-id=${name}`,
      ...this.#discoveryFlags(name),
      ...(zone === '' ? [] : [`--zone=${zone}`]),
      `--cluster=${this.cluster}`,
      ...this.directoryFlags(name),
    ]
  }

  /** Like an operator, this keeps the addresses in `--members` and `--join` up to date. */
  #discoveryFlags(name: string): string[] {
    const { listen, clientListen, discovery } = this.settings(name)
    const others = this.names.filter((other) => other !== name)
    if (discovery === 'table' && others.some((other) => this.#founders.has(other))) {
      const rows = [...this.#founders].map(
        ([node, at]) => `${node}=${at.listen}/${at.clientListen}`,
      )
      return [`--members=${rows.join()}`]
    }
    const own = [`--listen=${listen}`, `--client-listen=${clientListen}`]
    if (discovery === 'lone' || others.length === 0) return own
    if (discovery === 'invitation') return [...own, '--join=invitation']
    return [...own, `--join=${others.map((other) => this.settings(other).listen).join()}`]
  }
}

function kill(command: Command): Promise<unknown> {
  command.signal('SIGKILL')
  return command.finish()
}
