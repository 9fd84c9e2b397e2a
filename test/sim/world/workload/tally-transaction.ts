/** An addition as an interactive transaction. It reads the latest text before it replaces it, so a lost update shows in its receipt. */
import { setTimeout as pause } from 'node:timers/promises'

import { Connection } from '../../../../src/database/sessions/connection.js'
import { RemoteDatabase } from '../../../../src/database/sessions/remote-database.js'
import type { SqlPartition } from '../../../../src/machine/entries/sql-partition.js'
import { isStepError } from '../../../../src/database/statements/steps.js'
import type { SqlValue, StepError } from '../../../../src/database/statements/steps.js'
import { check } from './checks.js'
import type { Addition, Receipt } from './tally.js'

const insertRow = `
  INSERT INTO entries (kind, id, now, token)
  VALUES ('plain', ?, CAST(round(unixepoch('subsec') * 1000) AS INTEGER), hex(randomblob(4)))
  RETURNING serial, now, token`
const refusals = ['SQLITE_BUSY', 'SQLITE_FULL', 'SQLITE_READONLY', 'SQLITE_TOOBIG']

/** @param pauseMs between its read and its writes. An addition that throws is rolled back instead. */
export async function addInTransaction(
  partition: SqlPartition,
  { id, text, throws }: Addition,
  pauseMs: number,
): Promise<Receipt | 'not-applied' | 'unknown'> {
  const connection = new Connection(new RemoteDatabase(partition))
  const errors: StepError[] = []
  const run = async (sql: string, ...values: SqlValue[]): Promise<readonly SqlValue[]> => {
    const [outcome] = await connection.run([{ sql, values }])
    if (!isStepError(outcome)) return outcome?.rows?.[0] ?? []
    errors.push(outcome)
    return []
  }
  await run('BEGIN')
  // The partition may not be a database yet.
  if (errors.length > 0) return 'not-applied'
  // It goes on after an error, which must not let any statement commit by itself.
  const [replaced] = await run('SELECT text FROM latest')
  await pause(pauseMs)
  const [serial, now, token] = await run(insertRow, BigInt(id))
  await run('UPDATE latest SET text = ?, entry = last_insert_rowid()', text)
  await run(throws ? 'ROLLBACK' : 'COMMIT')
  const [error] = errors
  if (error?.code === 'OUTCOME_UNKNOWN') return 'unknown'
  // An error of the engine, such as a closed client, names its code.
  const isRefusal =
    error !== undefined && (refusals.includes(error.code) || /\(ERR_\w+\)$/.test(error.message))
  check(error === undefined || isRefusal, `transaction ${id} failed with ${error?.message}`)
  if (error !== undefined || throws) return 'not-applied'
  const row = { kind: 'plain', id, now: Number(now), token: token as string } as const
  return { position: Number(serial) - 1, row, replaced: replaced as string, noise: 0 }
}
