import type { MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type { RecordTable } from '../../machine/storage/records.js'

/** Replicas must agree on these limits, so they are part of the format. */
const countMax = 1000
export const textLengthMax = 4096

const tables = new WeakMap<RecordTable, StatementTable>()

export function statementTableOf({ statements }: MachineMetadata): StatementTable {
  const known = tables.get(statements)
  if (known !== undefined) return known
  const table = new StatementTable(statements)
  tables.set(statements, table)
  return table
}

/** Numbers the SQL texts of a partition in the order in which entries bring them, so that later entries need only the number. A full
 *  table starts anew. */
class StatementTable {
  readonly table: RecordTable
  readonly #texts: string[]
  readonly #numbers: Map<string, number>

  constructor(table: RecordTable) {
    this.table = table
    this.#texts = [...table.records.keys()].map((key) => String(table.get(key)))
    this.#numbers = new Map(this.#texts.map((text, number) => [text, number]))
  }

  /** Call it for every statement of an entry that takes effect, in order. */
  decode(statement: string | number): string {
    if (typeof statement === 'number') return this.#texts[statement] ?? ''
    if (statement.length > textLengthMax) return statement
    if (this.#texts.length === countMax) {
      for (const key of this.table.records.keys()) this.table.delete(key)
      this.#texts.length = 0
      this.#numbers.clear()
    }
    const number = this.#texts.push(statement) - 1
    this.#numbers.set(statement, number)
    this.table.add(String(number), Buffer.from(statement))
    return statement
  }

  /** The inverse of `decode`, for the entries of one batch. It leaves the table as it is. */
  encoder(): (text: string) => string | number {
    let known: Map<string, number> | null = this.#numbers
    let count = this.#texts.length
    const added = new Map<string, number>()
    return (text) => {
      const number = known?.get(text) ?? added.get(text)
      if (number !== undefined || text.length > textLengthMax) return number ?? text
      if (count === countMax) {
        known = null
        count = 0
        added.clear()
      }
      added.set(text, count++)
      return text
    }
  }
}
