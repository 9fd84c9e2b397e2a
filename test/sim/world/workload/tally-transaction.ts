/** An addition as a library sends it. It reads the latest text before it replaces it, so a lost update shows in its receipt. */
import { setTimeout as pause } from 'node:timers/promises'

import { asTransaction } from '../../../../src/database/client/client-steps.js'
import { Connection } from '../../../../src/database/sessions/connection.js'
import { RemoteDatabase } from '../../../../src/database/sessions/remote-database.js'
import type { ReadSettings } from '../../../../src/database/sessions/remote-database.js'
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
  /** Whether the first reply to its remote commit is lost, so that the leader has forgotten the transaction when it is asked again. */
  readonly losesReply: boolean
}

export interface TransactionResult {
  readonly outcome: Receipt | 'not-applied' | 'unknown'
  /** What it has read, if it has ended without an error, or reads only commits. */
  readonly head: Head | null
}

/** A row that only takes space. */
export interface Ballast {
  readonly slot: number
  readonly bytes: number
  readonly outcome: 'stored' | 'refused' | 'unknown'
}

export const selectLastRow =
  'SELECT serial, kind, id, now, token FROM entries ORDER BY serial DESC LIMIT 1'
export const insertRow = (kind: Row['kind']): string => `
  INSERT INTO entries (kind, id, now, token)
  VALUES ('${kind}', ?, CAST(round(unixepoch('subsec') * 1000) AS INTEGER), hex(randomblob(4)))
  RETURNING serial, kind, id, now, token`
export const updateLatest = 'UPDATE latest SET text = ?, entry = last_insert_rowid()'
const refusals = ['SQLITE_BUSY', 'SQLITE_FULL', 'SQLITE_READONLY', 'SQLITE_TOOBIG']

export async function addInTransaction(
  partition: SqlPartition,
  { id, text, throws }: Addition,
  { pauseMs, withdrawal, losesReply }: TransactionStyle,
): Promise<TransactionResult> {
  const readsCommitted = id % 3 === 0
  const { run, errors } = connect(losesReply ? repeatingCommits(partition) : partition, {
    localTransactions: readsCommitted ? 'after-commits' : true,
  })
  const begin = throws && withdrawal === 'read-only' ? 'BEGIN TRANSACTION READONLY' : 'BEGIN'
  // Like libSQL's client, some send BEGIN with their first statement.
  const together: Step[] = id % 2 === 0 ? [{ sql: begin }] : []
  if (together.length === 0) await run({ sql: begin })
  // The partition may not be a database yet.
  if (errors.length > 0) return { outcome: 'not-applied', head: null }
  // It goes on after an error, which must not let any statement commit by itself.
  const rows = await run(...together, { sql: 'SELECT text FROM latest' }, { sql: selectLastRow })
  const [latest = [], last = []] = rows.slice(together.length)
  const certainHead = readsCommitted && errors.length === 0 ? headAt(last) : null
  await pause(pauseMs)
  let inserted: readonly SqlValue[] = []
  if (!throws || withdrawal === 'rollback') {
    ;[inserted = []] = await run({ sql: insertRow('plain'), values: [BigInt(id)] })
    await run({ sql: updateLatest, values: [text] }, ...replaceBallast(id).map((sql) => ({ sql })))
  }
  await run({ sql: throws && withdrawal === 'rollback' ? 'ROLLBACK' : 'COMMIT' })
  const [error] = errors
  if (error !== undefined) return { outcome: outcomeOf(id, error), head: certainHead }
  const head = headAt(last)
  if (throws) return { outcome: 'not-applied', head }
  return { outcome: receiptOf(inserted, latest), head }
}

/** One request that begins and ends its transaction. An addition that throws violates a constraint after its writes. */
export async function addInBatch(
  partition: SqlPartition,
  { id, text, throws }: Addition,
): Promise<TransactionResult> {
  const { run, errors } = connect(partition)
  const steps: Step[] = [
    { sql: 'SELECT text FROM latest' },
    { sql: insertRow('plain'), values: [BigInt(id)] },
    { sql: updateLatest, values: [text] },
    ...replaceBallast(id).map((sql) => ({ sql })),
    ...(throws ? [{ sql: 'INSERT INTO draws VALUES (NULL)' }] : []),
  ]
  const [, latest = [], inserted = []] = await run(...asTransaction(steps, 'write'))
  const [error] = errors
  if (throws && error?.code === 'SQLITE_CONSTRAINT') return { outcome: 'not-applied', head: null }
  return { outcome: error ? outcomeOf(id, error) : receiptOf(inserted, latest), head: null }
}

