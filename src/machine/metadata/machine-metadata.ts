import { randomUUID } from 'node:crypto'

import { RecordTable } from '../storage/records.js'
import type { RecordChange, TableName } from '../storage/records.js'
import { rulesOf } from '../storage/rules.js'
import type { Rules } from '../storage/rules.js'
import { newDisputeStatus } from './dispute-status.js'
import type { DisputeStatus } from './dispute-status.js'
import { EventLog } from './event-log.js'
import { IdempotencyKeys } from './idempotency-keys.js'
import { inactive, isDatabase } from './machine-code.js'
import type { Activation, SqlGrants } from './machine-code.js'
import { ResultChain } from './result-chain.js'
import type { ResultCheck } from './result-chain.js'
import { Timers } from './timers.js'

/** The part of the metadata that has a fixed size. A machine without a storage has only the first two fields. */
export interface MetadataHeader {
  readonly activation: Activation
  readonly nowMs: number
  readonly results?: ResultCheck
  readonly lastTimerSerial?: number
  readonly lastEventIndex?: number
  /** The stored name of `dispute`. Unlike the other fields, it differs between replicas. */
  readonly standing?: DisputeStatus
  readonly database?: DatabaseHeader
}

/** The header fields of a partition that runs `defineDatabase`. */
export interface DatabaseHeader {
  /** The last call that has taken effect, or the last task, whatever its outcome. */
  lastIndex: number
  /** Whether the database has data besides what migrations have written. */
  isUsed: boolean
  /** Whether the partition began as a state machine. */
  readonly isConverted: boolean
  isImporting: boolean
  /** The id of the last import that has begun, and the number of its last applied part. */
  importId: string | null
  importSequence: number
  /** Of the last import that has begun, if it has found anything to record. */
  imported?: ImportRecord
  /** The `DiskStore.engine` of the leader that ran the last write. */
  engine?: string
  /** What `clustor sql create` has granted. */
  grants?: SqlGrants
  /** Set while the log carries pages. Keys, timers and events are then in tables of their own, and not in memory. */
  logsPages?: true
}

/** What an import has learned about the migrations of its file. */
export interface ImportRecord {
  /** The migration tool whose history table the file has. */
  readonly tool?: string | undefined
  /** The names of the migrations that the file's tool ignores, and that therefore do not run in this database. */
  readonly skipped?: readonly string[] | undefined
}

export const newDatabaseHeader = (isConverted: boolean): DatabaseHeader => ({
  lastIndex: 0,
  isUsed: isConverted,
  isConverted,
  isImporting: false,
  importId: null,
  importSequence: 0,
})

/** The metadata as plain data. */
export type MetadataContents = MetadataHeader & Partial<Record<TableName, Map<string, string>>>

export const emptyMetadata: MetadataContents = { activation: inactive, nowMs: 0 }

/** Everything that a typed machine replicates, except the user's state. */
export class MachineMetadata {
  activation: Activation
  nowMs: number
  dispute: DisputeStatus
  readonly keys: IdempotencyKeys
  readonly timers: Timers
  readonly events: EventLog
  readonly results: ResultChain
  readonly database: DatabaseHeader
  /** The SQL texts that the entries of a database refer to by number. */
  readonly statements: RecordTable
  /** The checksum of each applied migration, by name. */
  readonly migrations: RecordTable

  constructor(contents: MetadataContents, onChange: (change: RecordChange) => void) {
    const table = (name: TableName): RecordTable =>
      new RecordTable(name, contents[name] ?? new Map<string, string>(), onChange)
    this.activation = contents.activation
    this.nowMs = contents.nowMs
    this.dispute = contents.standing ?? newDisputeStatus(randomUUID())
    this.keys = new IdempotencyKeys(table('keys'))
    this.timers = new Timers(table('timers'), contents.lastTimerSerial ?? 0)
    this.events = new EventLog(table('events'), contents.lastEventIndex ?? 0)
    this.database = contents.database ?? newDatabaseHeader(false)
    this.statements = table('statements')
    this.migrations = table('migrations')
    this.results = new ResultChain(contents.results ?? { count: 0, hash: 0 })
  }

  get rules(): Rules {
    return rulesOf(this.activation)
  }

  get header(): MetadataHeader {
    const { activation, nowMs } = this
    if (activation.storage === undefined) return { activation, nowMs }
    return {
      activation,
      nowMs,
      results: this.results.newest,
      lastTimerSerial: this.timers.lastSerial,
      lastEventIndex: this.events.lastIndex,
      ...(this.rules.hasVerdicts && { standing: this.dispute }),
      ...(isDatabase(activation) && { database: this.database }),
    }
  }

  /** The metadata as plain data. The maps are the live tables, not copies. */
  get contents(): MetadataContents {
    const contents = { ...this.header, keys: this.keys.table.records }
    if (this.activation.storage === undefined) return contents
    return {
      ...contents,
      timers: this.timers.table.records,
      events: this.events.table.records,
      ...(isDatabase(this.activation) && {
        statements: this.statements.records,
        migrations: this.migrations.records,
      }),
    }
  }
}
