import type { TableWarning } from '../../sql/messages.js'
import type { Emit, Read } from '../../sql/reading.js'
import type { Database, Limits } from './database.js'
import type { Host } from './host.js'

/** One database of a tenant. */
export interface Location {
  readonly tenant: number
  readonly directory: string
  /** Random, and new whenever the database is built again. */
  readonly generation: string
}

export interface OpenLocation extends Location {
  /** The directory of the live database, which a rebuilt one takes over while it is open. */
  readonly liveDirectory: string
}

/** Whose a database on a server is. */
export interface DatabaseUse {
  readonly nodeId: number
  readonly tenant: number
}

/** Runs work on the tenant's live database, once that shows what the statement must see. Work that throws DatabaseEnded is repeated. */
export type Use = <Value>(work: (database: Database) => Promise<Value>) => Promise<Value>

export interface ReadLimits extends Limits {
  /** The statement sees the position of the first such statement since `unpin`. */
  readonly isPinned: boolean
}

/** One client's way to its tenant's tables. One call at a time. */
export interface SqlConnection {
  /** @returns the warnings about the tables as the statement saw them. */
  read(use: Use, read: Read, limits: ReadLimits, emit: Emit): Promise<readonly TableWarning[]>
  /** @param held applies to the rows that the transaction's held cursors have yet to compute. */
  unpin(held: Pick<Read, 'settings' | 'asOf'>): Promise<void>
  /** Does nothing when the cursor has gone with its database. */
  closeCursor(name: string): Promise<void>
  close(): void
}

/** Where the tables of all tenants are: in PGlite, or on a PostgreSQL server. */
export interface Backend {
  /** How many tenants' databases may be open at a time. */
  readonly openMax: number
  /** The error when all of them are in use. */
  readonly whenFull: string
  /** Why no tables can be reached; null when they can. */
  readonly fault: string | null
  /** A sentence for each limit on connections that holds statements up. */
  readonly connectionLimits: readonly string[]
  /** Names the databases outside the data directory; null if there are none. */
  readonly place: string | null
  /** The version of PostgreSQL that a client is told. */
  version(application: string | undefined): Promise<string>
  start(location: OpenLocation): Promise<Host>
  /** Copies a closed database. */
  copy(from: Location, to: Location, key: Buffer): Promise<void>
  /** Deletes what the tenant has outside its directories, except for the generations that `kept` returns. */
  sweep(tenant: number, kept: () => Promise<string[]>): Promise<void>
  /** Deletes what any node of this log has made outside its directory and no longer uses. @throws unavailable naming what is left. */
  dropAbandoned(isInUse: (database: DatabaseUse) => boolean): Promise<void>
  connect(): SqlConnection
  close(): Promise<void>
}
