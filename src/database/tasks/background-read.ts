/** Runs the reading SQL of an administrator on a thread. */
import { callTableOf } from '../../apply/call-table.js'
import { encodeFailure, encodeRejection, encodeResult } from '../../machine/codec/replies.js'
import { Semaphore } from '../../os/semaphore.js'
import { assertAllowed } from '../../sqlite/guard/sql-rules.js'
import { pragmaOf, statementsOf } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { scriptName } from '../../machine/state/run-handler.js'
import { newestRules } from '../../machine/storage/rules.js'
import { CallStopped, outOfTime } from '../../machine/storage/storage.js'
import { resultBytesMax, resultTooLarge } from './script.js'
import type { ScriptResult } from './script.js'

/** Further reads of a node's databases wait for a thread. */
const threads = new Semaphore(4)
/** These read the whole database. */
const checkPragmas = ['INTEGRITY_CHECK', 'QUICK_CHECK', 'FOREIGN_KEY_CHECK']

/** @returns the reply; null if the SQL has failed there, or may need the user's functions, so that the event loop must run it. */
export async function readInBackground(
  machine: MachineParts,
  sql: string,
  timeoutMs: number,
): Promise<Uint8Array | null> {
  const statements = [...statementsOf(sql, newestRules)].filter(({ tokens }) => tokens.length > 0)
  if (!statements.every(isPlainRead)) return null
  const deadlineMs = performance.now() + timeoutMs
  try {
    return await threads.run(() => read(machine, statements, deadlineMs))
  } catch (error) {
    if (!(error instanceof CallStopped)) return null
    return encodeFailure(error.code, error.sentenceFor(scriptName))
  }
}

async function read(
  machine: MachineParts,
  statements: readonly Statement[],
  deadlineMs: number,
): Promise<Uint8Array | null> {
  const startMs = performance.now()
  const assertWanted = (): void => {
    if (performance.now() > deadlineMs) throw outOfTime(deadlineMs - startMs)
  }
  const connection = machine.state.disk.openBackground({ access: 'read', assertWanted })
  if (connection === null) return null
  try {
    let result: ScriptResult = { columns: [], rows: [], changes: 0 }
    // All statements see one state.
    connection.exec('BEGIN')
    for (const { text } of statements) {
      const { columns, rows, isCut } = await connection.run(text, resultBytesMax)
      if (isCut) return encodeRejection(resultTooLarge(rows.length))
      result = { columns, rows, changes: 0 }
    }
    return encodeResult(result)
  } finally {
    connection.close()
    callTableOf(machine).recordBackground(scriptName, performance.now() - startMs)
  }
}

function isPlainRead(statement: Statement): boolean {
  if (checkPragmas.includes(pragmaOf(statement)?.name ?? '')) return true
  try {
    assertAllowed(statement, newestRules)
    return ['SELECT', 'VALUES', 'WITH'].includes(statement.tokens[0]?.word ?? '')
  } catch {
    return false
  }
}
