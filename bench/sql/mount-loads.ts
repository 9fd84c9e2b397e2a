/** What one caller does in `clustor bench sql --mounts`. */
import { connect } from './bank.js'

export type Load = 'read' | 'write' | 'request'
export type Calls = Record<Load, (id: number) => unknown>

const rowCount = 100_000
export const requestReadCount = 8
const blobBytes = 100_000

export const schema = `
  CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INT, filler TEXT);
  WITH RECURSIVE ids (id) AS (VALUES (0) UNION ALL SELECT id + 1 FROM ids LIMIT ${rowCount})
  INSERT INTO accounts SELECT id, 0, printf('%84s', '') FROM ids`

export const statements = {
  read: 'SELECT balance FROM accounts WHERE id = ?',
  write: 'UPDATE accounts SET balance = balance + 1 WHERE id = ?',
}

export const randomId = (): number => Math.floor(Math.random() * rowCount)

/** The methods are bound now, so a driver that is wrapped later costs them nothing. */
export function callsOf(connection: ReturnType<typeof connect>): Calls {
  const [select, update] = [
    connection.prepare(statements.read),
    connection.prepare(statements.write),
  ]
  const [read, write] = [select.get.bind(select), update.run.bind(update)]
  const exec = connection.exec.bind(connection)
  const request = (id: number): void => {
    for (let count = 0; count < requestReadCount; count++) read(randomId())
    exec('BEGIN')
    read(id)
    write(id)
    exec('COMMIT')
  }
  return { read, write, request }
}

/** What one large transaction has cost its process. */
export interface LargeWrite {
  readonly bytes: number
  readonly seconds: number
  /** The peak resident memory. */
  readonly peakBytesBefore: number
  readonly peakBytesAfter: number
}

export function writeLarge(connection: ReturnType<typeof connect>, bytes: number): LargeWrite {
  const peakBytes = (): number => 1_024 * process.resourceUsage().maxRSS
  connection.exec('CREATE TABLE blobs (content BLOB)')
  const insert = connection.prepare('INSERT INTO blobs VALUES (randomblob(?))')
  const [peakBytesBefore, startMs] = [peakBytes(), performance.now()]
  connection.exec('BEGIN IMMEDIATE')
  for (let left = bytes; left > 0; left -= blobBytes) insert.run(Math.min(left, blobBytes))
  connection.exec('COMMIT')
  const seconds = (performance.now() - startMs) / 1_000
  return { bytes, seconds, peakBytesBefore, peakBytesAfter: peakBytes() }
}

/** They make a commit to a file as durable as one on a single node. */
export const fileSettings = 'PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL'

export function callsOfNewFile(path: string): Calls {
  const file = connect(path)
  file.exec(`${fileSettings}; ${schema}`)
  return callsOf(file)
}

/** @returns the calls a second. */
export async function rateOf(call: (id: number) => unknown, seconds: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() - startMs < 1_000 * seconds; count++) {
    const result = call(randomId())
    if (result instanceof Promise) await result
  }
  return count === 0 ? 0 : (1_000 * count) / (performance.now() - startMs)
}
