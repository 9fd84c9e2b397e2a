/** What the engine replicates beside the user's state: idempotency keys, timers and events, and a database's SQL texts and migrations. */

export const tableNames = ['keys', 'timers', 'events', 'statements', 'migrations'] as const
export type TableName = (typeof tableNames)[number]

/** A record that was set, or with null deleted. */
export interface RecordChange {
  readonly table: TableName
  readonly key: string
  readonly record: string | null
}

/** Records in the order in which they were set. A record is bytes as Latin-1: a string costs a fraction of the memory of a Buffer. */
export class RecordTable {
  readonly records: Map<string, string>
  readonly #name: TableName
  readonly #onChange: (change: RecordChange) => void
  /** Kept, because a new iterator would step over every deleted entry again. */
  #oldest: Iterator<string, undefined> | null = null
  #bytes = 0

  constructor(
    name: TableName,
    records: Map<string, string>,
    onChange: (change: RecordChange) => void,
  ) {
    this.records = records
    this.#name = name
    this.#onChange = onChange
    for (const [key, record] of records) this.#bytes += key.length + record.length
  }

  /** Of keys and records together. */
  get bytes(): number {
    return this.#bytes
  }

  get(key: string): Buffer | undefined {
    const record = this.records.get(key)
    return record === undefined ? undefined : Buffer.from(record, 'latin1')
  }

  /** @param key must be new. */
  add(key: string, bytes: Buffer): void {
    const record = bytes.toString('latin1')
    this.records.set(key, record)
    this.#bytes += key.length + record.length
    this.#onChange({ table: this.#name, key, record })
  }

  delete(key: string): void {
    const record = this.records.get(key)
    if (record === undefined) return
    this.records.delete(key)
    this.#bytes -= key.length + record.length
    this.#onChange({ table: this.#name, key, record: null })
  }

  /** Deletes the oldest records until both limits hold. */
  trim(countMax: number, bytesMax: number): void {
    while (this.records.size > countMax || this.#bytes > bytesMax) {
      this.#oldest ??= this.records.keys()
      const { value: key } = this.#oldest.next()
      if (key === undefined) return
      this.delete(key)
    }
  }
}
