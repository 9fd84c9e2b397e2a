/** The shop's clients run in three processes: inside clustor's nodes, or beside PostgreSQL. */
import { ClustorError } from '../../src/client.js'
import { runClosedLoop } from '../cluster/closed-loop.js'
import type { LoopResult } from '../cluster/closed-loop.js'
import type { Load, ShopLoad } from './system.js'

/** What one process is asked to run. */
export interface ShopOrder extends Load {
  readonly load: ShopLoad
  readonly warmUpSeconds: number
}

export type ShopResult = Pick<LoopResult, 'operations' | 'seconds' | 'failed' | 'p99Us'>

export type ShopRequest = () => Promise<unknown>

const idle: ShopResult = { operations: 0, seconds: 1, failed: 0, p99Us: 0 }

const requests: Partial<Record<ShopLoad, ShopRequest>> = {}

/** Sends the `ShopResult` to the parent process. @param prepare is called once for each load. */
export function answerShopOrder(prepare: (load: ShopLoad) => ShopRequest, order: ShopOrder): void {
  runShopOrder((requests[order.load] ??= prepare(order.load)), order).then(
    (result) => process.send?.(result),
    () => process.exit(1),
  )
}

function runShopOrder(
  request: ShopRequest,
  { clients, seconds, warmUpSeconds }: ShopOrder,
): Promise<ShopResult> {
  if (clients === 0) return Promise.resolve(idle)
  return runClosedLoop({
    clients,
    warmUpMs: 1_000 * warmUpSeconds,
    measuredMs: 1_000 * seconds,
    request,
    signal: new AbortController().signal,
    onMeasured: () => undefined,
  })
}

/** The clients of the process at a position from 0 to 2. The first has a lone client. */
export const shareOf = (order: ShopOrder, position: number): ShopOrder => ({
  ...order,
  clients: Math.ceil((order.clients - position) / 3),
})

/** @throws ERR_UNAVAILABLE if a request has failed. */
export function sumOf(results: readonly ShopResult[]): { perSecond: number } & ShopResult {
  const sum = (of: (result: ShopResult) => number): number =>
    results.reduce((total, result) => total + of(result), 0)
  const failed = sum((result) => result.failed)
  if (failed > 0)
    throw new ClustorError('ERR_UNAVAILABLE', `${failed} requests failed; use an idle machine`)
  return {
    perSecond: sum(({ operations, seconds }) => operations / seconds),
    operations: sum(({ operations }) => operations),
    seconds: Math.max(...results.map(({ seconds }) => seconds)),
    p99Us: Math.max(...results.map(({ p99Us }) => p99Us)),
    failed,
  }
}
