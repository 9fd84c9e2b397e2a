/** What a node offers to remote clients; `ClientServer` carries it over the network. */
import type { ByteRanges } from '../../base/byte-ranges.js'
import type { ClustorError } from '../../base/errors.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex, Term } from '../../base/ids.js'
import type { CallGuard } from '../../security/call-guard.js'
import type { Caller, CallerRole } from '../../security/identity.js'

/** Where a proposal stands in its session (src/apply/command.ts). */
export interface RequestStamp {
  readonly session: LogIndex
  readonly sequence: number
  readonly acknowledgedSequence: number
}

/** How fresh an answer must be: `local` may be stale. */
export type Consistency = 'linearizable' | 'local'

/** Takes the answer of one request. Exactly one of the two is called, once, at any time; what comes later is ignored. */
export interface Reply {
  /** @param index the session id for open-session. */
  answer(index: LogIndex, payload: Uint8Array): void
  /** The code, message, outcome and plain fields (leaderHint: the client address of the leader) of a ClustorError travel to the client;
   *  anything else becomes ERR_INTERNAL. */
  fail(error: unknown): void
}

/** Takes the answers of a batch of requests, by their position in it. For each position it is a `Reply`. */
export interface Replies {
  /** Whether the client is gone or far behind with reading: a read is better refused than answered then. */
  readonly isClogged?: boolean
  /** @param index the entry's index for a proposal, the applied index for a query. */
  answer(position: number, index: LogIndex, payload: Uint8Array): void
  /** `answer` with a copy of the short payload `bytes[start, end)`. */
  answerRange(position: number, index: LogIndex, bytes: Buffer, start: number, end: number): void
  fail(position: number, error: unknown): void
  failAll(error: unknown): void
  /** The request is a long poll that waits, and no longer counts as in flight. */
  park?(position: number): void
}

/** A proposal that was applied. */
export interface SubscriptionEntry {
  /** The position in the log; to resume after this entry, subscribe from `index + 1`. */
  readonly index: LogIndex
  /** The Raft term in which the leader appended the entry. */
  readonly term: Term
  /** The bytes that were proposed. */
  readonly payload: Uint8Array
  /** The history that `index` belongs to: store it with a cursor, and pass both to `subscribe`. Nodes of earlier releases send none. */
  readonly history?: PartitionHistory
}

/** What a subscriber knows about histories. */
export interface Subscriber {
  /** False for a client of an earlier release. */
  readonly knowsHistories: boolean
  /** The history of its cursor, if it has named one. */
  readonly history: PartitionHistory | null
  readonly checkRole?: RoleCheck
  /** Whether it takes entries with the term 0, which only say how far the log has been read. */
  readonly wantsProgress?: boolean
}

/** Something that an operator asks of one node: its name, and what else it needs. */
export interface Operation {
  /** The name of the call, such as `drainNode`. */
  readonly operation: string
  /** The arguments of the call, by name. */
  readonly [argument: string]: unknown
}

/** Admits a caller's SQL, for which the database decides what role is needed. A `member` is a node of the cluster.
 *  @throws ERR_FORBIDDEN */
export type RoleCheck = (needed: CallerRole | 'member') => void

/** Who proposes. */
export interface Proposer {
  /** As sessions know him; null on a port that asks nobody for a certificate. */
  readonly owner: string | null
  /** Whose share of a busy partition it is; null: nobody's. */
  readonly tenant: string | null
  readonly checkRole?: RoleCheck
}

/** One partition as clients see it. Calls come in the order in which a client sent them. Payloads are views of receive buffers;
 *  they stay valid for as long as they are referenced, unless the call sets `isConsumed`. Calls report failures to the reply and do not throw. */
export interface PartitionService {
  /** The kind of its state machine; null when that does not tell. */
  readonly machine: string | null
  /** Null where there is only ever one. */
  history?(): PartitionHistory | null
  /** Why a request that names a history is not served here; null if it is. */
  historyRefusal?(expected: PartitionHistory): ClustorError | null
  /** @param stamp of the first payload; each later one has the next sequence number. */
  propose(payloads: ByteRanges, stamp: RequestStamp | null, replies: Replies, from: Proposer): void
  query(requests: readonly Uint8Array[], consistency: Consistency, replies: Replies): void
  /** @param owner who alone may use it. */
  openSession(reply: Reply, owner?: string | null): void
  /** Applied proposals from an index on, in order, page by page, without end; `signal` aborts when the client has gone.
   *  The next page is asked for when this one is on its way to the client. Its payloads are valid until then.
   *  @param pace is awaited before work on a page.
   *  @throws (by rejection) ERR_INDEX_COMPACTED when entries from there on are gone; ERR_HISTORY_CHANGED; ERR_NO_LEADER. */
  subscribe(
    fromIndex: LogIndex,
    signal: AbortSignal,
    pace: () => Promise<void>,
    subscriber: Subscriber,
  ): AsyncIterable<readonly SubscriptionEntry[]>
  /** Plain data (no bigint, no class): what `client.status` returns. @throws ERR_NOT_LEADER if only the leader is asked. */
  status(replica?: 'any' | 'leader'): unknown
  /** Does what an operator asks. @returns plain data. @throws (by rejection) ERR_INVALID_ARGUMENT for an unknown operation. */
  operate(operation: Operation, checkRole?: RoleCheck): Promise<unknown>
}

/** A node as clients see it. */
export interface ClientService {
  readonly cluster: string
  /** Null while the cluster has no id. */
  clusterId?(): string | null
  /** Whether the cluster has deleted the partition of that name and history. */
  isDeleted?(partition: string, history: PartitionHistory): boolean
  /** The node's name. */
  readonly node: string
  /** Largest payload of a proposal; told to clients, so that they refuse larger ones themselves. */
  readonly proposalBytesMax: number
  /** Decides who may operate a partition. */
  readonly guard: Pick<CallGuard, 'pass'>
  /** Null when this node does not hold the partition. */
  partition(name: string): PartitionService | null
  /** The routing epoch of a partition as far as this node knows; null without one. */
  routingEpochOf?(partition: string): number | null
  /** Where clients reach a node that holds a partition that this one does not; null when none is known. */
  holderOf?(partition: string): string | null
  /** Plain data about the node as a whole. */
  status(): unknown
  /** Does what is asked of the node or the cluster.
   *  @returns plain data. @throws (by rejection) ERR_INVALID_ARGUMENT for an unknown operation; ERR_FORBIDDEN. */
  operate(operation: Operation, caller: Caller): Promise<unknown>
}
