import type { PartitionHistory } from '../../base/history.js'
import type { Consistency } from './client-service.js'

/** How a remote call may end early. */
export interface CallOptions {
  /** From now on; the option requestTimeoutMs unless given. */
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** A request to a partition. */
interface RoutedOptions extends CallOptions {
  /** The one of `cluster.partitions()` that the caller goes by: when the partition has moved since, the request is refused with
   *  ERR_ROUTING_EPOCH. Absent: wherever it is. */
  readonly routingEpoch?: number | undefined
  /** The history in which the caller read the versions or indexes that the request rests on (`Client.history`). In another one the
   *  request is refused with ERR_HISTORY_CHANGED. Proposals are in order only with those that name the same history. */
  readonly history?: PartitionHistory | undefined
}

/** How a proposal travels. */
export interface ProposalOptions extends RoutedOptions {
  /** True unless given: the client repeats the proposal until its deadline, in a session that lets it take effect once. False sends it
   *  once and without a session: a refusal such as ERR_BUSY is told at once instead of waited for, there is no order among such
   *  proposals, and a lost connection leaves the outcome unknown. */
  readonly exactlyOnce?: boolean | undefined
  /** Whose it is: a leader with too much to do shares its room between tenants. A certificate for a tenant decides it instead. */
  readonly tenant?: string | undefined
}

/** How a query is answered. */
export interface QueryOptions extends RoutedOptions {
  /** `linearizable` (the default) sees every write that was acknowledged before the query began; `local` asks any one of
   *  the given endpoints for what it has applied. */
  readonly consistency?: Consistency | undefined
}
