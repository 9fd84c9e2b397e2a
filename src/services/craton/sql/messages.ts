import type { ErrorCode } from '../core/errors.js'

/** The stream whose events are migrations. */
export const migrationStream = '$schema'

export interface Migration {
  readonly name: string
  readonly sql: string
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

/** A query in PostgreSQL's protocol. `types` and `values` are the ends of Parse and Bind; without values a statement is only described. */
export type WireQuery =
  | { readonly kind: 'simple'; readonly sql: string }
  | {
      readonly kind: 'extended'
      readonly sql: string
      readonly types: Buffer
      readonly values: Buffer | null
    }

export type Query =
  WireQuery | { readonly kind: 'query'; readonly sql: string; readonly params: readonly unknown[] }

/** What a database is asked, or is to take. */
export type Request =
  | { readonly kind: 'open'; readonly key: Buffer }
  | { readonly kind: 'take'; readonly records: readonly FeedRecord[]; readonly upTo: number }
  | (Query & { readonly asOf: number | null })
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
  readonly warnings: readonly TableWarning[]
}

/** Sent with the result of every statement that names one of the relations. */
export interface TableWarning {
  readonly relations: readonly string[]
  readonly message: string
}

/** The requests that `TenantDatabase` answers. */
export type OwnerRequest = Exclude<Request, { kind: 'open' | 'close' | Query['kind'] }>

export interface Answers {
  readonly open: Progress
  readonly take: Progress
  readonly simple: Buffer
  readonly extended: Buffer
  readonly query: {
    readonly columns: string[]
    readonly names: string[]
    readonly rows: unknown[][]
  }
  readonly check: { readonly known: boolean }
  readonly schema: Schema
  readonly projections: readonly Projection[]
  readonly close: null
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
  readonly state: 'live' | 'failed'
  readonly position: string
  readonly rows: number
  readonly bytes: number
  readonly error: string | null
}

export interface Failure {
  readonly code: ErrorCode
  readonly message: string
  readonly fields: Readonly<Record<string, unknown>>
}

export type Reply = { readonly value: unknown } | { readonly failure: Failure }
