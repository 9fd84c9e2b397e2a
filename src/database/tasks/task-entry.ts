/** The tasks of a database, and the requests that its leader runs: docs/reference/machine-format.md, "Databases". */
import { packTokens } from '../../machine/codec/tokens.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import { databaseFormat, headerBytes } from '../../machine/entries/entries.js'
import type { SqlGrants } from '../../machine/metadata/machine-code.js'
import type { ImportRecord } from '../../machine/metadata/machine-metadata.js'
import type { AppliedMigration, MigrationTask } from '../migrations/migration.js'

/** A statement, and the parameters of each of its runs. */
export interface ImportStep {
  readonly sql: string
  readonly rows: readonly (readonly unknown[])[]
}

/** Only the leader of a page log reads its optional fields. */
export interface VacuumTask {
  readonly op: 'vacuum'
  /** Frees at most so many pages with `PRAGMA incremental_vacuum`, instead of rewriting the file. */
  readonly pageCount?: number
  /** Gives the rewritten file `auto_vacuum = INCREMENTAL`. */
  readonly enablesIncremental?: boolean
  /** Gives it `auto_vacuum = FULL`. */
  readonly enablesFull?: boolean
}

/** Work with a transaction of its own. Where the log carries statements, every replica does it itself. */
export type Task =
  | MigrationTask
  | {
      readonly op: 'begin-import'
      readonly id: string
      readonly applied: readonly AppliedMigration[]
      readonly imported?: ImportRecord
    }
  | {
      readonly op: 'import'
      readonly id: string
      readonly sequence: number
      readonly steps: readonly ImportStep[]
    }
  | { readonly op: 'finish-import' | 'abort-import'; readonly id: string }
  | VacuumTask
  | { readonly op: 'grant'; readonly grants: SqlGrants }

/** An administrator's statements. The leader runs them as a command. */
export interface ScriptRequest {
  readonly op: 'script'
  readonly sql: string
  readonly key: string
}

/** The leader replaces it with a recorded call: the writes of an interactive transaction, or only the reply to its commit. */
export type TransactionRequest =
  | { readonly op: 'transaction'; readonly id: string }
  | { readonly op: 'find-outcome'; readonly id: string; readonly base: number }

/** Where the log carries pages, it waits at the head of the leader's queue while a node writes. */
export interface WriteLockTask {
  readonly op: 'turn'
  readonly id: string
}

/** Stands for the task `import` whose steps the leader holds in memory. */
export interface HeldImportRequest {
  readonly op: 'held-import'
  readonly id: string
  readonly sequence: number
  readonly byteCount: number
}

/** Switches the log, unless it carries that already. */
export interface LogRequest {
  readonly op: 'choose-log'
  readonly log: 'pages' | 'statements'
}

/** A recorded call that is replayed in a transaction of its own, with foreign keys off. */
export interface CallWithoutKeys {
  readonly op: 'without-keys'
  readonly call: Uint8Array
}

export interface TaskEntry {
  readonly kind: 'task'
  readonly task:
    | Task
    | CallWithoutKeys
    | ScriptRequest
    | TransactionRequest
    | WriteLockTask
    | HeldImportRequest
    | LogRequest
}

const requests = [
  'without-keys',
  'script',
  'transaction',
  'find-outcome',
  'turn',
  'held-import',
  'choose-log',
]

export const isTask = (task: TaskEntry['task']): task is Task => !requests.includes(task.op)

export function encodeTask(task: TaskEntry['task']): Uint8Array {
  const payload = packTokens(writeValue([null], task, 'task'), headerBytes).fill(0, 0, headerBytes)
  payload[0] = databaseFormat
  return payload
}
