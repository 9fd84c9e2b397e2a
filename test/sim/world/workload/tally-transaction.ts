/** An addition as a transaction. It reads the latest text before it replaces it, so a lost update shows in its receipt. */
import { setTimeout as pause } from 'node:timers/promises'

import { Connection } from '../../../../src/database/sessions/connection.js'
import { RemoteDatabase } from '../../../../src/database/sessions/remote-database.js'
import type { SqlPartition } from '../../../../src/machine/entries/sql-partition.js'
import { isStepError } from '../../../../src/database/statements/steps.js'
import type { SqlValue, Step, StepError } from '../../../../src/database/statements/steps.js'
import { check } from './checks.js'
import { replaceBallast } from './tally.js'
import type { Addition, Head, Receipt, Row } from './tally.js'

export interface TransactionStyle {
  /** Between its reads and its writes. */
  readonly pauseMs: number
  /** What an addition that throws does instead of committing its writes. */
  readonly withdrawal: 'rollback' | 'no write' | 'read-only'
}

export interface TransactionResult {
  readonly outcome: Receipt | 'not-applied' | 'unknown'
  /** What it has read, if it has ended without an error. */
  readonly head: Head | null
}

const selectLastRow =
  'SELECT serial, kind, id, now, token FROM entries ORDER BY serial DESC LIMIT 1'
const insertRow = `
  INSERT INTO entries (kind, id, now, token)
  VALUES ('plain', ?, CAST(round(unixepoch('subsec') * 1000) AS INTEGER), hex(randomblob(4)))
  RETURNING serial, kind, id, now, token`
const updateLatest = 'UPDATE latest SET text = ?, entry = last_insert_rowid()'
const refusals = ['SQLITE_BUSY', 'SQLITE_FULL', 'SQLITE_READONLY', 'SQLITE_TOOBIG']

export async function addInTransaction(
  partition: SqlPartition,
  { id, text, throws }: Addition,
  { pauseMs, withdrawal }: TransactionStyle,
): Promise<TransactionResult> {
  const connection = new Connection(new RemoteDatabase(partition))
  const errors: StepError[] = []
  const run = async (...steps: Step[]): Promise<(readonly SqlValue[])[]> =>
    (await connection.run(steps)).map((outcome) => {
      if (!isStepError(outcome)) return outcome?.rows?.[0] ?? []
      errors.push(outcome)
      return []
    })
  await run({ sql: throws && withdrawal === 'read-only' ? 'BEGIN TRANSACTION READONLY' : 'BEGIN' })
  // The partition may not be a database yet.
  if (errors.length > 0) return { outcome: 'not-applied', head: null }
  // It goes on after an error, which must not let any statement commit by itself.
  const [latest = [], last = []] = await run(
    { sql: 'SELECT text FROM latest' },
    { sql: selectLastRow },
  )
  await pause(pauseMs)
  let inserted: readonly SqlValue[] = []
  if (!throws || withdrawal === 'rollback') {
    ;[inserted = []] = await run({ sql: insertRow, values: [BigInt(id)] })
    await run({ sql: updateLatest, values: [text] }, ...replaceBallast(id).map((sql) => ({ sql })))
  }
  await run({ sql: throws && withdrawal === 'rollback' ? 'ROLLBACK' : 'COMMIT' })
  const [error] = errors
  if (error !== undefined) return { outcome: outcomeOf(id, error), head: null }
  const head = headAt(last)
  if (throws) return { outcome: 'not-applied', head }
  const { count, last: row } = headAt(inserted)
  return {
    outcome: { position: count - 1, row: row!, replaced: latest[0] as string, noise: 0 },
    head,
  }
}

function outcomeOf(id: number, { code, message }: StepError): 'not-applied' | 'unknown' {
  if (code === 'OUTCOME_UNKNOWN') return 'unknown'
  // An error of the engine, such as a closed client, names its code.
  const isRefusal = refusals.includes(code) || /\(ERR_(?!INTERNAL|INVARIANT)\w+\)$/.test(message)
  check(isRefusal, `transaction ${id} failed with ${message}`)
  return 'not-applied'
}

function headAt([serial, kind, id, now, token]: readonly SqlValue[]): Head {
  if (serial === undefined) return { count: 0, last: null }
  const last = {
    kind: kind as Row['kind'],
    id: Number(id),
    now: Number(now),
    token: token as string,
  }
  return { count: Number(serial), last }
}
