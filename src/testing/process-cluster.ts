import type { ChildProcess } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'

import { diskTmpdir } from '../os/disk-tmpdir.js'
import { Client } from '../client/client.js'
import { ClustorError } from '../base/errors.js'
import { localSocketOf } from '../node/serve/directory-claim.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { findDisagreement, lags } from './agreement.js'
import type { ReplicaView } from './agreement.js'
import { Layout } from './layout.js'
import type { Hosts } from './layout.js'
import { PortRanges } from './port-ranges.js'
import { TestProcess } from './test-process.js'
import type { ProcessOptions } from './test-process.js'
import { until } from './until.js'

/** The test that a cluster ends with; the context of an ava test is one. */
export interface TestOwner {
  /** Registers a function to run when the test ends; the cluster removes itself in it. */
  teardown(end: () => Promise<void>): void
  /** When this is false at the end, `log` gets the standard error of the processes. */
  readonly passed?: boolean
  /** Receives the end of each process's standard error if the test failed. */
  log?(text: string): void
}

/** What `ProcessCluster.prepare` takes. */
export interface ProcessClusterOptions {
  /** The nodes that get ports. Default: `n1`, `n2`, `n3`. */
  readonly names?: readonly string[]
  /** Without one, the caller calls `remove`. */
  readonly owner?: TestOwner
  /** Where the cluster makes its temporary directory; it must be on a disk. Default: `diskTmpdir()` of `clustor/service`. */
  readonly parentDirectory?: string
  /** A directory to use instead of a temporary one. `remove` leaves it. */
  readonly directory?: string
  /** The `dataDir` of `Node.open` within a node's data directory. Default: that directory itself. */
  readonly engineDirectory?: string
  /** Where the nodes listen, if not on their ports of loopback. */
  readonly hosts?: Hosts
}

/** The directory and ports of a cluster that has no processes yet. */
export interface PreparedCluster extends ProcessClusterOptions {
  /** The node names, in the order of their port ranges. */
  readonly names: readonly string[]
  /** The directory that holds each node's data directory. */
  readonly directory: string
  /** Whether `prepare` created the directory, in which case `remove` deletes it. */
  readonly isTemporary: boolean
  /** Twelve loopback ports for each node, which were free when they were chosen. */
  readonly ports: PortRanges
}

const clusterKeys = keysOf<ProcessClusterOptions>({
  names: 0,
  owner: 0,
  parentDirectory: 0,
  directory: 0,
  engineDirectory: 0,
  hosts: 0,
})
/** How much of a process's standard error a failed test prints. */
const loggedCharactersMax = 2_000

/** The nodes of a program that is built on clustor, as processes that a test starts, pauses, stops and kills. A subclass adds the
 *  program's command lines and clients. */
export class ProcessCluster extends Layout {
  readonly #prepared: PreparedCluster
  readonly #started: { readonly name: string; readonly process: TestProcess }[] = []
  readonly #paused = new WeakSet<TestProcess>()
  #isRemoved = false

  /** Makes a directory and draws twelve ports for each node, so that tests can run side by side. */
  static async prepare(options: ProcessClusterOptions = {}): Promise<PreparedCluster> {
    warnUnknown('ProcessCluster.prepare', options, clusterKeys)
    const { names = ['n1', 'n2', 'n3'], parentDirectory = diskTmpdir() } = options
    const ports = await PortRanges.draw(names.length)
    const directory =
      options.directory ?? (await mkdtemp(path.join(parentDirectory, 'clustor-test-')))
    return { ...options, names, directory, isTemporary: options.directory === undefined, ports }
  }

  /** Takes the result of `prepare`, and registers `remove` with its owner. Starts no process. */
  constructor(prepared: PreparedCluster) {
    super(prepared.directory, prepared.names, prepared.hosts ?? prepared.ports)
    this.#prepared = prepared
    const { owner } = prepared
    owner?.teardown(() => {
      if (owner.passed === false) owner.log?.(this.log)
      return this.remove()
    })
  }

  /** The nodes whose process has not ended. */
  get running(): string[] {
    return this.names.filter((name) => this.isRunning(name))
  }

  /** The end of what each process has written to standard error. */
  get log(): string {
    return this.#started
      .filter(({ process }) => process.stderr !== '')
      .map(({ name, process }) => `${name}: ${process.stderr.slice(-loggedCharactersMax)}`)
      .join('\n')
  }

  /** A path within the cluster's directory. */
  path(...parts: readonly string[]): string {
    return path.join(this.directory, ...parts)
  }

  /** One of a node's ports: offset 0 is that of `endpoint`, 1 that of `listenOf`, and 2 to 11 are the program's to use. */
  port(name: string, offset = 0): number {
    return this.#prepared.ports.firstPort(this.names.indexOf(name)) + offset
  }

  /** Gives a node other ports for its next start. */
  move(name: string): Promise<void> {
    return this.#prepared.ports.move(this.names.indexOf(name))
  }

