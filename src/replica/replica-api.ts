/** The calls of a replica that programs see, and their options. */
import type { SessionOwner, SessionStamp } from '../apply/command.js'
import type { PartitionHistory } from '../base/history.js'
import type { LogIndex } from '../base/ids.js'
import { keysOf } from '../options/check.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import type { ReadOptions } from './reads/read-gate.js'

/** A call that rests on an index or version that was read earlier. */
export interface HistoryOptions extends CallOptions {
  /** The history that it was read in, from `status()` or a subscription. In another one the call fails with ERR_HISTORY_CHANGED. */
  readonly history?: PartitionHistory | undefined
}

/** How to propose. */
export interface ProposeOptions extends HistoryOptions {
  /** Makes the proposal exactly-once: `session.next()`, and the same stamp again for a retry. */
  readonly session?: SessionStamp | null | undefined
  /** Whose it is: a leader with too much to do shares its room between tenants (docs/explanation/overload.md). */
  readonly tenant?: string | null | undefined
  /** See ForwardOptions. */
  readonly forward?: false | undefined
}

/** How to propose on any node. */
export interface ForwardOptions extends HistoryOptions {
  /** Sends the proposal to the leader, and retries it through leader changes in a session that applies it once. */
  readonly forward: true
  /** The tenant that the proposal counts against when the leader is overloaded. Default: none. */
  readonly tenant?: string | undefined
}

/** What a forwarded proposal gives: the same on every node, and as for a remote client. */
export interface ForwardedResult {
  /** The log index at which the proposal was applied. */
  readonly index: LogIndex
  /** The bytes that the state machine returned; none for undefined and null, and JSON text for anything else. */
  readonly result: Uint8Array
}

export interface SessionOptions extends CallOptions {
  /** Who may use it from outside this process. */
  readonly owner?: SessionOwner
}

/** Where a subscription begins, and who may end it. */
export interface SubscribeOptions {
  /** The first index wanted; by default the first of the log. */
  readonly from?: number
  /** Ends the subscription once the log has reached this index, even if that entry is not one that subscribers get. */
  readonly to?: number | undefined
  /** The `history` of the entry that `from` follows. In another history the subscription fails with ERR_HISTORY_CHANGED. */
  readonly history?: PartitionHistory | undefined
  /** How long to wait for entries while this replica has no leader, before ERR_NO_LEADER. Default: requestTimeoutMs. May be Infinity. */
  readonly leaderTimeoutMs?: number | undefined
  /** Aborting it ends the subscription with ERR_ABORTED. */
  readonly signal?: AbortSignal | undefined
}

/** The keys that each call accepts. */
export const optionKeys = {
  propose: keysOf<ProposeOptions>({
    timeoutMs: 0,
    signal: 0,
    history: 0,
    session: 0,
    tenant: 0,
    forward: 0,
  }),
  openSession: keysOf<SessionOptions>({ timeoutMs: 0, signal: 0, owner: 0 }),
  read: keysOf<ReadOptions>({ timeoutMs: 0, signal: 0, anywhere: 0, forward: 0, readGate: 0 }),
  readAt: keysOf<HistoryOptions>({ timeoutMs: 0, signal: 0, history: 0 }),
  subscribe: keysOf<SubscribeOptions>({
    from: 0,
    to: 0,
    history: 0,
    leaderTimeoutMs: 0,
    signal: 0,
  }),
}

/** The members of a replica that programs may use. */
export type PartitionMember =
  | 'name'
  | 'propose'
  | 'openSession'
  | 'closeSession'
  | 'read'
  | 'readAt'
  | 'readLocal'
  | 'subscribe'
  | 'changeMembership'
  | 'changeFence'
  | 'transferLeadership'
  | 'snapshot'
  | 'snapshots'
  | 'compact'
  | 'status'
  | 'nextChange'
  | 'fail'