/** One statement outside a transaction. */
export async function addSingly(
  partition: SqlPartition,
  { id }: Addition,
): Promise<TransactionResult> {
  const { run, errors } = connect(partition)
  const [inserted = []] = await run({ sql: insertRow('single'), values: [BigInt(id)] })
  const [error] = errors
  return { outcome: error ? outcomeOf(id, error) : receiptOf(inserted, ['']), head: null }
}

/** Stores random bytes in a slot of the table `ballast`. */
export async function writeBallast(
  partition: SqlPartition,
  slot: number,
  bytes: number,
  form: 'transaction' | 'single write',
): Promise<Ballast['outcome']> {
  const { run, errors } = connect(partition)
  const insert = `INSERT INTO ballast VALUES (${slot}, randomblob(${bytes}))`
  for (const sql of form === 'transaction' ? ['BEGIN IMMEDIATE', insert, 'COMMIT'] : [insert]) {
    await run({ sql })
    if (errors.length > 0) return errors[0]?.code === 'SQLITE_FULL' ? 'refused' : 'unknown'
  }
  return 'stored'
}

/** @returns null, or why it has failed. */
export async function deleteBallast(partition: SqlPartition, slot: number): Promise<string | null> {
  const { run, errors } = connect(partition)
  const sql = `DELETE FROM ballast WHERE slot = ${slot}`
  await run({ sql: 'BEGIN IMMEDIATE' }, { sql }, { sql: 'COMMIT' })
  return errors[0]?.message ?? null
}

/** @returns the bytes in a slot; null if the query has failed. */
export async function readBallast(partition: SqlPartition, slot: number): Promise<number | null> {
  const { run, errors } = connect(partition)
  const [row] = await run({ sql: `SELECT total(length(bytes)) FROM ballast WHERE slot = ${slot}` })
  return errors.length === 0 ? Number(row?.[0]) : null
}

/** @returns null if the read-only transaction has failed. */
export async function readInTransaction(partition: SqlPartition): Promise<Head | null> {
  const { run, errors } = connect(partition)
  await run({ sql: 'BEGIN TRANSACTION READONLY' })
  const [last = []] = await run({ sql: selectLastRow })
  await run({ sql: 'COMMIT' })
  return errors.length === 0 ? headAt(last) : null
}

const repeatingCommits = (partition: SqlPartition): SqlPartition => ({
  ...partition,
  async statements(request, options) {
    if (request.step === 'commit') await partition.statements(request, options)
    return partition.statements(request, options)
  },
})

/** `run` returns the first row of each step, and collects the errors. */
function connect(partition: SqlPartition, settings: Partial<ReadSettings> = {}) {
  const connection = new Connection(new RemoteDatabase(partition, settings))
  const errors: StepError[] = []
  const run = async (...steps: Step[]): Promise<(readonly SqlValue[])[]> =>
    (await connection.run(steps)).map((outcome) => {
      if (!isStepError(outcome)) return outcome?.rows?.[0] ?? []
      errors.push(outcome)
      return []
    })
  return { run, errors }
}

export function receiptOf(inserted: readonly SqlValue[], [replaced]: readonly SqlValue[]): Receipt {
  const { count, last } = headAt(inserted)
  return { position: count - 1, row: last!, replaced: replaced as string, noise: 0 }
}

function outcomeOf(id: number, { code, message }: StepError): 'not-applied' | 'unknown' {
  if (code === 'OUTCOME_UNKNOWN') return 'unknown'
  // An error of the engine, such as a closed client, names its code.
  const isRefusal = refusals.includes(code) || /\(ERR_(?!INTERNAL|INVARIANT)\w+\)$/.test(message)
  check(isRefusal, `transaction ${id} failed with ${message}`)
  return 'not-applied'
}

export function headAt([serial, kind, id, now, token]: readonly SqlValue[]): Head {
  if (serial === undefined) return { count: 0, last: null }
  const last = {
    kind: kind as Row['kind'],
    id: Number(id),
    now: Number(now),
    token: token as string,
  }
  return { count: Number(serial), last }
}