  /** Starts the process of a node, or of a helper under any other name, without waiting for it.
   *  @throws ERR_CLOSED after `remove`. */
  launch(name: string, command: readonly string[], options: ProcessOptions = {}): TestProcess {
    return this.adopt(name, TestProcess.start(command, options))
  }

  /** The same for a process that was started in another way. */
  adopt(name: string, started: TestProcess | ChildProcess): TestProcess {
    const process = started instanceof TestProcess ? started : new TestProcess(started)
    if (this.#isRemoved) {
      process.child.kill('SIGKILL')
      throw new ClustorError('ERR_CLOSED', `${name} was started after its cluster was removed`)
    }
    this.#started.push({ name, process })
    return process
  }

  /** The newest process of a name. @throws ERR_INVALID_ARGUMENT if there is none. */
  process(name: string): TestProcess {
    const process = this.#newest(name)
    if (process !== undefined) return process
    throw new ClustorError('ERR_INVALID_ARGUMENT', `${name} was never started`)
  }

  /** What all processes of a name have written to standard error. */
  stderrOf(name: string): string {
    return this.#started.map((each) => (each.name === name ? each.process.stderr : '')).join('')
  }

  /** Whether the newest process of this name is alive; false if none was started. */
  isRunning(name: string): boolean {
    return this.#newest(name)?.isRunning ?? false
  }

  /** Whether a node runs and is not paused. */
  isResponsive(name: string): boolean {
    return this.isRunning(name) && !this.#paused.has(this.process(name))
  }

  /** Sends a signal. SIGSTOP pauses a node until SIGCONT. */
  signal(name: string, signal: NodeJS.Signals): void {
    const process = this.process(name)
    if (signal === 'SIGSTOP') this.#paused.add(process)
    if (signal === 'SIGCONT') this.#paused.delete(process)
    process.child.kill(signal)
  }

  /** Ends a node once it has every write that is committed, which an acknowledgement promises only of a majority.
   *  @returns its exit code, or null when the signal ended it. */
  async stop(name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    await this.untilCaughtUp([name])
    return this.kill(name, signal)
  }

  /** Ends a process at once, whatever it has. @returns as `stop`. */
  async kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    return (await this.#newest(name)?.kill(signal)) ?? null
  }

  /** Kills all processes. The signals are sent before the call returns. */
  async killAll(): Promise<void> {
    await Promise.all(this.#started.map(({ process }) => process.kill()))
  }

  /** Resolves when, in each partition that they have open, nodes have stored and applied what any responsive node knows to be
   *  committed at the call. @throws (rejects) ERR_TIMEOUT, as `until`. */
  async untilCaughtUp(names: readonly string[] = this.running): Promise<void> {
    const responsive = this.names.filter((name) => this.isResponsive(name))
    // A node that is starting or has not joined knows of no commit.
    const asked = responsive.map((name) => this.#progress(name).catch(() => []))
    const known = (await Promise.all(asked)).flat()
    for (const name of names) {
      const hasAll = async (): Promise<boolean> =>
        !(await this.#progress(name)).some((view) => lags(view, known))
      await until(hasAll, { what: `${name} to have the committed writes` })
    }
  }

  /** Resolves when the responsive members of each partition agree on its leader, term and voters, and have applied what was committed
   *  at the call. Any node can be asked afterwards. A partition without a responsive majority needs no leader.
   *  @throws (rejects) ERR_TIMEOUT, which names the disagreement. */
  async settled(): Promise<void> {
    let first: readonly ReplicaView[] | undefined
    const agree = async (): Promise<true> => {
      const names = this.names.filter((name) => this.isResponsive(name))
      const views = (await Promise.all(names.map((name) => this.#progress(name)))).flat()
      const disagreement = findDisagreement(views, (first ??= views))
      if (disagreement === null) return true
      throw new ClustorError('ERR_UNAVAILABLE', disagreement)
    }
    await until(agree, { what: 'the cluster to settle' })
  }

  /** Kills all processes, and deletes the temporary directory. */
  async remove(): Promise<void> {
    this.#isRemoved = true
    await this.killAll()
    if (!this.#prepared.isTemporary) return
    await rm(this.directory, { recursive: true, force: true, maxRetries: 10 })
  }

  #newest(name: string): TestProcess | undefined {
    return this.#started.findLast((each) => each.name === name)?.process
  }

  /** Asks through the node's local socket, which every program has and which needs no certificate. */
  async #progress(name: string): Promise<ReplicaView[]> {
    const dataDir = path.join(this.dataDir(name), this.#prepared.engineDirectory ?? '')
    const endpoints = [`unix:${localSocketOf(dataDir)}`]
    await using client = await Client.connect({ endpoints, requestTimeoutMs: 10_000 })
    const { partitions } = await client.status<{ partitions: ReplicaView[] }>()
    const control = await client.status<ReplicaView>({ partition: '_control' }).catch(() => [])
    return [partitions, control].flat().filter(({ role }) => role !== 'stopped')
  }
}
