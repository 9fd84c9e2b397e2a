import { ClustorError } from '../base/errors.js'
import { checkedHistory } from '../base/history.js'
import type { PartitionHistory } from '../base/history.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex } from '../base/ids.js'
import { copyBytes, payloadBytes, checkedPosition } from '../base/values.js'
import type { Payload } from '../base/values.js'
import { readName } from '../config/settings.js'
import type { PartitionCalls } from '../key-value/calls.js'
import { KeyValueClient } from '../key-value/client.js'
import { checkedCode } from '../machine/definition.js'
import { writeTimeLeft } from '../machine/entries/caller-time.js'
import { activationQuery, typedKind } from '../machine/entries/entries.js'
import { createHandle, untilActive } from '../machine/handle.js'
import type { AnyDefinition, MachineAccess, MachineHandle } from '../machine/handle.js'
import { inactive } from '../machine/metadata/machine-code.js'
import type { Activation } from '../machine/metadata/machine-code.js'
import { rulesOf } from '../machine/storage/rules.js'
import { lendJoined, lentBytesMin } from '../os/lent-bytes.js'
import type { PlainNodeStatus, PlainPartitionStatus } from '../replica/status/node-status.js'
import type { CallOptions, ProposalOptions, QueryOptions } from '../transport/wire/call-options.js'
import {
  callKeys,
  checkQueryOptions,
  harmfulInProposals,
  proposalKeys,
} from '../transport/wire/call-options.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { followIdentity } from '../security/credentials.js'
import {
  epochTarget,
  historyTarget,
  machineTarget,
  proposalHeadBytesMax,
  readHistory,
  tenantTarget,
  writeOperate,
  writeQuery,
  writeStatus,
} from '../transport/wire/client-codec.js'
import type { Operation, SubscriptionEntry } from '../transport/wire/client-service.js'
import { decodePlain } from '../transport/wire/control-codec.js'
import { bodyBytesMax } from '../transport/wire/frame-types.js'
import { systemTimers } from '../os/timers.js'
import type { ClusterAdministration } from '../control-plane/administration.js'
import { processRandom, readContext, readEndpoints } from './client-options.js'
import type { ClientOptions } from './client-options.js'
import { acquireClusterLock, runWithLock } from './cluster-lock.js'
import type { HeldLock, WithLockOptions } from './cluster-lock.js'
import { ClusterClient } from './cluster-client.js'
import { ClusterIdentity } from './cluster-identity.js'
import { clientClosed } from './context.js'
import type { ClientContext } from './context.js'
import { decodeLater, proposeDecoding } from '../transport/wire/decode-result.js'
import type { Decoding } from '../transport/wire/decode-result.js'
import { firstConnection } from './first-connection.js'
import { Deadlines } from './deadlines.js'
import { NodePool } from './node-pool.js'
import type { Proposed } from './proposal.js'
import { ProposalSession } from './proposal-session.js'
import { RequestQueue } from './request-queue.js'
import type { Answered, RepeatableRequest } from './request-queue.js'
import { Route } from './route.js'
import { sendStatements } from './send-statements.js'
import { SingleProposals } from './single-proposals.js'
import { Subscription } from './subscription.js'
import { builtInPoll, builtInQuery, kindOfTypedQuery, rawQuery } from './query-kinds.js'
import type { QueryKind } from './query-kinds.js'

export type { ClientOptions }

/** Where a subscription begins. */
export interface SubscribeOptions {
  /** The first index to deliver; by default the first one that the log has. */
  readonly from?: number | undefined
  /** Ends the subscription once the log has reached this index, even if that entry is not one that subscribers get. */
  readonly to?: number | undefined
  /** The `history` of the entry that `from` follows. In another history the subscription fails with ERR_HISTORY_CHANGED. */
  readonly history?: PartitionHistory | undefined
  /** Aborting it ends the subscription with ERR_ABORTED. */
  readonly signal?: AbortSignal | undefined
}

/** Which status. */
export interface StatusOptions extends CallOptions {
  /** Absent: the node as a whole. */
  readonly partition?: string | undefined
}

const subscribeKeys = keysOf<SubscribeOptions>({ from: 0, to: 0, history: 0, signal: 0 })
const statusKeys = keysOf<StatusOptions>({ partition: 0, timeoutMs: 0, signal: 0 })

