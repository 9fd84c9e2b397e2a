import type { ErasureReport, RowValues } from '../core/erasure-report.js'
import type { ErrorCode } from '../core/errors.js'
import type { Read } from './reading.js'

/** The stream whose events are migrations. */
export const migrationStream = '$schema'

/** The folder in which the server leaves the files of another embedded database, for a new one to begin with. */
export const copiedName = 'copied'

/** What makes projections depend on each other: their rules, or also their foreign keys. */
export type Links = 'rules' | 'constraints'

export interface Migration {
  readonly name: string
  readonly sql: string
  /** The sequences that it creates follow positions. Without this they count rows. */
  readonly sequences?: 'position'
  /** Of its backfill; `rules` when absent. */
  readonly links?: Links
}

/** The type of the events in `$schema` that are no migrations. */
export const parkingType = 'craton.parking'

/** An operator lets a stopped projection go on without the event at which it stopped. */
export interface Parking {
  readonly projection: string
  readonly position: number
  /** Of its backfill; `rules` when absent. */
  readonly links?: Links
}

/** Why a table gets no events. */
export interface Stop {
  readonly table: string
  readonly rule: string
  readonly position: number
  readonly error: string
}

/** An event before an erasure is parked when a rule fails for it, unless that rule was stopped there already. */
export interface Erasure {
  readonly position: number
  readonly stopped: readonly Pick<Stop, 'rule' | 'position'>[]
  /** With `constraints`, its replay also parks the events that violate the constraint of a later migration. */
  readonly links?: Links
}

/** What a dry run is asked about. */
export interface PlannedErasure extends Pick<Erasure, 'links'> {
  /** As the log knows it. */
  readonly stream: string
}

/** An erasure that a database only pretends. */
export interface Preview {
  /** As the log knows it. */
  readonly stream: string
  readonly erasure: Erasure
}

/** A record as the server hands it over; the process opens it. */
export interface FeedRecord {
  readonly position: number
  readonly time: string
  readonly version: number
  readonly stored: string
  /** Its stream's keys; absent when the event is not encrypted. */
  readonly streamKeys: string | undefined
}

/** The schema that shows the tables as of a position, and all relations of the database. */
export interface Era {
  readonly schema: string
  readonly relations: readonly {
    readonly schema: string
    readonly name: string
    readonly isView: boolean
  }[]
  /** Functions that would read the rows of today, and the views and functions that call them. */
  readonly bound: readonly string[]
}

/** What a database is asked, or is to take. */
export type Request =
  | { readonly kind: 'open'; readonly key: Buffer }
  | {
      readonly kind: 'take'
      readonly records: readonly FeedRecord[]
      readonly upTo: number
      /** The tenant's last one. */
      readonly erasure: FeedRecord | Erasure | null
    }
  | { readonly kind: 'can-erase'; readonly records: readonly FeedRecord[] }
  | { readonly kind: 'erase'; readonly records: readonly FeedRecord[] }
  | { readonly kind: 'scrub' }
  | { readonly kind: 'digests' }
  | {
      readonly kind: 'buckets'
      readonly table: string
      readonly buckets: readonly number[]
      readonly position: number
    }
  | { readonly kind: 'read'; readonly read: Read; readonly pinned: number | null }
  | { readonly kind: 'era'; readonly position: number }
  | (Migration & { readonly kind: 'check' })
  | { readonly kind: 'schema' }
  | { readonly kind: 'projections' }
  | { readonly kind: 'close' }

export type RequestOf<Kind> = Extract<Request, { kind: Kind }>

export interface Progress {
  /** The log is in the tables up to here. */
  readonly position: number
  /** Tables whose rules are stopped. */
  readonly failed: readonly string[]
  readonly stopped: readonly Stop[]
  /** The names of the migrations that failed here, and have not been applied since. */
  readonly failedMigrations: readonly string[]
  readonly warnings: readonly TableWarning[]
  /** Relations that are behind `position` until a backfill ends. Each `take` continues it. */
  readonly backfilling: readonly string[]
}

/** Sent with the result of every statement that names one of the relations. */
export interface TableWarning {
  /** Null for a failed migration, which may concern any. */
  readonly relations: readonly string[] | null
  readonly message: string
}

/** The requests that `TenantDatabase` answers. */
export type OwnerRequest = Exclude<Request, { kind: 'open' | 'close' | 'read' | 'era' }>

export interface Answers {
  readonly open: Progress
  readonly take: Progress
  /** Messages of PostgreSQL's protocol. */
  readonly read: Buffer
  readonly era: Era
  readonly check: { readonly known: boolean; readonly warnings: readonly string[] }
  /** Whether the records of erased streams can be taken out without a replay. */
  readonly 'can-erase': boolean
  /** Null if they cannot. */
  readonly erase: Progress | null
  /** After `erase` and its backfill: whether the tables are those of a replay, and the files have nothing of the events. */
  readonly scrub: boolean
  readonly digests: Digests
  readonly buckets: readonly BucketRow[]
  readonly schema: Schema
  readonly projections: readonly Projection[]
  readonly close: unknown
}

/** Enough of a database to find where another one differs. */
export interface Digests {
  readonly tables: readonly {
    readonly name: string
    /** Empty without a primary key. */
    readonly key: readonly string[]
    readonly rowCount: number
    readonly buckets: Readonly<Record<number, string>>
  }[]
  readonly parked: ErasureReport['parked']
  readonly migrations: Schema['migrations']
}

export interface BucketRow {
  /** The key, or the whole row of a table without one. */
  readonly identity: string
  readonly row: RowValues
  /** Of the event that inserted it. */
  readonly position: number
}

/** The answer of `POST /v1/tenants/ID/sql`. */
export interface SqlResult {
  readonly columns: string[]
  readonly names: string[]
  readonly rows: unknown[][]
  readonly warnings?: string[]
}

export interface Schema {
  readonly migrations: readonly {
    readonly name: string
    readonly checksum: string
    readonly position: string
    readonly appliedAt: string
    readonly error: string | null
  }[]
  readonly tables: readonly {
    readonly name: string
    readonly columns: readonly Column[]
  }[]
}

export interface Column {
  readonly name: string
  readonly type: string
  readonly nullable: boolean
  readonly key: boolean
}

export interface Projection {
  readonly name: string
  readonly state: 'live' | 'backfilling' | 'failed'
  readonly position: string
  readonly rows: number
  readonly bytes: number
  /** Events that it went on without. */
  readonly parked: number
  readonly error: string | null
}

export interface Failure {
  readonly code: ErrorCode
  readonly message: string
  readonly fields: Readonly<Record<string, unknown>>
}

export type Reply = { readonly value: unknown } | { readonly failure: Failure }
