import { isBytes } from '../../base/values.js'
import type { SqlStatement } from '../../machine/storage/sql-database.js'
import { CallStopped } from '../../machine/storage/storage.js'
import { ResultTooLarge } from '../../sqlite/driver/result-limit.js'
import { limitResult } from '../../sqlite/guard/user-database.js'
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
  collect(statement: SqlStatement<SqlValue[]>, given: readonly unknown[]): SqlValue[][] {
    const rows: SqlValue[][] = []
    let [bytesLeft, heapLeft] = [this.#bytesLeft, this.#heapLeft]
    try {
      for (const row of limitResult(statement, bytesLeft).iterate(...given)) {
        const contentBytes = contentBytesOf(row)
        bytesLeft -= valueBytes * row.length + contentBytes
        heapLeft -= heapBytesOf(row, contentBytes)
        if (bytesLeft < 0) throw tooBig(rows.length)
        if (heapLeft < 0)
          throw errorOf(beyondHeap(`a result of over ${rows.length} rows`, fewerRows))
        rows.push(row)
      }
    } catch (error) {
      throw error instanceof ResultTooLarge ? tooBig(rows.length) : error
    }
    this.#bytesLeft = bytesLeft
    this.#heapLeft = heapLeft
    return rows
  }

  /** The write has happened, so its rows cannot fail its step. @throws CallStopped, which fails the whole transaction. */
  collectWritten(statement: SqlStatement<SqlValue[]>, given: readonly unknown[]): SqlValue[][] {
    const bytesMax = Math.floor(this.#heapLeft / heapCosts.character)
    const rows = limitResult(statement, bytesMax).all(...given)
    for (const row of rows) this.#heapLeft -= heapBytesOf(row, contentBytesOf(row))
    if (this.#heapLeft < 0) throw stopped('the rows that it returns', 'return fewer')
    return rows
  }
}

export const errorOf = ({ code, message }: StepError): Error =>
  Object.assign(new Error(message), { code })

function tooBig(rowCount: number): Error {
  const message = `the result exceeds ${resultBytesMax / 2 ** 20} MiB after ${rowCount} rows; ${fewerRows}`
  return errorOf({ code: 'SQLITE_TOOBIG', message })
}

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
