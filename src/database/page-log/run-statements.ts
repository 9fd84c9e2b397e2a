import type { WritingConnection, CallerScope } from '../../sqlite/page-log/writing-connection.js'
import { classify } from '../statements/client-sql.js'
import { runSteps } from '../statements/run-steps.js'
import type { StepList, StepOutcomes } from '../statements/steps.js'

/** Runs a library's statements as they would run on a file. @throws a violated deferred key of the whole batch; StorageFault */
export function runStatements(
  connection: WritingConnection,
  list: StepList,
  scope: CallerScope,
): StepOutcomes {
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
