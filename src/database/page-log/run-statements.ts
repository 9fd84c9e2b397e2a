import { StorageFault } from '../../machine/storage/storage.js'
import { SharedCallsLost } from '../../sqlite/page-log/shared-transaction.js'
import type { WritingConnection, CallerScope } from '../../sqlite/page-log/writing-connection.js'
import { classify } from '../statements/client-sql.js'
import { runSteps } from '../statements/run-steps.js'
import { isStepError } from '../statements/steps.js'
import type { Step, StepList, StepOutcomes } from '../statements/steps.js'

/** Runs a library's statements as they would run on a file. @throws a violated deferred key of the whole batch; StorageFault;
 *  SharedCallsLost */
export function runStatements(
  connection: WritingConnection,
  list: StepList,
  scope: CallerScope,
): StepOutcomes {
  if (connection.isShared) return runInSavepoint(connection, list, scope)
  if (!checksKeysAtEnd(connection, list)) {
    const own = { ...scope, ownsTransactions: true }
    return connection.call((database) => runSteps(database, list, 'sqlite', connection), own)
  }
  connection.begin()
  const outcomes = connection.call(
    (database) => runSteps(database, list, 'savepoints', connection),
    scope,
  )
  connection.commit()
  return outcomes
}

/** Whether the steps are one transaction that only reads and changes rows, so that a savepoint can stand for it. */
export function fitsSavepoint({ steps, mode, switches }: StepList): boolean {
  const [first] = steps
  if (first === undefined || mode !== 'autocommit' || switches !== undefined) return false
  if (steps.length === 1) return classify(first.sql).kind === 'write' && usesOnlyRows(first)
  if (classify(first.sql).kind !== 'begin' || (first.condition ?? true) !== true) return false
  const end = steps.findIndex(endsTransaction)
  return (
    end > 0 && steps.slice(1, end).every(usesOnlyRows) && steps.slice(end).every(endsTransaction)
  )
}

function usesOnlyRows(step: Step): boolean {
  const sql = classify(step.sql)
  return sql.kind === 'read' ? sql.pragma === undefined : sql.kind === 'write' && sql.countsRows
}

function endsTransaction(step: Step): boolean {
  const { kind } = classify(step.sql)
  return kind === 'commit' || kind === 'rollback'
}

function runInSavepoint(
  connection: WritingConnection,
  list: StepList,
  scope: CallerScope,
): StepOutcomes {
  const changesBefore = connection.totalChanges()
  let reply: StepOutcomes
  try {
    reply = connection.call((database) => runSteps(database, list, 'caller', connection), scope)
  } catch (error) {
    // After OR ROLLBACK, the steps fail to end their savepoint. That error would hide their own.
    throw error instanceof StorageFault ? error : new SharedCallsLost()
  }
  if (!connection.isInTransaction) throw new SharedCallsLost()
  if (list.steps.length > 1 || !isStepError(reply.outcomes[0])) return reply
  // A lone statement has failed. Only a transaction of its own shows which changes SQLite keeps, as it does for OR FAIL.
  if (connection.totalChanges() !== changesBefore) throw new SharedCallsLost()
  connection.rollbackToSavepoint()
  return reply
}

/** A batch may insert a row before its parent also without `BEGIN`, so its statements then share a transaction. */
function checksKeysAtEnd(
  connection: WritingConnection,
  { steps, mode, areKeysOff }: StepList,
): boolean {
  if (mode !== 'autocommit' || areKeysOff === true) return false
  const kinds = steps.map(({ sql }) => classify(sql).kind)
  if (kinds[0] === 'begin' || kinds.filter((kind) => kind === 'write').length < 2) return false
  return (
    connection.hasDeferredKeys || steps.some(({ sql }) => /\bINITIALLY\s+DEFERRED\b/i.test(sql))
  )
}

/** Measures the database now. @param bytesMax the limit that `connect` has set. @returns whether it has grown beyond that since. */
export function watchSize(connection: WritingConnection, bytesMax: number): () => boolean {
  if (bytesMax === Infinity) return () => false
  const limit = Math.max(bytesMax, connection.bytes)
  return () => connection.bytes > limit
}
