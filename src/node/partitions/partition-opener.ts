import { existsSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import type { StateMachine } from '../../apply/state-machine.js'
import type { Partition } from '../../replica/replica.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import { machineDirectory } from '../common/data-directory.js'
import type { ClusterContact } from '../members/cluster-contact.js'
import type { Phase } from '../members/phase.js'
import { aboutPartition } from '../replicas/replica-opener.js'
import type { PartitionHostPorts } from './host-ports.js'
import type { PartitionHost } from './partition-host.js'
import { PendingPartition } from './pending-partition.js'
import type { OpenPartitionOptions } from './running-partition.js'
import { isUnderWay } from './transitions.js'

/** What the opener needs to know of the node's place in its cluster. */
export interface ClusterSearchState {
  /** Resolves when the node has founded or joined its cluster; rejects when the node closes first. */
  readonly found: Promise<void>
  readonly contact: Pick<ClusterContact, 'nextWait'>
  readonly phase: Phase
}

type OpenerPorts = Pick<PartitionHostPorts, 'config' | 'members' | 'onProblem'>

/** Founders that start together find each other within this time, and their callers get the running replica. */
const foundingGraceMs = 1_000

/** Opens the partitions that a program asks for. A program may open its nodes one after another, so a call that would wait for the
 *  other nodes returns a PendingPartition instead. */
export class PartitionOpener {
  readonly #ports: OpenerPorts
  readonly #host: PartitionHost
  readonly #search: ClusterSearchState
  readonly #graceEndsMs = performance.now() + foundingGraceMs
  /** Resolves when the search for the cluster has ended, either way. */
  readonly #searched: Promise<void>
  #isSearching: boolean

  constructor(ports: OpenerPorts, host: PartitionHost, search: ClusterSearchState) {
    const { config, members } = ports
    this.#ports = ports
    this.#host = host
    this.#search = search
    const needsFounders = config.members.length > 1 && config.join === null
    this.#isSearching = needsFounders && search.phase === 'outside' && !members.hasControl
    const ended = (): void => {
      this.#isSearching = false
    }
    this.#searched = search.found.then(ended, ended)
  }

  /** @throws as Node.openPartition. */
  async open(name: string, { stateMachine, retain }: OpenPartitionOptions): Promise<Partition> {
    const { config, onProblem } = this.#ports
    const { supervisor } = this.#host
    // A pending handle needs its machine at once. The first replica gets that one, and a later replica a new one.
    const unused: Promise<StateMachine>[] = []
    const makeMachine = (): Promise<StateMachine> => {
      const made = machineDirectory(path.join(config.dataDir, name)).then((directory) =>
        stateMachine({ partition: name, directory }),
      )
      unused.push(made)
      return made
    }
    const hasLostDirectory = !this.#isSearching && this.#hasLostDirectory(name)
    const madeEarly = hasLostDirectory ? makeMachine() : undefined
    if (madeEarly !== undefined) await madeEarly
    const request = {
      ...{
        name,
        created: 0,
        isTenant: false,
        requester: 'program' as const,
        ...(retain && { retain }),
      },
      stateMachine: (context: Parameters<typeof stateMachine>[0]) =>
        unused.pop() ?? stateMachine(context),
    }
    const partition = supervisor.partitionFor(request)
    partition.want(request)
    const opened = partition.opened().then(({ replica }) => this.#host.handles.fetch(replica))
    const isLate = hasLostDirectory
      ? pause(foundingGraceMs, true, { ref: false })
      : this.#outlastsGrace()
    if (!(await Promise.race([opened.then(() => false), isLate]))) return opened
    const machine = await (madeEarly ?? makeMachine()).catch(async (error: unknown) => {
      if (isUnderWay(partition.state)) await partition.close()
      throw error
    })
    if (!isUnderWay(partition.state)) return opened
    const { requestTimeoutMs } = config.options
    const reported = opened.catch((cause: unknown) => {
      // The caller has its handle already, so a failure goes to the node's owner.
      const error = asClustorError(cause)
      if (error.code !== 'ERR_CLOSED') onProblem(aboutPartition(name, 'could not be opened', error))
      throw error
    })
    const handle = new PendingPartition({ name, machine, requestTimeoutMs, opened: reported })
    partition.pendingHandle = handle
    return handle
  }

  /** Such a partition waits for the other nodes, which the program may open only after its call has returned. */
  #hasLostDirectory(name: string): boolean {
    const { members, config } = this.#ports
    const { logs, supervisor } = this.#host
    const isKnown = logs.get(name, 0) !== undefined && members.peers.length > 0
    return isKnown && !supervisor.has(name) && !existsSync(path.join(config.dataDir, name))
  }

  async #outlastsGrace(): Promise<boolean> {
    if (!this.#isSearching) return false
    let timer: NodeJS.Timeout | undefined
    const grace = new Promise((resolve) => {
      timer = setTimeout(resolve, Math.max(0, this.#graceEndsMs - performance.now()))
    })
    // A search that is only slow, as on a busy machine, is waited for.
    await Promise.race([this.#searched, grace.then(() => this.#search.contact.nextWait())])
    clearTimeout(timer)
    return this.#isSearching
  }
}
