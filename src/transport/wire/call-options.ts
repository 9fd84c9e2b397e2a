import type { PartitionHistory } from '../../base/history.js'
import { keysOf, warnOnce, warnUnknown } from '../../options/check.js'
import type { Consistency } from './client-service.js'

/** How a remote call may end early. */
export interface CallOptions {
  /** From now on; the option requestTimeoutMs unless given. */
  readonly timeoutMs?: number | undefined
  /** Aborting it rejects the call with ERR_ABORTED; a write already sent may still be applied. */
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

export const callKeys = keysOf<CallOptions>({ timeoutMs: 0, signal: 0 })
export const proposalKeys = keysOf<ProposalOptions>({
  timeoutMs: 0,
  signal: 0,
  routingEpoch: 0,
  history: 0,
  exactlyOnce: 0,
  tenant: 0,
})
export const queryKeys = keysOf<QueryOptions>({
  timeoutMs: 0,
  signal: 0,
  routingEpoch: 0,
  history: 0,
  consistency: 0,
})

/** Ignoring it would apply a repeated proposal twice. */
export const harmfulInProposals = {
  idempotencyKey: 'only the commands of defineMachine have it',
} as const

/** @param known for a call that takes more than `QueryOptions`. */
export function checkQueryOptions(call: string, options: QueryOptions, known = queryKeys): void {
  warnUnknown(call, options, known)
  const consistency: unknown = options.consistency ?? 'local'
  if (consistency === 'local' || consistency === 'linearizable') return
  warnOnce(`${call} takes the consistency 'linearizable' or 'local', and ignores any other`)
}
