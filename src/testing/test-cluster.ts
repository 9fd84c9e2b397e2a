import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'

import { diskTmpdir, fileSystemKindOf } from '../os/disk-tmpdir.js'
import { ClustorError } from '../base/errors.js'
import type { NodeOptions } from '../node/node-options.js'
import { Node } from '../node/node.js'
import { Layout } from './layout.js'
import type { Hosts } from './layout.js'
import { Loopback } from './loopback.js'
import { until } from './until.js'

/** Options of `Node.open` for every node, `machines` among them, and these. */
export interface TestClusterOptions extends Partial<
  Omit<NodeOptions, 'nodeId' | 'dataDir' | 'members'>
> {
  /** Default: `n1`, `n2`, `n3`. */
  readonly names?: readonly string[]
  /** Where the cluster makes its temporary directory, on any file system. Default: `diskTmpdir()` of `clustor/service`. */
  readonly parentDirectory?: string
}

/** Small segments, so that a test does not wait for them to be filled with zeroes. */
const segmentBytes = 1024 * 1024

/** A test machine often stalls for longer than the default election timeout, which would change the leader under the test. */
const patientElections = { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 1_500 }
const timingOptions = [
  'profile',
  'tickMs',
  'heartbeatMs',
  'electionTimeoutMsMin',
  'electionTimeoutMsMax',
  'electionPatienceMs',
  'electionBiasMs',
  'highRoundTripMs',
] as const

/** Nodes in this process, with real logs in a temporary directory and real connections over loopback. */
export class TestCluster extends Layout {
  /** What the nodes have reported to `onProblem`. */
  readonly problems: ClustorError[] = []
  readonly #open = new Map<string, Node>()
  readonly #common: Partial<NodeOptions>

  /** Resolves when all nodes are ready. Leaves nothing behind when one cannot start. */
  static async start(options: TestClusterOptions): Promise<TestCluster> {
    const { names = ['n1', 'n2', 'n3'], parentDirectory = diskTmpdir(), ...common } = options
    const hosts = await Loopback.open(names.length)
    const directory = await mkdtemp(path.join(parentDirectory, 'clustor-test-'))
    const place = fileSystemKindOf(directory) === 'local' ? {} : { unsafeFileSystem: true }
    const cluster = new TestCluster(directory, names, hosts, { ...place, ...common })
    try {
      for (const name of names) await cluster.open(name)
      await Promise.all(names.map((name) => cluster.node(name).ready()))
      return cluster
    } catch (error) {
      await cluster.remove()
      throw error
    }
  }

  protected constructor(
    directory: string,
    names: readonly string[],
    hosts: Hosts,
    common: Partial<NodeOptions> = {},
  ) {
    super(directory, names, hosts)
    this.#common = common
  }

  /** What a node is opened with. */
  options(name: string, more: Partial<NodeOptions> = {}): NodeOptions {
    const given = { ...this.#common, ...more }
    const hasOwnTiming = timingOptions.some((option) => given[option] !== undefined)
    return {
      cluster: 'test',
      nodeId: name,
      dataDir: this.dataDir(name),
      members: this.membersFor(name),
      segmentBytes,
      // The nodes share one event loop, so nobody can have replaced a leader while that was blocked.
      loopStallMsMax: 3_600_000,
      // A lone founder listens that long for a former cluster, and a new directory on new ports has none.
      ...(this.names.length === 1 && { reconnectMsMax: 20 }),
      onProblem: (error) => this.problems.push(error),
      ...(this.names.length > 1 && !hasOwnTiming && patientElections),
      ...given,
    }
  }

  /** Opens a node that is stopped, with its data and its addresses. */
  async open(name: string, more: Partial<NodeOptions> = {}): Promise<Node> {
    const node = await Node.open(this.options(name, more))
    this.#open.set(name, node)
    return node
  }

  /** Whether the cluster has opened this node, and `stop` has not been called for it since. */
  isOpen(name: string): boolean {
    return this.#open.has(name)
  }

  /** @throws ERR_CLOSED when it is not open. */
  node(name: string): Node {
    const node = this.#open.get(name)
    if (node === undefined) throw new ClustorError('ERR_CLOSED', `node ${name} is not open`)
    return node
  }

  /** The name of the node that leads a partition, as soon as one does. */
  leaderOf(partition = 'default'): Promise<string> {
    const leads = (name: string): boolean =>
      this.#open.get(name)?.partition(partition)?.status().role === 'leader'
    return until(() => this.names.find(leads), { what: `a leader of ${partition}` })
  }

  /** Closes a node without draining it, and keeps its data. @throws ERR_CLOSED if it is not
   *  open. */
  async stop(name: string): Promise<void> {
    const node = this.node(name)
    this.#open.delete(name)
    await node.close()
  }

  /** Stops all nodes and deletes their data. */
  async remove(): Promise<void> {
    for (const name of [...this.#open.keys()]) await this.stop(name)
    await rm(this.directory, { recursive: true, force: true })
  }

  /** Calls `remove`, which deletes the data, at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.remove()
  }
}