interface PartitionAccess {
  readonly route: Route
  readonly session: ProposalSession
  readonly singles: SingleProposals
  readonly requests: RequestQueue
  readonly polls: RequestQueue
}

/** What a node gives to the client that forwards its own requests. */
interface NodeClientParts extends Pick<
  ClientContext,
  'cluster' | 'secure' | 'onStoreCall' | 'ofNode'
> {
  readonly endpoints: () => readonly string[]
  readonly options: ClientContext['options'] & Pick<ClientContext, 'connectTimeoutMs'>
}

/** A client that connects when it is first used, to endpoints that may change. Not public. */
export let clientOfNode: (parts: NodeClientParts) => Client

/** Connects to an endpoint before any request needs it, unless the client is connected to it. Not public. */
export let connectAhead: (client: Client, endpoint: string) => void

/** How far the leader of a typed partition has applied its log. Not public. */
export let appliedIndexAtLeader: (client: Client, partition: string) => Promise<number>

/** The way to a typed partition through a client. With the partition's activation, calls may say how long they wait. Not public. */
export let machineAccessOf: (
  client: Client,
  partition: string,
  active?: Activation,
) => Required<MachineAccess>

/** An operation that is safe to repeat, and that only a partition's leader answers. One with a `timeoutMs` may keep that node busy for
 *  so long. */
export let operateAtLeader: (
  client: Client,
  partition: string,
  operation: Operation,
  options: CallOptions,
) => Promise<unknown>

/** A client of a cluster: one connection per node, any number of requests under way at a time.
 *
 *  It finds the leader of a partition and follows it. Every failure is a ClustorError whose `outcome` says whether the
 *  proposal may still be applied. An open client keeps the process alive; a closed one does not. */
export class Client {
  readonly #endpoints: () => readonly string[]
  readonly #context: ClientContext
  readonly #pool: NodePool
  readonly #deadlines: Deadlines
  /** To any of the given endpoints. */
  readonly #anyRoute: Route
  readonly #anyQueue: RequestQueue
  readonly #partitions = new Map<string, PartitionAccess>()
  readonly #subscriptions = new Set<Subscription>()
  #closed: Promise<void> | null = null

