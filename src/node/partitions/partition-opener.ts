import { once } from 'node:events'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import type { MachineFactory, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Partition } from '../../replica/replica.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import { machineDirectory } from '../common/data-directory.js'
import type { ClusterContact } from '../members/cluster-contact.js'
import type { Phase } from '../members/phase.js'
import type { PartitionHostPorts } from './host-ports.js'
import type { PartitionHost } from './partition-host.js'
import { PendingPartition } from './pending-partition.js'
import type { OpenPartitionOptions } from './running-partition.js'

/** What the opener needs to know of the node's place in its cluster. */
export interface ClusterSearchState {
  /** Resolves when the node has founded or joined its cluster; rejects when the node closes first. */
  readonly found: Promise<void>
  readonly contact: Pick<ClusterContact, 'nextWait'>
  readonly phase: Phase
}

interface Waiting {
  readonly closing: AbortController
  handle: Partition | null
}

/** Founders that start together find each other within this time, and their callers get the running replica. */
const foundingGraceMs = 1_000

/** Opens the partitions that a program asks for. A program may open its founders one after another, so a call that would wait
 *  for the other founders returns a PendingPartition instead. */
export class PartitionOpener {
  readonly #config: NodeConfig
  readonly #host: PartitionHost
  readonly #search: ClusterSearchState
  readonly #onProblem: (error: ClustorError) => void
  readonly #waiting = new Map<string, Waiting>()
  readonly #graceEndsMs = performance.now() + foundingGraceMs
  /** Resolves when the search for the cluster has ended, either way. */
  readonly #searched: Promise<void>
  #isSearching: boolean

  constructor(
    { config, members, onProblem }: Pick<PartitionHostPorts, 'config' | 'members' | 'onProblem'>,
    host: PartitionHost,
    search: ClusterSearchState,
  ) {
    const { found, phase } = search
    this.#search = search
    this.#config = config
    this.#host = host
    this.#onProblem = onProblem
    const needsFounders = config.members.length > 1 && config.join === null
    this.#isSearching = needsFounders && phase === 'outside' && !members.hasControl
    const ended = (): void => {
      this.#isSearching = false
    }
    this.#searched = found.then(ended, ended)
  }

  /** @throws as Node.openPartition. */
  async open<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
  ): Promise<Partition<Machine>> {
    if (this.#waiting.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `partition ${name} is open already`)
    }
    if (!this.#isSearching) {
      return this.#host.hasLostDirectory(name)
        ? this.#openMissing(name, options)
        : this.#host.open(name, options)
    }
    const waiting: Waiting = { closing: new AbortController(), handle: null }
    this.#waiting.set(name, waiting)
    try {
      if (await this.#outlastsGrace()) return await this.#openPending(name, options, waiting)
      waiting.closing.signal.throwIfAborted()
      return await this.#host.open(name, options)
    } finally {
      if (waiting.handle === null) this.#forget(name, waiting)
    }
  }

  /** Closes a partition, pending or running. */
  close(name: string): Promise<void> {
    this.#waiting.get(name)?.closing.abort(closedPartition())
    this.#waiting.delete(name)
    return this.#host.close(name)
  }

  /** The partitions that were asked for and do not run yet. */
  opening(): string[] {
    const waiting = [...this.#waiting.keys()].filter((name) => this.#host.get(name) === undefined)
    return [...new Set([...this.#host.opening(), ...waiting])]
  }

  /** The handles whose replicas do not run yet. */
  pending(): Partition[] {
    return [...this.#waiting].flatMap(([name, { handle }]) =>
      handle === null || this.#host.get(name) !== undefined ? [] : handle,
    )
  }

  /** A partition whose directory was deleted waits for the other nodes, which the program may open only after this call has returned. */
  async #openMissing<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
  ): Promise<Partition<Machine>> {
    const { dataDir, options: settings } = this.#config
    const directory = await machineDirectory(path.join(dataDir, name))
    const machine = await options.stateMachine({ partition: name, directory })
    const opened = this.#host.open(name, {
      ...options,
      stateMachine: startingWith(machine, options.stateMachine),
    })
    const early = await Promise.race([opened, pause(foundingGraceMs, null, { ref: false })])
    if (early !== null) return early
    const { requestTimeoutMs } = settings
    const handle = new PendingPartition({ name, machine, requestTimeoutMs, opened })
    const waiting: Waiting = { closing: new AbortController(), handle }
    this.#waiting.set(name, waiting)
    this.#whenOpened(name, opened, waiting).catch(() => undefined)
    return handle
  }

  async #outlastsGrace(): Promise<boolean> {
    let timer: NodeJS.Timeout | undefined
    const grace = new Promise((resolve) => {
      timer = setTimeout(resolve, Math.max(0, this.#graceEndsMs - performance.now()))
    })
    // A search that is only slow, as on a busy machine, is waited for.
    await Promise.race([this.#searched, grace.then(() => this.#search.contact.nextWait())])
    clearTimeout(timer)
    return this.#isSearching
  }

  /** The machine is made at once: a program may use it as soon as `openPartition` has returned. */
  async #openPending<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
    waiting: Waiting,
  ): Promise<Partition<Machine>> {
    const { dataDir, options: settings } = this.#config
    const { signal } = waiting.closing
    signal.throwIfAborted()
    const directory = await machineDirectory(path.join(dataDir, name))
    const machine = await options.stateMachine({ partition: name, directory })
    signal.throwIfAborted()
    const stateMachine = startingWith(machine, options.stateMachine)
    const opened = this.#whenOpened(
      name,
      this.#openWhenFound(name, { ...options, stateMachine }, waiting),
      waiting,
    )
    const { requestTimeoutMs } = settings
    const handle = new PendingPartition({ name, machine, requestTimeoutMs, opened })
    waiting.handle = handle
    return handle
  }

  async #openWhenFound<Machine extends StateMachine>(
    name: string,
    options: OpenPartitionOptions<Machine>,
    { closing: { signal } }: Waiting,
  ): Promise<Partition<Machine>> {
    await Promise.race([this.#searched, once(signal, 'abort')])
    signal.throwIfAborted()
    return this.#host.open(name, options)
  }

  /** The caller has its handle already, so a failure goes to the node's owner. */
  async #whenOpened<Opened>(
    name: string,
    opened: Promise<Opened>,
    waiting: Waiting,
  ): Promise<Opened> {
    try {
      return await opened
    } catch (cause) {
      const error = asClustorError(cause)
      if (error.code !== 'ERR_CLOSED') this.#onProblem(openFailed(name, error))
      throw error
    } finally {
      this.#forget(name, waiting)
    }
  }

  #forget(name: string, waiting: Waiting): void {
    if (this.#waiting.get(name) === waiting) this.#waiting.delete(name)
  }
}

/** A factory that returns `first` once. A partition that is reopened after a repair needs a new machine. */
function startingWith<Machine extends StateMachine>(
  first: Machine,
  factory: MachineFactory<Machine>,
): MachineFactory<Machine> {
  const unused = [first]
  return (context) => unused.pop() ?? factory(context)
}

const closedPartition = (): ClustorError =>
  new ClustorError('ERR_CLOSED', 'the partition was closed')

const openFailed = (partition: string, cause: ClustorError): ClustorError =>
  new ClustorError(cause.code, `partition ${partition} could not be opened: ${cause.message}`, {
    cause,
    fields: { ...cause.fields, partition },
  })
