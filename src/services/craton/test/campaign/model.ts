/** What a cluster must show, from what it has acknowledged. */

export interface ModelAppend {
  readonly first: number
  readonly last: number
  /** The person whose stream each event is in. */
  readonly people: readonly string[]
  /** Where the cursor moved with it. */
  readonly cursor: number
}

export interface ModelMigration {
  readonly position: number
  readonly table: string
}

/** One history of the log. */
export interface History {
  readonly appends: readonly ModelAppend[]
  readonly migrations: readonly ModelMigration[]
}

/** What is left of a history when only its first `size` records are. */
export const cutHistory = ({ appends, migrations }: History, size: number): History => ({
  appends: appends.filter(({ last }) => last < size),
  migrations: migrations.filter(({ position }) => position < size),
})

export const splitsAppend = ({ appends }: History, size: number): boolean =>
  appends.some(({ first, last }) => first < size && size <= last)

export const cursorOf = ({ appends }: History): number => appends.at(-1)?.cursor ?? -1

/** The text that only the events of one person have. */
export const secretOf = (person: string): string => `secret of ${person}.`

/** Position and text of each event that can still be read. */
export const visibleEvents = ({ appends }: History, erased: ReadonlySet<string>): unknown[][] =>
  appends.flatMap(({ first, people }) =>
    people.flatMap((person, at) => (erased.has(person) ? [] : [[first + at, secretOf(person)]])),
  )
