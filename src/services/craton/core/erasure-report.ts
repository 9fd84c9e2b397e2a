/** What an erasure changes in a tenant's tables, besides the events that it removes. */
export interface ErasureReport {
  /** Those that change. */
  readonly tables: readonly TableChanges[]
  /** How many events of other streams no longer apply, counted once for each table. */
  readonly parked_count: number
  /** The first 100 of them. */
  readonly parked: readonly {
    readonly table: string
    readonly position: string
    readonly error: string
  }[]
  /** Migrations that no longer apply, such as one that adds a constraint. */
  readonly failed_migrations: readonly { readonly name: string; readonly error: string }[]
}

/** Numbers of rows. `erased` rows were inserted by the erased stream and go with it; `removed` ones by other streams. */
export interface TableChanges extends Readonly<Record<RowChange['change'], number>> {
  readonly table: string
  /** Up to 20 of each kind. */
  readonly rows: readonly RowChange[]
}

/** The report of a completed erasure has nothing of the old rows: no `before`, no `key` of a removed row, and no erased rows. */
export interface RowChange {
  readonly change: 'changed' | 'removed' | 'added' | 'erased'
  /** Of the event that inserted the row; -1 for a seed. */
  readonly position: string
  readonly key?: RowValues | undefined
  readonly before?: RowValues
  readonly after?: RowValues
}

/** Values as text, by column. */
export type RowValues = Readonly<Record<string, string | null>>
