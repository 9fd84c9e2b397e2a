/** The engine's tables in a database whose log carries pages. A call changes them in its own transaction, so they need no copy in
 *  memory: a writer reads them through its layers, and everyone else through stored-feeds.ts.
 *
 *  Keys and events are queues with consecutive ids. `total` is the size of all values up to a row, so no counter has to be kept. */
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import { eventLimits } from '../../machine/metadata/event-log.js'
import { keyBytesMax, keyedReplyOf } from '../../machine/metadata/idempotency-keys.js'
import type { KeyedReply } from '../../machine/metadata/idempotency-keys.js'
import type { MachineMetadata, MetadataHeader } from '../../machine/metadata/machine-metadata.js'
import { dueCall, storedKeyOf, timerOf } from '../../machine/metadata/timers.js'
import type { TimerChange, TimerId } from '../../machine/metadata/timers.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import type { AppliedMigration } from '../migrations/migration.js'

export const createTables = `
  CREATE TABLE _clustor_keys (id INTEGER PRIMARY KEY, total INTEGER, key BLOB UNIQUE, value BLOB);
  CREATE TABLE _clustor_events (id INTEGER PRIMARY KEY, total INTEGER, value BLOB);
  CREATE TABLE _clustor_timers (key BLOB UNIQUE, due INTEGER, serial INTEGER, command BLOB, value BLOB);
  CREATE INDEX _clustor_timers_due ON _clustor_timers (due, serial)`

export const selectTimerTotals = 'SELECT value FROM _clustor_header WHERE id = 3'

export interface TimerTotals {
  count: number
  bytes: number
  lastSerial: number
}

/** The user's `ANALYZE` may record that a table is tiny, and SQLite would then scan it for a range. So these read only an end or an id. */
const queueSql = (table: string): Record<'last' | 'first' | 'remove', string> => ({
  last: `SELECT id, total FROM ${table} ORDER BY id DESC LIMIT 1`,
  first: `SELECT id, total - length(value) AS total, total AS next FROM ${table} ORDER BY id LIMIT 1`,
  remove: `DELETE FROM ${table} WHERE id = ?`,
})
const [keyQueue, eventQueue] = [queueSql('_clustor_keys'), queueSql('_clustor_events')]

export function findKey(
  { connection }: Pick<WriteCall, 'connection'>,
  key: string,
): KeyedReply | undefined {
  const row = connection.get('SELECT value FROM _clustor_keys WHERE key = ?', Buffer.from(key))
  return row && keyedReplyOf(row['value'] as Uint8Array)
}

/** @param key must be new. */
export function rememberKey(
  write: WriteCall,
  key: string,
  { digest, reply }: KeyedReply,
  countMax: number,
): void {
  const value = Buffer.concat([digest, reply])
  const { id, total } = nextInQueue(write, keyQueue, value)
  const insert = 'INSERT INTO _clustor_keys VALUES (?, ?, ?, ?)'
  write.connection.run(insert, id, total, Buffer.from(key), value)
  trimQueue(write, keyQueue, { id, total }, { countMax, bytesMax: keyBytesMax })
}

export function storedKeyBytes({ connection }: WriteCall): number {
  const totalOf = (sql: string): number => Number(connection.get(sql)?.['total'] ?? 0)
  return totalOf(keyQueue.last) - totalOf(keyQueue.first)
}

export function addEvent(write: WriteCall, event: Uint8Array): void {
  const { id, total } = nextInQueue(write, eventQueue, event)
  write.connection.run('INSERT INTO _clustor_events VALUES (?, ?, ?)', id, total, event)
  trimQueue(write, eventQueue, { id, total }, eventLimits)
  write.flags |= changeFlags.events
}

function nextInQueue(
  { connection }: WriteCall,
  queue: typeof keyQueue,
  value: Uint8Array,
): { id: number; total: number } {
  const { id = 0, total = 0 } = connection.get(queue.last) ?? {}
  return { id: Number(id) + 1, total: Number(total) + value.length }
}

