/** Estimates what a request and its result take on the heap, with all their copies on the way. The limits in bytes alone would let a
 *  small heap overflow, and V8 then ends the process. */
import { heapUse } from '../../os/heap-use.js'
import type { StepError } from './steps.js'

/** Bytes of heap for each of these. A `sign` is a bracket, a comma or a colon of JSON. */
export const heapCosts = { step: 800, row: 250, value: 120, character: 3, token: 250, sign: 100 }

/** What one request may take. */
export const requestHeapBytes = Math.floor(0.6 * heapUse().limit)

/** No result within the limit in bytes takes more. */
export const resultHeapBytesMax = 1024 ** 3

export const beyondHeap = (what: string, remedy: string): StepError => ({
  code: 'SQLITE_TOOBIG',
  message: `${what} would take too much of the heap; ${remedy}, or raise --max-old-space-size`,
})

/** Whether SQL text is small enough to be split into tokens. */
export function tokensFit(sql: string): boolean {
  let countLeft = requestHeapBytes / heapCosts.token
  if (sql.length <= countLeft) return true
  const pattern = /'[^']*'|[\w$\u0080-\uffff]+|[;(.?"`[]/g
  while (countLeft >= 0 && pattern.test(sql)) countLeft -= 1
  return countLeft >= 0
}
