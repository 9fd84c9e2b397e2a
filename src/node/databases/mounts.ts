import { resolve } from 'node:path'

import { callTableOf } from '../../apply/call-table.js'
import { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { readMountOptions, readMountPath } from '../../config/mounts.js'
import type { MountOptions, MountSettings } from '../../config/mounts.js'
import { readPartitionName } from '../../config/settings.js'
import { Deadline } from '../../database/mount/deadline.js'
import { MountServer } from '../../database/mount/mount-server.js'
import { MountedDatabase } from '../../database/mount/mounted-database.js'
import { claimMountPath } from '../../database/mount/placeholder.js'
import { databaseOf } from '../../database/runtime/database.js'
import type { OpenTransactions } from '../../database/runtime/open-transactions.js'
import { loadAddon } from '../../native/addon.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import type { Outage } from '../partitions/supervisor.js'
import type { StandbyMount } from '../standby/ports.js'
import { Deadlocks } from './deadlocks.js'
import { MountActivity } from './mount-activity.js'
import { MountSite } from './mount-site.js'
import type { MountNote } from './mount-site.js'
import { MountWatch } from './mount-watch.js'
import type { MountWatchPorts } from './mount-watch.js'

/** A path at which the SQLite drivers of this process open a replicated database. */
export interface Mount {
  /** Absolute, and without symbolic links. */
  readonly path: string
  /** Ends the mount, as closing its node does. Its connections fail until the path is mounted again. */
  close(): Promise<void>
}

interface MountParts {
  readonly database: MountedDatabase
  readonly server: MountServer
  readonly site: MountSite
  /** Resolves when the replica has every acknowledged write. */
  readonly catchUp: () => Promise<unknown>
}

const partsOf = new WeakMap<Mount, MountParts>()

/** For a process that is ending, whose open transactions will never commit: a drain does not wait for them. */
export const abandonTransactions = (mount: Mount): void =>
  partsOf.get(mount)?.server.abandonTransactions()

/** Whether a connection waits for a read, the write lock or a commit. */
export const isWaitedFor = (mount: Mount): boolean =>
  partsOf.get(mount)?.server.isWaitedFor === true

/** Adds a note to `why` that describes a passing state, and so is not logged. @param find returns null while there is nothing to say. */
export function addPassingNote(mount: Mount, find: () => MountNote | null): Disposable {
  const notes = partsOf.get(mount)?.site.passingNotes
  notes?.add(find)
  return { [Symbol.dispose]: () => void notes?.delete(find) }
}

/** For an application that has not begun, and may never begin on this node. */
export function withhold(mount: Mount): void {
  const site = partsOf.get(mount)?.site
  if (site !== undefined) site.offeredMs = null
}

/** The mount as `Applications.standBy` takes it. */
export function standbyMountOf(
  mount: Mount,
): StandbyMount & Pick<MountServer, 'interceptFirstCommit'> {
  const parts = partsOf.get(mount)
  invariant(parts !== undefined, 'P16', { path: mount.path })
  const { database, server, site } = parts
  site.hasStandby = true
  return {
    ...site.settings,
    partition: site.partition,
    database,
    confirm: (deadline) => server.confirm(deadline),
    endStaleReads: () => server.endStaleReads(),
    interceptFirstCommit: (commitFirst) => server.interceptFirstCommit(commitFirst),
  }
}

/** For an application that begins only after `waiting`, and must then find the files as the other nodes have left the databases. */
export async function offerAfter(mounts: readonly Mount[], waiting: Promise<void>): Promise<void> {
  const all = mounts.flatMap((mount) => partsOf.get(mount) ?? [])
  mounts.forEach(withhold)
  await waiting
  for (const { site, catchUp } of all) {
    if (site.settings.missingWhenEmpty) await catchUp()
    site.revealUnlessEmpty()
    site.offeredMs = performance.now()
  }
}

interface MountPorts extends MountWatchPorts {
  readonly closing: AbortSignal
  readonly transactions: OpenTransactions
  readonly onProblem: (error: ClustorError) => void
  replica(partition: string): Replica | undefined
  outage(partition: string): Outage | null
  keepAwake(partition: string): Disposable
  /** Opens the partition, or creates it. */
  openDatabase(partition: string, timeoutMs: number): Promise<unknown>
}

/** How long `why` shows a failure. */
const reportedMs = 60_000
/** The same failure is logged at most this often. */
const repeatMs = 5_000

/** The mounts of a node. */
export class Mounts {
  /** Every database that was to be mounted since the node opened. A rebalance leaves them here. */
  readonly partitions = new Set<string>()
  readonly #ports: MountPorts
  readonly #watch: MountWatch
  readonly #deadlocks: Deadlocks
  /** With their partitions. */
  readonly #servers = new Map<MountServer, string>()
  /** The last one of each partition. */
  readonly #failures = new Map<string, { readonly error: string; readonly atMs: number }>()

  constructor(ports: MountPorts) {
    this.#ports = ports
    this.#watch = new MountWatch(ports)
    this.#deadlocks = new Deadlocks({
      channel: ports.channel,
      peers: () => ports.members.peers.map(({ node }) => node),
      mayReport: () => ports.authority.mayUse('mount-reports'),
    })
  }

  /** See Node.mount. */
  async open(partition: string, givenPath: string, options: MountOptions): Promise<Mount> {
    using _awake = this.#ports.keepAwake(partition)
    this.#watch.openingCount += 1
    try {
      return await this.#open(partition, givenPath, readMountOptions(options))
    } finally {
      this.#watch.openingCount -= 1
    }
  }

  async #open(partition: string, givenPath: string, settings: MountSettings): Promise<Mount> {
    const { closing } = this.#ports
    const { openTimeoutMs, staleMs, timeoutMs } = settings
    const path = claimMountPath(
      readMountPath(givenPath, 'mount'),
      readPartitionName(partition, 'mount'),
    )
    this.partitions.add(partition)
    const deadline = new Deadline(openTimeoutMs, closing)
    const database = mountedDatabase(
      partition,
      () => this.#ports.replica(partition),
      () => this.#ports.outage(partition),
    )
    await this.#ports.openDatabase(partition, openTimeoutMs)
    await database.read(deadline)
    closing.throwIfAborted()
    const isEmpty = (): boolean | null => this.#isEmpty(partition)
    const localDatabases = settings.localDatabases.map((each) => resolve(each))
    const hasLeader = (): boolean =>
      this.#ports.replica(partition)?.subscriptions.hasLeader === true
    const activity = new MountActivity(
      { node: this.#ports.config.nodeId, partition, staleMs, timeoutMs, hasLeader },
      performance.now(),
    )
    const site = new MountSite({
      partition,
      path,
      settings: { ...settings, localDatabases },
      isEmpty,
      onInspect: () => this.#collect(activity, partition, path),
    })
    site.passingNotes.add(() => activity.note())
    await this.#watch.add(site)
    const server = this.#serve(database, site)
    // A connection of the application may use the mount at any time.
    const awake = this.#ports.keepAwake(partition)
    const close = (): Promise<void> => {
      awake[Symbol.dispose]()
      if (this.#servers.delete(server)) server.close()
      this.#watch.remove(site)
      return Promise.resolve()
    }
    const mount = { path, close }
    const catchUp = (): Promise<unknown> => database.read(new Deadline(openTimeoutMs, closing))
    partsOf.set(mount, { database, server, site, catchUp })
    return mount
  }

  #serve(database: MountedDatabase, site: MountSite): MountServer {
    const { closing, transactions } = this.#ports
    const { partition, path, settings } = site
    try {
      closing.throwIfAborted()
      const server = new MountServer(database, {
        ...settings,
        path,
        transactions,
        onFailure: (cause) => this.#noteFailure(partition, path, cause),
        watchLock: (thread, locking) => this.#watchLock(partition, thread, locking),
        onUse: () => (site.isUsed = true),
        onCommit: () => site.reveal(),
        onLocalWrite: (file) => this.#watch.noteLocalWrite(file),
        onUnservedDriver: (name) => this.#watch.logUnservedDriver(name),
      })
      this.#servers.set(server, partition)
      return server
    } catch (error) {
      site.reveal()
      this.#watch.remove(site)
      throw error
    }
  }

  #watchLock(partition: string, thread: number, locking: Promise<void>): Promise<void> {
    if (this.#servers.size < 2) return locking
    const holds = (): string[] =>
      [...this.#servers].flatMap(([server, name]) => (server.isWriter(thread) ? name : []))
    return this.#deadlocks.watch(partition, holds, locking)
  }

  #collect(activity: MountActivity, partition: string, path: string): void {
    const machine = typedMachineOf(this.#ports.replica(partition))
    const sums = loadAddon().mountDrivers.takeSums(path)
    activity.add(sums, machine && callTableOf(machine), performance.now())
  }

  #isEmpty(partition: string): boolean | null {
    try {
      return databaseOf(typedMachineOf(this.#ports.replica(partition)))?.isEmpty ?? null
    } catch {
      // The replica is being replaced, or is damaged.
      return null
    }
  }

  notes(): MountNote[] {
    return this.#watch.notes()
  }

  problems(): MachineProblemFacts[] {
    return [...this.#failures]
      .filter(([, { atMs }]) => performance.now() - atMs < reportedMs)
      .map(([partition, { error }]) => ({ partition, kind: 'mount', error }))
  }

  close(): void {
    for (const server of this.#servers.keys()) server.close()
    this.#servers.clear()
  }

  #noteFailure(partition: string, path: string, cause: string): void {
    const error = `a call on ${path}, the mount of ${partition}, has failed: ${cause}`
    const [last, atMs] = [this.#failures.get(partition), performance.now()]
    if (last?.error === error && atMs - last.atMs < repeatMs) return
    this.#failures.set(partition, { error, atMs })
    this.#ports.onProblem(
      new ClustorError('ERR_MOUNT_CALL_FAILED', error, { fields: { partition, path } }),
    )
  }
}

/** @param replicaOf returns this node's replica of the partition, which may come and go. */
export function mountedDatabase(
  partition: string,
  replicaOf: () => Replica | undefined,
  outageOf: () => Outage | null = () => null,
): MountedDatabase {
  const missing = (): never => {
    const outage = outageOf()
    if (outage !== null) throw replicaStopped(partition, outage)
    const message = `this node has no running replica of the database ${partition}, which a mount needs; \`clustor partitions list\` shows where they are`
    throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } })
  }
  const running = (): Replica => {
    const replica = replicaOf()
    return replica?.isStopped === false ? replica : missing()
  }
  return new MountedDatabase({
    database: () => databaseOf(typedMachineOf(running())) ?? missing(),
    isExpected: (deadline) => isExpected(outageOf(), deadline),
    read: (serve, timeoutMs) => running().read(serve, { timeoutMs, forward: true }),
  })
}

/** A replica that has been failing for longer than a call waits gets one more attempt for that call, instead of all its time. */
function isExpected(outage: Outage | null, { durationMs, elapsedMs }: Deadline): boolean {
  if (outage === null || outage.failingMs < durationMs) return true
  if (outage.failingMs === Infinity || outage.attemptAgeMs <= elapsedMs) return false
  outage.hasten()
  return true
}

function replicaStopped(partition: string, { error, failingMs }: Outage): ClustorError {
  const next =
    failingMs === Infinity ? '`clustor why` has the remedy' : 'the node keeps reopening it'
  const message = `this node's replica of the database ${partition} has stopped (${error.message}); ${next}`
  return new ClustorError('ERR_UNAVAILABLE', message, {
    cause: error,
    fields: { partition },
  })
}
