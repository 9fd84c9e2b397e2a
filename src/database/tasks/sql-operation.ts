/** The operation `sql` of a partition's leader: docs/reference/client-protocol.md. */
import { decodeReply } from '../../machine/codec/replies.js'
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import { readValue } from '../../machine/codec/value-reader.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import type { FileHistory } from '../migrations/import-history.js'
import type { AppliedMigration, DatabaseOrigin } from '../migrations/migration.js'

/** Every step is safe to repeat. `data` is the only field that may be large, and the only one that is not audited. */
export type SqlRequest =
  | { readonly step: 'read'; readonly sql: string; readonly timeoutMs?: number }
  | {
      readonly step: 'write'
      readonly sql: string
      readonly id: string
      readonly timeoutMs?: number
    }
  | {
      readonly step: 'migrate'
      readonly name: string
      readonly data: Uint8Array
      readonly isTried?: boolean
    }
  | {
      readonly step: 'begin-import'
      readonly id: string
      readonly baseline: string | null
      readonly data: Uint8Array
    }
  | {
      readonly step: 'import'
      readonly id: string
      readonly sequence: number
      readonly data: Uint8Array
    }
  | {
      readonly step: 'hold-import'
      readonly id: string
      readonly sequence: number
      readonly offset: number
      readonly data: Uint8Array
    }
  | {
      readonly step: 'held-import'
      readonly id: string
      readonly sequence: number
      readonly byteCount: number
    }
  | { readonly step: 'begin-export'; readonly id: string; readonly dropsEngineTables?: boolean }
  | { readonly step: 'export'; readonly id: string; readonly offset: number }
  | {
      readonly step: 'finish-import' | 'abort-import' | 'end-export'
      readonly id: string
    }
  | {
      readonly step: 'vacuum'
      readonly id?: string
      readonly enablesIncremental?: boolean
      readonly enablesFull?: boolean
    }
  | { readonly step: 'measure' | 'incremental-vacuum' }
  | { readonly step: 'history'; readonly withOrigin?: boolean }
  | { readonly step: 'grant'; readonly observerReads: boolean; readonly clientWrites: boolean }

/** Of all steps `hold-import` for one part. */
export const heldBytesMax = 256 * 1024 * 1024

/** One step `incremental-vacuum` frees at most so much, so that its sender can show progress, or stop. */
export const vacuumRequestBytes = 16 * 1024 * 1024

/** Sends a step. @returns its result. */
export type SqlAccess = <Result = unknown>(request: SqlRequest) => Promise<Result>

/** The `data` of `begin-import`. A text is a hash from Drizzle's table, which is all that an older leader understands. */
export type ImportHistories = readonly (FileHistory | string)[]

/** The result of `history` with `withOrigin`. An older leader returns only the list. */
export interface HistoryWithOrigin {
  readonly history: readonly AppliedMigration[]
  readonly origin: DatabaseOrigin
}

/** The result of `begin-import`: the names of the leader's migrations. */
export interface ImportPlan {
  readonly applied: readonly string[]
  readonly pending: readonly string[]
  /** Those that the file's own tool ignores. They do not run. */
  readonly skipped?: readonly string[]
  /** Why the pending ones will not run as they are. */
  readonly refusal?: string
  /** Whether the import may write the shadow tables of virtual tables. */
  readonly copiesShadowTables?: boolean
  /** Whether the log carries pages. The import may then use any SQL, and the steps for large rows. */
  readonly logsPages?: boolean
}

/** The result of `measure` and `incremental-vacuum`. */
export interface DatabaseSpace {
  readonly bytes: number
  /** Of the unused pages among them. */
  readonly freeBytes: number
  readonly pageBytes: number
  /** Whether the file has `auto_vacuum`, without which SQLite cannot move single pages. */
  readonly isIncremental: boolean
  readonly logsPages: boolean
}

export const sqlAccess =
  (operate: (operation: SqlRequest & { operation: 'sql' }) => Promise<unknown>): SqlAccess =>
  async (request) =>
    decodeReply((await operate({ ...request, operation: 'sql' })) as Uint8Array, 'sql') as never

export const packData = (value: unknown): Uint8Array => packTokens(writeValue([], value, 'data'))

export const unpackData = (data: Uint8Array): unknown =>
  readValue(unpackTokens(data), 0, data.length)
