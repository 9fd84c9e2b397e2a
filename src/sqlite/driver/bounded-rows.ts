/** Reads all rows of a statement, unless they would exhaust the heap. Only then does it refuse: a query may reduce many rows to a small
 *  reply, so the size of a reply is no limit. */
import { getHeapStatistics } from 'node:v8'

import { heapUse } from '../../os/heap-use.js'
import { CallStopped } from '../../machine/storage/storage.js'
import { plainRow } from './compiled-statement.js'
import type { RowMode } from './compiled-statement.js'

const checkBytes = 1024 * 1024
const valueBytes = 32
/** V8 gives up shortly before the limit, when collections no longer free much. */
const heapShareMax = 0.9
/** A smaller result is not what fills the heap. */
const resultShareMin = 0.05

/** @throws CallStopped */
export function allRows(source: Iterator<unknown>, mode: RowMode): unknown[] {
  const rows: unknown[] = []
  let [byteCount, nextCheckBytes] = [0, checkBytes]
  try {
    for (let next = source.next(); next.done !== true; next = source.next()) {
      rows.push(plainRow(next.value, mode))
      byteCount += estimateBytes(next.value as object)
      if (byteCount < nextCheckBytes) continue
      nextCheckBytes = byteCount + checkBytes
      assertHeapHasRoom(rows.length, byteCount)
    }
  } catch (error) {
    // `node:sqlite` does not reset a statement that has failed, and would throw the same error at its next use.
    source.return?.()
    throw error
  }
  return rows
}

function estimateBytes(row: object): number {
  let byteCount = valueBytes
  for (const value of Array.isArray(row) ? row : Object.values(row))
    byteCount += valueBytes + (typeof value === 'string' ? value.length : 0)
  return byteCount
}

function assertHeapHasRoom(rowCount: number, byteCount: number): void {
  const { limit } = heapUse()
  // The rows in the young generation are about to be moved into the old one.
  const { used_heap_size: used } = getHeapStatistics()
  if (used < heapShareMax * limit || byteCount < resultShareMin * limit) return
  throw new CallStopped(
    'ERR_TOO_LARGE',
    `its statement has filled the heap after ${rowCount} rows; add a LIMIT, or read the rows with iterate()`,
  )
}