/** Removes the oldest rows until the queue is within its limits. The last row stays. */
function trimQueue(
  { connection }: WriteCall,
  queue: typeof keyQueue,
  last: { readonly id: number; readonly total: number },
  { countMax, bytesMax }: { readonly countMax: number; readonly bytesMax: number },
): void {
  const isExcess = (id: number, totalBefore: number): boolean =>
    id < last.id && (id <= last.id - countMax || totalBefore < last.total - bytesMax)
  for (let mayBeExcess = isExcess(1, 0); mayBeExcess;) {
    const { id, total, next } = connection.get(queue.first) ?? {}
    if (!isExcess(Number(id), Number(total))) return
    connection.run(queue.remove, id)
    mayBeExcess = isExcess(Number(id) + 1, Number(next))
  }
}

export const timerTotalsIn = (row: unknown): TimerTotals =>
  JSON.parse((row as { value: string }).value) as TimerTotals

export const timerTotals = ({ connection }: WriteCall): TimerTotals =>
  timerTotalsIn(connection.get(selectTimerTotals))

export function saveTimerTotals(write: WriteCall, totals: TimerTotals): void {
  write.connection.run('REPLACE INTO _clustor_header VALUES (3, ?)', JSON.stringify(totals))
  write.flags |= changeFlags.timers
}

/** Null if the timer has fired, was cancelled or replaced, or is not due. */
export function findDueCall(
  { connection }: WriteCall,
  timer: TimerId,
  nowMs: number,
): ReturnType<typeof dueCall> {
  const select = 'SELECT value FROM _clustor_timers WHERE key = ?'
  const row = connection.get(select, Buffer.from(timer.key))
  return row === undefined ? null : dueCall(timer, unpackTokens(row['value'] as Uint8Array), nowMs)
}

/** @param firedKey the stored key of a timer that has ended before the changes. */
export function changeTimers(
  write: WriteCall,
  changes: readonly TimerChange[],
  firedKey: string | undefined,
): void {
  const totals = timerTotals(write)
  const remove = (key: string): void => {
    const sql = 'DELETE FROM _clustor_timers WHERE key = ? RETURNING length(value) AS bytes'
    const row = write.connection.get(sql, Buffer.from(key))
    if (row === undefined) return
    totals.count -= 1
    totals.bytes -= key.length + Number(row['bytes'])
  }
  if (firedKey !== undefined) remove(firedKey)
  for (const { key: given, call } of changes) {
    const key = storedKeyOf(given, totals.lastSerial + 1)
    if (given !== null) remove(key)
    if (call === null) continue
    const value = packTokens([call.dueMs, ++totals.lastSerial, ...call.tokens])
    insertTimer(write, key, value)
    totals.count += 1
    totals.bytes += key.length + value.length
  }
  saveTimerTotals(write, totals)
}

/** @param value as in a record of `Timers`. */
export function insertTimer({ connection }: WriteCall, key: string, value: Uint8Array): void {
  const { dueMs, serial, command } = timerOf(key, unpackTokens(value))
  const insert = 'INSERT INTO _clustor_timers VALUES (?, ?, ?, ?, ?)'
  connection.run(insert, Buffer.from(key), dueMs, serial, Buffer.from(command), value)
}

/** Stores the committed header with some changes, so no earlier change of it may still be on its way. */
export function saveHeader(
  write: WriteCall,
  { header }: MachineMetadata,
  changes: Partial<MetadataHeader> & { readonly index?: number },
): void {
  // The status of a dispute belongs to one replica.
  const { standing: _standing, ...shared } = header
  const value = packTokens(writeValue([], { ...shared, index: 0, ...changes }, 'header'))
  write.connection.run('REPLACE INTO _clustor_header VALUES (1, ?)', value)
  write.flags |= changeFlags.header
}

/** Records that the database has data besides what migrations have written. */
export function markUsed(write: WriteCall, metadata: MachineMetadata): void {
  const { database } = metadata
  if (!database.isUsed) saveHeader(write, metadata, { database: { ...database, isUsed: true } })
}

export function saveMigrations(
  { connection }: WriteCall,
  applied: readonly AppliedMigration[],
  { resets }: { readonly resets: boolean },
): void {
  if (resets) connection.run("DELETE FROM _clustor_records WHERE kind = 'migrations'")
  const insert = "INSERT INTO _clustor_records (kind, key, value) VALUES ('migrations', ?, ?)"
  for (const { name, checksum } of applied)
    connection.run(insert, Buffer.from(name), Buffer.from(checksum))
}
