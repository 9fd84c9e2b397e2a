import { setTimeout as delay } from 'node:timers/promises'
import { isMainThread } from 'node:worker_threads'

import type { MachineFactory, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { acquireClusterLock, readyFor, runWithLock } from '../client/cluster-lock.js'
import type { HeldLock, WithLockOptions } from '../client/cluster-lock.js'
import { checkClusterRequest } from '../client/cluster-requests.js'
import { administrationCalls } from '../control-plane/administration.js'
import type { AdministrationCall, ClusterAdministration } from '../control-plane/administration.js'
import { warnUnknown } from '../options/check.js'
import { withLastingPaths } from '../os/absolute-paths.js'
import { PathPins } from '../os/pinned-paths.js'
import { explainPlugAndPlay } from '../os/yarn.js'
import type { MountOptions } from '../config/mounts.js'
import { readName, readPartitionName } from '../config/settings.js'
import type { KeyValueClient } from '../key-value/client.js'
import type { AnyDefinition } from '../machine/handle.js'
import type { Replicated } from '../machine/leader-job.js'
import type { Partition } from '../replica/replica.js'
import { UploadDeadline } from '../replica/snapshots/upload-deadline.js'
import type { CallGuard } from '../security/call-guard.js'
import type { Credentials } from '../security/credentials.js'
import type { ChannelListener, NodeChannel } from '../transport/peer/datagrams.js'
import type { KeyRing } from '../wal/key-ring.js'
import type { AdminListener } from '../admin/listener.js'
import type { ConsolePages } from '../admin/pages.js'
import type { Explanations } from '../telemetry/explanations.js'
import type { HealthChecks } from '../telemetry/health.js'
import type { MetricsRegistry } from '../telemetry/registry.js'
import type { RunningWork } from '../telemetry/running-work.js'
import type { ControlFeeds } from './control/control-feeds.js'
import { clearLastError, recordFailedOpen, recordingFailure } from './last-error.js'
import type { NodeOptions, ThreadNodeOptions } from './node-options.js'
import { ThreadNode } from './thread/thread-node.js'
import { drainUploads } from './drain-uploads.js'
import { handOver } from './partitions/hand-over.js'
import type { Mount } from './databases/mounts.js'
import type { ReplicateOptions } from './machines/typed-partitions.js'
import type { Retain } from './common/option-groups.js'
import type { NodeRepairs } from './replicas/repairs.js'
import type { NodeStatus } from '../replica/status/node-status.js'
import { attachApplications } from './standby/applications.js'
import { openParts } from './open.js'
import type { NodeParts } from './open.js'

/** A process of the cluster: it listens for its peers and for clients, and holds partitions. */
export class Node {
  readonly #parts: NodeParts
  readonly #pins: PathPins
  readonly #cluster: ClusterAdministration
  #closing: Promise<void> | null = null

  /** Opens a node: checks every option, proves that the directory is writable, listens.
   *  @throws ERR_INVALID_ARGUMENT naming the option; ERR_NOT_WRITABLE; ERR_LOCKED when another node has the directory; ERR_IO when an address cannot be had.
   *  @param options with `thread` the node runs in a thread of its own, whatever the event loop here does. */
  static open(options: ThreadNodeOptions): Promise<ThreadNode>
  static open(options: NodeOptions): Promise<Node>
  static open(given: NodeOptions | ThreadNodeOptions): Promise<Node | ThreadNode> {
    const pins = new PathPins()
    const options = withLastingPaths(given, pins)
    const opening: Promise<Node | ThreadNode> =
      'thread' in options ? ThreadNode.open(options, pins) : Node.#open(options, pins)
    return opening.catch(async (error: unknown) => {
      await recordFailedOpen(options.dataDir, error)
      const explained = explainPlugAndPlay(error)
      pins.release()
      throw explained
    })
  }

  static async #open(options: NodeOptions, pins: PathPins): Promise<Node> {
    const parts = await openParts(options, pins)
    await clearLastError(parts.base.config.dataDir)
    return new Node(parts, pins)
  }

  private constructor(parts: NodeParts, pins: PathPins) {
    this.#pins = pins
    this.#parts = parts
    this.#cluster = checkingRequests(parts.cluster.operations)
    attachApplications(this, parts.typed.applications)
  }

  /** This node's name in the cluster, from the option `nodeId`. */
  get nodeId(): string {
    return this.#parts.base.config.nodeId
  }

  /** What `/readyz` asks; a product adds its own checks. */
  get health(): HealthChecks {
    return this.#parts.administration.health
  }

  /** What `/v1/why` and `clustor why` ask; a product adds its own explanations. */
  get why(): Explanations {
    return this.#parts.administration.why
  }

  /** What `/v1/operations` and the console show as running; a product adds its own work. */
  get operations(): RunningWork {
    return this.#parts.administration.operations
  }

  /** The pages of the console that are not its own; a product adds its own. */
  get pages(): ConsolePages {
    return this.#parts.administration.pages
  }

  /** The admin listener; null without option `admin`. */
  get admin(): AdminListener | null {
    return this.#parts.administration.listener
  }

  /** The certificates, with the cluster's roles and revocations, for a program's own connections; undefined without TLS. */
  get credentials(): Credentials | undefined {
    return this.#parts.base.credentials
  }

  /** The audit log, for the `Gate` of a program's own listener. */
  get guard(): CallGuard {
    return this.#parts.guard
  }

  /** Where the metrics are; null without options `registry` and `admin`. */
  get registry(): MetricsRegistry | null {
    return this.#parts.administration.registry
  }

  /** Opens a partition: recovers its log from `dataDir/name`, and takes part in it. The state machine starts with
   *  what it keeps in its directory, else empty, and is brought up by replaying the log. On the first start of a cluster without
   *  `machines` it waits at most a second for the other founders; the partition is then inert until the cluster is founded.
   *  @throws ERR_INVALID_ARGUMENT when it is open already; ERR_LOCKED, ERR_IDENTITY_MISMATCH, ERR_NOT_WRITABLE,
   *  ERR_LOG_CORRUPT, ERR_FORMAT_NEWER, ERR_DISK_FULL, ERR_IO from the log; ERR_CLOSED. */
  async openPartition<Machine extends StateMachine>(
    name: string,
    options: { readonly stateMachine: MachineFactory<Machine>; readonly retain?: Retain },
  ): Promise<Partition<Machine>> {
    readPartitionName(name, 'openPartition')
    warnUnknown('openPartition', options, ['stateMachine', 'retain'])
    // Only the program knows its machine's own type.
    return (await this.#parts.opener.open(name, options)) as Partition<Machine>
  }

  /** Creates a partition that runs a definition of `defineMachine`, or opens it. Resolves when it accepts commands. Every node may
   *  call it, also at the same time.
   *  @throws ERR_INVALID_ARGUMENT unless the definition is in `machines`; ERR_MACHINE_MISMATCH when the partition runs another;
   *  ERR_TIMEOUT and ERR_ABORTED by the options; ERR_CLOSED; as `ready`. */
  replicate<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    options: ReplicateOptions = {},
  ): Promise<Replicated<Definition>> {
    return recordingFailure(
      this.#parts.base,
      this.#parts.typed.replicate(name, definition, options),
    )
  }

  /** Lets the SQLite connections of other threads open a database at a path (docs/guide/existing-applications.md). Programs call it on
   *  a node with the option `thread`. The database is created if it does not exist.
   *  @throws ERR_FILE_EXISTS if a file is there; ERR_LOCKED if the path is mounted; ERR_INVALID_ARGUMENT on the main thread; as `replicate`. */
  async mount(partition: string, path: string, options: MountOptions = {}): Promise<Mount> {
    if (!isMainThread) return this.#parts.typed.mounts.open(partition, path, options)
    const message =
      'mount needs a node in a thread of its own, because a connection blocks its thread; open the node with the option thread'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }

  /** Closes a partition: what waits fails with ERR_CLOSED, its files stay, and it can be opened again. Nothing happens when it is
   *  not open. */
  closePartition(name: string): Promise<void> {
    return this.#parts.host.close(name)
  }

  /** Resolves when a partition is open here: one that `_control` wants is opened by itself, and one that sleeps is woken.
   *  @throws ERR_CLOSED when the node closes. */
  async whenOpen<Machine extends StateMachine>(name: string): Promise<Partition<Machine>> {
    const { host } = this.#parts
    return host.handles.fetch(await host.whenOpen(name)) as Partition<Machine>
  }

  /** Resolves with the reason when the node must join its cluster again: close it, put its data aside (`setAside`), and open it again.
   *  With `machines` that is so only if a forced recovery has lost the record of its joining; a lost or stale log is replaced on its own. */
  whenLeftBehind(): Promise<ClustorError> {
    return this.#parts.base.leftBehind
  }

  /** What of this node's data was damaged and comes back from the others, or was put aside for it (docs/explanation/replica-loss.md). */
  get repairs(): NodeRepairs {
    return this.#parts.repairs
  }

  /** What people and programs ask of the cluster: nodes, members, leaderships, partitions. */
  get cluster(): ClusterAdministration {
    return this.#cluster
  }

  /** The feeds of `_control`, and what a program keeps there: warm-ups, barriers, cutovers. Needs `machines`. */
  get control(): ControlFeeds {
    return this.#parts.feeds
  }

  /** Stops dialling a replica that was removed from every partition, and refuses its return, until this node closes. For programs that
   *  change members themselves; with `machines`, `cluster.removeNode` does it. */
  retirePeer(replica: number): void {
    this.#parts.base.members.retire(replica)
  }

  /** Whether the cluster has `_control`. With the option `adopt` it becomes true when the upgrade is finalized. */
  get hasControl(): boolean {
    return this.#parts.base.members.hasControl
  }

  /** Whether every node of the cluster knows a gate, its own or one of option `gates`, and `clustor upgrade finalize` was said since. */
  usesGate(gate: string): boolean {
    return this.#parts.authority.state.gates.includes(gate)
  }

  /** Resolves when the node has found its cluster and, with `machines`, has opened every partition that it is to hold.
   *  @throws what a partition could not be opened with; ERR_CLOSED when the node closes. */
  ready(): Promise<void> {
    return recordingFailure(this.#parts.base, this.#parts.cluster.reconciler.ready())
  }

  /** @internal As `ready`, but another partition that cannot open is no reason to fail. */
  [readyFor](partition: string): Promise<void> {
    const { base, cluster } = this.#parts
    const { reconciler } = cluster
    const ready = reconciler.ready().catch(() => reconciler.readyForCalls(partition))
    return recordingFailure(base, ready)
  }

  /** Takes other keys for all partitions, those opened later included: the next write of each begins a segment under the
   *  active epochs, or under the one that the cluster has activated. The ring must hold every epoch that a segment still needs.
   *  @throws (rejects) as DurableLog.rotateKeys; partitions before the one that refused have the new keys. */
  rotateKeys(ring: KeyRing): Promise<void> {
    return this.#parts.base.keys.replace(ring)
  }

  /** Looks at once for new certificates in their files, which happens every ten seconds anyway.
   *  @returns whether there were any. */
  readCertificates(): boolean {
    return this.#parts.base.credentials?.refresh() ?? false
  }

  /** Opens a channel for small messages that may be lost, such as gossip, to the channels of that name on the other nodes. It needs
   *  no leader. @throws ERR_INVALID_ARGUMENT when the name is not valid, or open already. */
  channel(name: string, listener: ChannelListener): NodeChannel {
    readName('channel', name, 'channel')
    return this.#parts.transport.datagrams.open(name, listener)
  }

  /** Adds a name to `tls.nodes` until this node closes: a holder of a certificate for it may speak for any node. */
  trustNode(name: string): void {
    this.#parts.base.credentials?.addNode(name)
  }

  /** The key-value store of a partition that runs `KeyValueMachine`, as `Client.keyValue`. It works on any node, whichever leads or holds the partition. */
  keyValue(partition: string): KeyValueClient {
    return this.#parts.forwarder.client.keyValue(partition)
  }

  /** Runs a function, such as a migrator, while no other process of the cluster holds the lock of this name. Needs `machines`, but no
   *  key-value store. The lock is not reentrant. @returns the function's result.
   *  @throws (rejects) what the function throws; ERR_LOCK_LOST after a function that outlasted its lock; ERR_TIMEOUT and ERR_ABORTED by
   *  the options; ERR_GATE_CLOSED until an upgrade is finalized; as `Client.propose`. */
  withLock<Result>(
    name: string,
    work: (lock: HeldLock) => Result,
    options: WithLockOptions = {},
  ): Promise<Awaited<Result>> {
    return runWithLock(() => acquireClusterLock(this, name, options), work)
  }

  /** An open partition, or undefined, as for one that sleeps. */
  partition(name: string): Partition | undefined {
    const { host } = this.#parts
    const replica = host.get(name)
    host.handles.forget(name)
    return replica === undefined ? this.#parts.partition(name) : host.handles.fetch(replica)
  }

  /** Reports this node's addresses, peers and partitions, without contacting other nodes. */
  status(): NodeStatus {
    return this.#parts.status()
  }

  /** Prepares the node for its end: `/readyz` says no, and after drainDelayMs other nodes get what it leads. Resolves when they
   *  have it, its log is in the backup and this node's open transactions have ended, or after shutdownTimeoutMs. Follow it with
   *  `close`, which uploads later writes within the rest of that time. An unreachable backup costs at most two seconds. */
  async drain(): Promise<void> {
    const { drainDelayMs, shutdownTimeoutMs } = this.#parts.base.config.options
    this.#parts.administration.stopping()
    if (drainDelayMs > 0) await delay(drainDelayMs)
    const endMs = performance.now() + shutdownTimeoutMs
    const { base, host, cluster } = this.#parts
    const deadline = new UploadDeadline(shutdownTimeoutMs)
    const uploads = drainUploads({ ...base, host, reconciler: cluster.reconciler }, deadline)
    const owed = this.#parts.sleep?.owed.drain(deadline)
    await handOver(host.all(), shutdownTimeoutMs)
    await this.#parts.typed.transactions.finish(endMs - performance.now())
    await Promise.all([uploads, owed])
    deadline.suspend()
  }

  /** Ends everything: what waits fails with ERR_CLOSED, logs are closed, connections end. Nothing of this node keeps the
   *  process alive afterwards. Calling it again waits for the same end. */
  close(): Promise<void> {
    // Mounts end last, so that their connections wait instead of failing in a process that is about to end.
    this.#closing ??= this.#parts
      .close()
      .finally(() => this.#parts.typed.mounts.close())
      .finally(() => this.#pins.release())
    return this.#closing
  }

  /** Calls `close`, without `drain`, at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** The same calls, which first check the keys of their request. */
function checkingRequests(operations: ClusterAdministration): ClusterAdministration {
  const calls = (Object.keys(administrationCalls) as AdministrationCall[]).map((name) => {
    const call = operations[name].bind(operations) as (request: unknown) => Promise<unknown>
    const checked = async (request: unknown): Promise<unknown> => {
      checkClusterRequest(name, request)
      return await call(request)
    }
    return [name, checked]
  })
  return Object.fromEntries(calls) as ClusterAdministration
}