  static {
    clientOfNode = ({ endpoints, ...parts }) =>
      new Client(endpoints, {
        ...parts,
        connectTimeoutMs: parts.options.connectTimeoutMs,
        clusterIdentity: new ClusterIdentity(),
        timers: systemTimers,
        random: processRandom,
      })
    connectAhead = (client, endpoint) => void client.#pool.get(endpoint)
    appliedIndexAtLeader = async (client, partition) => {
      const target = machineTarget(partition, typedKind)
      const write: RepeatableRequest['write'] = (writer, tag) =>
        writeQuery(writer, tag, 'linearizable', activationQuery)
      return (await client.#access(target).requests.send({ partition: target, write }, {})).index
    }
    operateAtLeader = async (client, partition, operation, options) => {
      const write: RepeatableRequest['write'] = (writer, tag) =>
        writeOperate(writer, tag, operation)
      const { payload } = await client
        .#access(partition)
        .requests.send({ partition, write, waitsForSilentNode: 'timeoutMs' in operation }, options)
      return decodePlain(payload, bodyBytesMax)
    }
    machineAccessOf = (client, partition, active = inactive) => {
      const target = machineTarget(partition, typedKind)
      if ('hasNoFailover' in active) client.#access(target).route.hasNoFailover = true
      const timing = { isTimed: rulesOf(active).sendsCallerTime }
      if (timing.isTimed) client.#access(target).session.writeTimeLeft = writeTimeLeft
      return {
        ...client.#proposing(target),
        partition,
        query: (request, options) =>
          client.#query(target, request, options, kindOfTypedQuery(request, timing)),
        statements: async (request, options) =>
          sendStatements(client.#access(target), target, request, options, client.#context.options),
      }
    }
  }

  private constructor(endpoints: () => readonly string[], context: ClientContext) {
    this.#endpoints = endpoints
    this.#context = context
    this.#pool = new NodePool(context)
    this.#deadlines = new Deadlines(context.timers)
    this.#anyRoute = new Route(this.#pool, endpoints, context)
    this.#anyQueue = new RequestQueue(this.#anyRoute, context, this.#deadlines)
  }

  /** Resolves when one endpoint has answered.
   *  @throws (by rejection) ERR_UNAVAILABLE when each one was tried in vain, or requestTimeoutMs has passed;
   *  ERR_CLUSTER_MISMATCH or ERR_VERSION_MISMATCH when a node refused; ERR_ABORTED by the signal; ERR_INVALID_ARGUMENT
   *  for options that are not valid. */
  static async connect(options: ClientOptions): Promise<Client> {
    const { signal } = options
    const { identity, cluster = null } = options
    const { tls: given } = options
    const plain = given === undefined ? undefined : () => given
    const secure = identity === undefined ? plain : await followIdentity(identity, cluster)
    const endpoints = readEndpoints(options)
    const client = new Client(() => endpoints, readContext(options, secure))
    try {
      await firstConnection(client.#anyRoute, endpoints, client.#context, signal)
      return client
    } catch (error) {
      await client.close()
      throw error
    }
  }

  /** Proposes a payload to a partition's state machine: applied exactly once, in the order of the calls to this partition,
   *  through lost connections and changes of leader. When the leader has too much to do the client waits for as long as it is told,
   *  and asks again until the deadline. The bytes are copied before the call returns.
   *  @returns the entry's index and what the state machine answered.
   *  @throws (by rejection) ERR_TIMEOUT and ERR_ABORTED (the proposal goes on if it was sent: outcome unknown);
   *  ERR_HISTORY_CHANGED, once, after a rollback or when the partition was created again;
   *  ERR_SESSION_EXPIRED (outcome unknown for what was under way); ERR_INVALID_ARGUMENT; ERR_TOO_LARGE; ERR_BUSY when inflightRequestsMax or
   *  inflightRequestBytesMax are used up; ERR_CLOSED. */
  async propose(
    partition: string,
    payload: Payload,
    options: ProposalOptions = {},
  ): Promise<Proposed> {
    warnUnknown('propose', options, proposalKeys, harmfulInProposals)
    const bytes = payloadBytes(payload, 'payload')
    const copy = bytes.length < lentBytesMin ? Buffer.from(bytes) : lendJoined([bytes])
    return this.#propose(partition, copy, options)
  }

  /** Asks a partition's state machine, through its `query`. The bytes are copied before the call returns.
   *  @throws (by rejection) ERR_TIMEOUT, ERR_ABORTED, ERR_BUSY, ERR_CLOSED, ERR_TOO_LARGE, ERR_INVALID_ARGUMENT,
   *  ERR_INVALID_RETURN_VALUE, and what the state machine throws. */
  async query(name: string, payload: Payload, options: QueryOptions = {}): Promise<Uint8Array> {
    checkQueryOptions('query', options)
    return this.#query(name, copyBytes(payloadBytes(payload, 'request')), options, rawQuery)
  }

  /** The applied proposals of a partition from an index on, in order, without gap or repetition, also over lost
   *  connections. Leaves a node that has no leader. The pace is the consumer's.
   *  @throws (by rejection) ERR_INDEX_COMPACTED when entries from there on are gone; ERR_HISTORY_CHANGED; ERR_NO_LEADER when no
   *  endpoint has had a leader for ten seconds; ERR_CLUSTER_MISMATCH; ERR_ABORTED; ERR_CLOSED. */
  subscribe(
    partition: string,
    options: SubscribeOptions = {},
  ): AsyncGenerator<SubscriptionEntry, void> {
    warnUnknown('subscribe', options, subscribeKeys)
    const { from, to, history, signal } = options
    if (this.#closed !== null) throw clientClosed()
    const cursor = {
      partition,
      fromIndex: asFirstIndex(from),
      toIndex: to === undefined ? Infinity : checkedPosition(to, 'to'),
      history: history === undefined ? null : checkedHistory(history),
    }
    const subscription = new Subscription(cursor, this.#anyRoute, this.#context, () =>
      this.#subscriptions.delete(subscription),
    )
    this.#subscriptions.add(subscription)
    return subscription.entries(signal)
  }

  /** The current history of a partition, according to its leader. Ask before reading versions or indexes that you will keep, and
   *  pass it as `history` when you use them.
   *  @returns undefined from a node of an earlier release. @throws (by rejection) as query. */
  async history(
    partition: string,
    options: CallOptions = {},
  ): Promise<PartitionHistory | undefined> {
    warnUnknown('history', options, callKeys)
    const { payload } = await this.#access(partition).requests.send(
      { partition, write: (writer, tag) => writeStatus(writer, tag, 'leader') },
      options,
    )
    const { history } = decodePlain(payload, bodyBytesMax) as { readonly history?: unknown }
    return history === undefined ? undefined : readHistory(history)
  }

  /** What one of the endpoints says about itself, or about one of its partitions: plain data. The type parameter keeps a
   *  caller's own type assertion valid.
   *  @throws (by rejection) as query. */
  status<Status = PlainPartitionStatus>(
    options: CallOptions & { readonly partition: string },
  ): Promise<Status>
  status<Status = PlainNodeStatus>(
    options?: CallOptions & { readonly partition?: undefined },
  ): Promise<Status>
  // eslint-disable-next-line @typescript-eslint/unified-signatures -- The default of the type parameter differs.
  status<Status = PlainNodeStatus | PlainPartitionStatus>(options?: StatusOptions): Promise<Status>
  async status(given: StatusOptions = {}): Promise<unknown> {
    warnUnknown('status', given, statusKeys)
    const { partition, ...options } = given
    const of = partition === undefined ? 'node' : 'partition'
    const { payload } = await this.#anyQueue.send(
      { partition: partition ?? '', write: (writer, tag) => writeStatus(writer, tag, of) },
      options,
    )
    return decodePlain(payload, bodyBytesMax)
  }

  /** Asks one of the endpoints to do something with its own part of a partition, or with itself: docs/reference/client-protocol.md, "Operations".
   *  @param partition null for an operation of the node itself.
   *  @returns plain data. @throws (by rejection) as query, and what the node says. */
  async operate(
    partition: string | null,
    operation: Operation,
    options: CallOptions = {},
  ): Promise<unknown> {
    warnUnknown('operate', options, callKeys)
    const on = partition === null ? 'cluster' : 'partition'
    const { payload } = await this.#anyQueue.send(
      {
        partition: partition ?? '',
        isRetriedByNode: partition === null,
        isForOneNode: partition !== null,
        write: (writer, tag) => writeOperate(writer, tag, operation, on),
      },
      options,
    )
    return decodePlain(payload, bodyBytesMax)
  }

  /** Nodes, members, leaderships and partitions of the cluster: any node takes these calls. */
  get cluster(): ClusterAdministration {
    return new ClusterClient(async (operation, timeoutMs) => {
      return this.operate(null, operation, { timeoutMs })
    })
  }

  /** The calls of the built-in key-value machine on a partition. All of them are refused with ERR_MACHINE_MISMATCH when the
   *  partition runs another machine. They are in order among themselves, not with `propose`. */
  keyValue(partition: string): KeyValueClient {
    const target = machineTarget(partition, 'key-value')
    const onCall = (): void => this.#context.onStoreCall?.(partition)
    return new KeyValueClient({
      ...this.#proposing(target, onCall),
      query: (request, options) => {
        onCall()
        return this.#query(target, request, options, builtInQuery)
      },
      poll: (request, options) => this.#query(target, request, options, builtInPoll),
      history: (options) => this.history(partition, options),
    })
  }

  /** As `Node.withLock`. The first lock of a cluster needs the role `admin`, because it creates a partition. */
  withLock<Result>(
    name: string,
    work: (lock: HeldLock) => Result,
    options: WithLockOptions = {},
  ): Promise<Awaited<Result>> {
    return runWithLock(() => acquireClusterLock(this, name, options), work)
  }

  /** The typed calls of a partition that runs a definition of `defineMachine`. Resolves when the partition accepts commands.
   *  @throws (by rejection) ERR_MACHINE_MISMATCH when it runs a raw state machine; as query. */
  async machine<Definition extends AnyDefinition>(
    partition: string,
    definition: Definition,
    options: CallOptions = {},
  ): Promise<MachineHandle<Definition>> {
    warnUnknown('machine', options, callKeys)
    const { timeoutMs = this.#context.options.requestTimeoutMs, signal } = options
    const code = checkedCode(definition)
    const active = await untilActive(machineAccessOf(this, partition), { timeoutMs, signal })
    return createHandle(code, machineAccessOf(this, partition, active))
  }

  /** Ends all connections. What is under way fails with ERR_CLOSED; what was sent may still be applied. */
  close(): Promise<void> {
    this.#closed ??= this.#closeAll()
    return this.#closed
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @throws at once, not by rejection, for a closed client and a name that is none. */
  #propose(partition: string, payload: Uint8Array, options: ProposalOptions): Promise<Proposed> {
    const { session, singles } = this.#accessFor(partition, options)
    const isOnce = options.exactlyOnce ?? true
    return isOnce ? session.propose(payload, options) : singles.propose(payload, options)
  }

  /** The ways in which the calls of one kind of machine propose. They throw as `#propose`. */
  #proposing(
    target: string,
    onCall?: () => void,
  ): Pick<PartitionCalls, 'propose'> & Decoding<ProposalOptions> {
    return {
      propose: (payload, options) => {
        onCall?.()
        return this.#propose(target, payload, options)
      },
      [proposeDecoding]: (payload, options, decode) => {
        onCall?.()
        return (options.exactlyOnce ?? true)
          ? this.#accessFor(target, options).session.propose(payload, options, decode)
          : decodeLater(this.#propose(target, payload, options), decode)
      },
    }
  }

  #accessFor(partition: string, options: ProposalOptions): PartitionAccess {
    const { tenant } = options
    const own = tenant === undefined ? partition : tenantTarget(partition, tenant)
    const target = targetOf(own, options)
    if (tenant !== undefined && !this.#partitions.has(target)) readName('tenant', tenant, 'propose')
    return this.#access(target)
  }

  /** @param request must not change until the promise is settled. @throws at once, as `#propose`. */
  #query(
    name: string,
    request: Uint8Array,
    options: QueryOptions,
    kind: QueryKind,
  ): Promise<Uint8Array> {
    const partition = targetOf(name, options)
    const consistency = options.consistency ?? 'linearizable'
    assertFits(request)
    const access = consistency === 'local' ? null : this.#access(partition)
    const queue = (kind.isPoll ? access?.polls : access?.requests) ?? this.#anyQueue
    const userCode = kind.describe?.bind(null, request)
    const write: RepeatableRequest['write'] = (writer, tag, sent) => {
      const timed = kind.withTimeLeft?.(request, sent.timeLeftMs(this.#context.timers.now()))
      writeQuery(writer, tag, consistency, timed ?? request)
    }
    return queue.send({ partition, write, userCode }, options).then(payloadOf)
  }

  async #closeAll(): Promise<void> {
    for (const { session, requests, polls, route } of this.#partitions.values()) {
      session.close()
      requests.close()
      polls.close()
      route.close()
    }
    this.#anyQueue.close()
    this.#anyRoute.close()
    for (const subscription of this.#subscriptions) subscription.end(clientClosed())
    this.#deadlines.close()
    await this.#pool.close(clientClosed())
  }

  #access(partition: string): PartitionAccess {
    if (this.#closed !== null) throw clientClosed()
    let access = this.#partitions.get(partition)
    if (access === undefined) {
      const route = new Route(this.#pool, this.#endpoints, this.#context)
      const requests = new RequestQueue(route, this.#context, this.#deadlines)
      access = {
        route,
        session: new ProposalSession(partition, route, this.#context, this.#deadlines),
        singles: new SingleProposals(partition, requests, this.#context),
        requests,
        polls: new RequestQueue(route, this.#context, this.#deadlines),
      }
      this.#partitions.set(partition, access)
    }
    return access
  }
}

const payloadOf = ({ payload }: Answered): Uint8Array => payload

/** 0 stands for the first entry that the log has. */
function asFirstIndex(from: number | undefined): LogIndex {
  if (from === undefined) return asIndex(0)
  if (Number.isSafeInteger(from) && from >= 1) return asIndex(from)
  throw new ClustorError('ERR_INVALID_ARGUMENT', `from is ${from}; it must be an index from 1 up`)
}

function assertFits(request: Uint8Array): void {
  const limitBytes = bodyBytesMax - proposalHeadBytesMax
  if (request.length <= limitBytes) return
  throw new ClustorError('ERR_TOO_LARGE', `a query has at most ${limitBytes} bytes`, {
    fields: { requestBytes: request.length, limitBytes },
  })
}

/** Whoever names a routing epoch or a history hears when the partition has left it. */
function targetOf(
  target: string,
  { routingEpoch, history }: Pick<QueryOptions, 'routingEpoch' | 'history'>,
): string {
  const routed = routingEpoch === undefined ? target : epochTarget(target, routingEpoch)
  return history === undefined ? routed : historyTarget(routed, checkedHistory(history))
}
