/** The SQL that a library sends to a database, and what it gets back: docs/reference/sql-access.md. */
import type { Switches } from './pragmas.js'

export type SqlValue = null | number | bigint | string | Uint8Array

/** Whether a step runs. A number is the position of an earlier step of the same request. */
export type Condition =
  | boolean
  | readonly [test: 'ok' | 'error', step: number]
  | readonly [test: 'not', condition: Condition]
  | readonly [test: 'and' | 'or', conditions: readonly Condition[]]
  | readonly [test: 'autocommit']

/** One statement. */
export interface Step {
  readonly sql: string
  readonly values?: readonly SqlValue[]
  readonly named?: readonly (readonly [name: string, value: SqlValue])[]
  readonly condition?: Condition
  /** With `counts` its rows are dropped. With `columns` it is compiled, but does not run. */
  readonly wants?: 'counts' | 'columns'
}

export interface StepResult {
  /** Absent, like `rows`, if the statement returns no rows. */
  readonly columns?: readonly (readonly [name: string, declaredType: string | null])[]
  /** An INTEGER is a BigInt. */
  readonly rows?: readonly (readonly SqlValue[])[]
  readonly changes?: number
  readonly lastRowId?: bigint
}

export interface StepError {
  /** The name of a primary result code of SQLite, or `OUTCOME_UNKNOWN`. */
  readonly code: string
  /** Such as `SQLITE_CONSTRAINT_UNIQUE`, if SQLite has given one. */
  readonly extendedCode?: string
  readonly message: string
}

/** Null for a step whose condition did not hold. */
export type StepOutcome = StepResult | StepError | null

/** Outside a transaction, or within one that may write or only read. */
export type TransactionMode = 'autocommit' | 'write' | 'read'

/** What `last_insert_rowid()` and `changes()` return. */
export type Counters = readonly [lastRowId: bigint, changes: number]

/** Steps that run without a pause, and commit together. Nodes of 0.4.0 ignore the fields after `areKeysOff`. */
export interface StepList {
  readonly steps: readonly Step[]
  /** The mode before the first step. */
  readonly mode: TransactionMode
  /** What `PRAGMA foreign_keys` reports. */
  readonly areKeysOff?: boolean
  /** Also present, if empty, when a step sets one: it says that the sender will keep it. */
  readonly switches?: Switches
  /** Without them, a request outside a transaction begins with zeros. */
  readonly counters?: Counters
  /** What the result may take of the sender's heap, if that is small. */
  readonly heapBytesMax?: number
}

export interface StepOutcomes {
  readonly outcomes: readonly StepOutcome[]
  /** Set if the steps began a transaction and did not end it. It was rolled back. */
  readonly wasLeftOpen?: true
  /** Set if SQLite has rolled back the transaction that was open before them. The steps after the failed one have no outcome. */
  readonly wasRolledBack?: true
  /** In a transaction: SQLite has written, so it needs a commit. In a query: a function has tried to, so the steps need the leader. */
  readonly writes?: true
  /** Only in a query: the option `sqlCompatibility` gives the database the behavior of 0.4.0. */
  readonly isLegacy?: true
  /** Set after a failed write, or a read whose function has changed rows. Otherwise they follow from the outcomes. */
  readonly counters?: Counters
}

/** The limits of docs/reference/sql-access.md that the leader enforces. */
export const resultBytesMax = 32 * 1024 * 1024
export const snapshotIdleMs = 60_000
export const snapshotMsMax = 10 * 60_000

export const isStepError = (outcome: StepOutcome | undefined): outcome is StepError =>
  outcome !== null && outcome !== undefined && 'code' in outcome

export function holds(
  condition: Condition,
  outcomes: readonly StepOutcome[],
  mode: TransactionMode,
): boolean {
  if (typeof condition === 'boolean') return condition
  const test = (each: Condition): boolean => holds(each, outcomes, mode)
  switch (condition[0]) {
    case 'ok':
      return (outcomes[condition[1]] ?? null) !== null && !isStepError(outcomes[condition[1]])
    case 'error':
      return isStepError(outcomes[condition[1]])
    case 'not':
      return !test(condition[1])
    case 'and':
      return condition[1].every(test)
    case 'or':
      return condition[1].some(test)
    case 'autocommit':
      return mode === 'autocommit'
  }
}

/** The same condition for a request that begins after these outcomes. */
export function conditionAfter(condition: Condition, outcomes: readonly StepOutcome[]): Condition {
  if (typeof condition === 'boolean') return condition
  switch (condition[0]) {
    case 'ok':
    case 'error':
      return condition[1] < outcomes.length
        ? holds(condition, outcomes, 'autocommit')
        : [condition[0], condition[1] - outcomes.length]
    case 'not':
      return ['not', conditionAfter(condition[1], outcomes)]
    case 'and':
    case 'or':
      return [condition[0], condition[1].map((each) => conditionAfter(each, outcomes))]
    case 'autocommit':
      return condition
  }
}
