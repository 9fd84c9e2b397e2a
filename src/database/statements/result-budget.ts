import { isBytes } from '../../base/values.js'
import { CallStopped } from '../../machine/storage/storage.js'
import { beyondHeap, heapCosts, requestHeapBytes } from './memory.js'
import { resultBytesMax } from './steps.js'
import type { SqlValue, StepError } from './steps.js'

/** What a value takes in a result, besides its text or bytes. */
const valueBytes = 16
const fewerRows = 'add a LIMIT, and read it in parts'

/** What the results of one request may still take, in bytes and of the heap. */
export class ResultBudget {
  #bytesLeft = resultBytesMax
  #heapLeft: number

  /** @param heapBytesMax the limit of the request's sender. */
  constructor(heapBytesMax = Infinity) {
    this.#heapLeft = Math.min(requestHeapBytes, heapBytesMax)
  }

  /** @throws CallStopped, because there is no room even for an error. */
  addStep(columnCount: number): void {
    this.#heapLeft -= heapCosts.step + columnCount * (heapCosts.row + heapCosts.value)
    if (this.#heapLeft < 0) throw stopped('the results of its statements', 'send them in parts')
  }

  /** @throws SQLITE_TOOBIG, and then takes nothing. */
  collect(source: Iterable<SqlValue[]>): SqlValue[][] {
    const rows: SqlValue[][] = []
    let [bytesLeft, heapLeft] = [this.#bytesLeft, this.#heapLeft]
    for (const row of source) {
      const contentBytes = contentBytesOf(row)
      bytesLeft -= valueBytes * row.length + contentBytes
      heapLeft -= heapBytesOf(row, contentBytes)
      if (bytesLeft < 0) {
        const message = `the result exceeds ${resultBytesMax / 2 ** 20} MiB after ${rows.length} rows; ${fewerRows}`
        throw errorOf({ code: 'SQLITE_TOOBIG', message })
      }
      if (heapLeft < 0) throw errorOf(beyondHeap(`a result of over ${rows.length} rows`, fewerRows))
      rows.push(row)
    }
    this.#bytesLeft = bytesLeft
    this.#heapLeft = heapLeft
    return rows
  }

  /** The write has happened, so its rows cannot fail its step. @throws CallStopped, which fails the whole transaction. */
  addWritten(rows: readonly SqlValue[][]): void {
    for (const row of rows) this.#heapLeft -= heapBytesOf(row, contentBytesOf(row))
    if (this.#heapLeft < 0) throw stopped('the rows that it returns', 'return fewer')
  }
}

export const errorOf = ({ code, message }: StepError): Error =>
  Object.assign(new Error(message), { code })

function contentBytesOf(row: readonly SqlValue[]): number {
  let byteCount = 0
  for (const value of row)
    if (typeof value === 'string' || isBytes(value)) byteCount += Buffer.byteLength(value)
  return byteCount
}

const heapBytesOf = (row: readonly SqlValue[], contentBytes: number): number =>
  heapCosts.row + heapCosts.value * row.length + heapCosts.character * contentBytes

const stopped = (what: string, remedy: string): CallStopped =>
  new CallStopped('ERR_TOO_LARGE', beyondHeap(what, remedy).message)
