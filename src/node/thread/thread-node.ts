import { setMaxListeners } from 'node:events'
import { pathToFileURL } from 'node:url'

import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { runWithLock } from '../../client/cluster-lock.js'
import type { HeldLock, WithLockOptions } from '../../client/cluster-lock.js'
import type { ClusterAdministration } from '../../control-plane/administration.js'
import { administrationCalls } from '../../control-plane/administration.js'
import type { MountOptions } from '../../config/mounts.js'
import { attachDrivers, attachLoadedOtherDrivers } from '../../database/mount/drivers.js'
import { KeyValueClient } from '../../key-value/client.js'
import type { AnyDefinition } from '../../machine/handle.js'
import type { Replicated } from '../../machine/leader-job.js'
import { problemTeller } from '../../telemetry/logger.js'
import type { Logger } from '../../telemetry/logger.js'
import type { Mount } from '../databases/mounts.js'
import type { ReplicateOptions } from '../machines/typed-partitions.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import type { PathPins } from '../../os/pinned-paths.js'
import { keysOf, warnUnknown } from '../../options/check.js'
import { ThreadCalls } from './thread-calls.js'
import { acquireInThread } from './thread-locks.js'
import { replicateInThread } from './thread-machines.js'
import { ThreadPartition } from './thread-partition.js'

/** What a node in a thread of its own is opened with, besides what every node is. */
export interface ThreadOptions {
  /** The module of the state machines: a URL, or a path from the working directory. It exports `machines`, as the option of that name, or
   *  functions that make a machine: `stateMachine`, or others by name. */
  readonly thread: string | URL
  readonly nodeId: string
  readonly onProblem?: ((error: ClustorError) => void) | undefined
  readonly logger?: Logger | undefined
}

/** Which machine a partition runs there. */
export interface ThreadPartitionOptions {
  /** The name under which the module exports the function that makes it; `stateMachine` unless given. */
  readonly stateMachine?: string | undefined
}

/** A node that runs in a thread of its own, as the program sees it: a program that blocks its event loop neither loses a leadership nor holds the
 *  others up. Methods are those of `Node`. */
export class ThreadNode {
  /** This node's name in the cluster, from the option `nodeId`. */
  readonly nodeId: string
  /** Nodes, members, leaderships and partitions of the cluster. */
  readonly cluster: ClusterAdministration
  readonly #calls: ThreadCalls
  readonly #pins: PathPins | undefined
  readonly #ending = new AbortController()
  #closing: Promise<void> | null = null

  /** @throws as Node.open; ERR_INVALID_ARGUMENT for options that hold functions, which cannot cross. */
  static async open(
    { thread, onProblem, logger, ...options }: ThreadOptions,
    pins?: PathPins,
  ): Promise<ThreadNode> {
    const module = thread instanceof URL || isUrl(thread) ? String(thread) : pathToFileURL(thread)
    const calls = new ThreadCalls(
      { module: String(module), options },
      problemTeller(onProblem, logger),
    )
    try {
      await calls.call('node', 'open', [])
      return new ThreadNode(options.nodeId, calls, pins)
    } catch (error) {
      await calls.terminate()
      throw error
    }
  }

  private constructor(nodeId: string, calls: ThreadCalls, pins: PathPins | undefined) {
    this.#pins = pins
    this.nodeId = nodeId
    this.#calls = calls
    setMaxListeners(0, this.#ending.signal)
    const names = Object.keys(administrationCalls)
    const ask = (name: string) => (request: unknown) => calls.call('cluster', name, [request])
    this.cluster = Object.fromEntries(
      names.map((name) => [name, ask(name)]),
    ) as unknown as ClusterAdministration
  }

  /** As `Node.openPartition`, with a machine of the module. */
  async openPartition<Machine extends StateMachine>(
    name: string,
    options: ThreadPartitionOptions = {},
  ): Promise<ThreadPartition<Machine>> {
    warnUnknown('openPartition', options, keysOf<ThreadPartitionOptions>({ stateMachine: 0 }))
    const { stateMachine = 'stateMachine' } = options
    await this.#calls.call('node', 'openPartition', [name, stateMachine])
    return new ThreadPartition(name, this.#calls)
  }

  /** As `Node.replicate`, with a definition of the module's `machines`. `whileLeader` jobs run in the program's thread. */
  replicate<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    options: ReplicateOptions = {},
  ): Promise<Replicated<Definition>> {
    const node = { partition: name, closing: this.#ending.signal, onProblem: this.#calls.onProblem }
    return replicateInThread(this.#calls, node, definition, options)
  }

  /** As `Node.mount`. Afterwards `new Database(path)` of better-sqlite3 or `node:sqlite` opens the replicated database. Each worker
   *  thread that uses it must import `clustor/register`. */
  async mount(partition: string, path: string, options: MountOptions = {}): Promise<Mount> {
    attachDrivers()
    const mounted = await this.#calls.call<string>('node', 'mount', [partition, path, options])
    attachLoadedOtherDrivers()
    let closed: Promise<void> | undefined
    return {
      path: mounted,
      close: () => (closed ??= this.#closing ?? this.#calls.call('node', 'unmount', [mounted])),
    }
  }

  /** As `Node.whenOpen`. */
  async whenOpen<Machine extends StateMachine>(name: string): Promise<ThreadPartition<Machine>> {
    await this.#calls.call('node', 'whenOpen', [name])
    return new ThreadPartition(name, this.#calls)
  }

  /** As `Node.keyValue`. Leases are renewed from the calling thread, so a program that blocks for long loses its locks. */
  keyValue(partition: string): KeyValueClient {
    const call = <Value>(
      method: string,
      bytes: Uint8Array | null,
      options: object,
    ): Promise<Value> =>
      this.#calls.call('key-value', method, [partition, bytes && new Uint8Array(bytes)], options)
    return new KeyValueClient({
      // The lease is in the payload already, and its handle cannot cross.
      propose: (payload, options) => call('propose', payload, { ...options, lease: undefined }),
      query: (request, options) => call('query', request, options),
      history: (options) => call('history', null, options),
    })
  }

  /** As `Node.withLock`. The node's thread renews the lock, so the function may block the event loop for any time. */
  withLock<Result>(
    name: string,
    work: (lock: HeldLock) => Result,
    options: WithLockOptions = {},
  ): Promise<Awaited<Result>> {
    return runWithLock(() => acquireInThread(this.#calls, name, options), work)
  }

  /** As `Node.closePartition`: pending calls fail with ERR_CLOSED, and the files stay. */
  closePartition(name: string): Promise<void> {
    return this.#calls.call('node', 'closePartition', [name])
  }

  /** As `Node.ready`: resolves when the node has found its cluster and opened its partitions. */
  ready(): Promise<void> {
    return this.#calls.call('node', 'ready', [])
  }

  /** As `Node.status`, a moment old and without classes. */
  status(): Promise<Omit<NodeStatus, 'partitions' | 'peers'> & { readonly partitions: unknown }> {
    return this.#calls.call('node', 'status', [])
  }

  /** As `Node.drain`: transfers the node's leaderships. Follow it with `close`. */
  drain(): Promise<void> {
    return this.#calls.call('node', 'drain', [])
  }

  /** Closes the node and ends its thread. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Calls `close`, without `drain`, at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#ending.abort(new ClustorError('ERR_CLOSED', 'the node was closed'))
    try {
      await this.#calls.call('node', 'close', [])
    } finally {
      await this.#calls.terminate()
      this.#pins?.release()
    }
  }
}

const isUrl = (text: string): boolean => /^[a-z]{2,}:/.test(text)
