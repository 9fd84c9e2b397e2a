/** The arguments that `libsql` and `sqlClient` have in common. */
import { hostname } from 'node:os'

import { invalidArgument } from '../../base/values.js'
import { sqlPartition } from '../../machine/entries/sql-partition.js'
import type { SqlPartition } from '../../machine/entries/sql-partition.js'
import type { ReadSettings } from './remote-database.js'

/** How fresh the reads of a library are. */
export interface SqlReadOptions {
  /** Lets a node answer reads outside a transaction without asking the leader. They may then miss what other processes or threads have
   *  written within this many milliseconds, but never a write of the calling thread. Default: 0, which makes every read linearizable. */
  readonly staleMs?: number | undefined
  /** Whether interactive transactions run on the caller's node instead of the leader, and share commits. They may then read uncommitted
   *  writes, and fail if those are lost. Default: true for `sqlClient`; those of `libsql()` run locally, but read only committed data. */
  readonly localTransactions?: boolean | undefined
}

/** How operators see the transactions of this process. */
export const processName = (): string => `process ${process.pid} on ${hostname()}`

/** @throws ERR_INVALID_ARGUMENT */
export function partitionOfHandle(handle: unknown): SqlPartition {
  const partition = (handle as { [sqlPartition]?: SqlPartition } | null)?.[sqlPartition]
  if (partition !== undefined) return partition
  const expected =
    'what node.replicate or client.machine resolves to for a result of defineDatabase'
  throw invalidArgument('handle', handle, expected)
}

/** @throws ERR_INVALID_ARGUMENT */
export function readSettingsOf(
  given: SqlReadOptions,
  defaults: Pick<ReadSettings, 'localTransactions'>,
): ReadSettings {
  const { staleMs = 0, localTransactions } = given
  if (!Number.isFinite(staleMs) || staleMs < 0)
    throw invalidArgument('staleMs', staleMs, 'a finite number of milliseconds from 0')
  if (localTransactions !== undefined && typeof localTransactions !== 'boolean')
    throw invalidArgument('localTransactions', localTransactions, 'true or false')
  return { staleMs, localTransactions: localTransactions ?? defaults.localTransactions }
}
