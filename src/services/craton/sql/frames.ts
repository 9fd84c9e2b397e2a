// Messages of PostgreSQL's protocol, version 3: a type byte, a length that counts itself, and a body.
import { CratonError } from '../core/errors.js'

export const frameHeadBytes = 5

export function frame(type: string, ...parts: readonly Buffer[]): Buffer {
  const message = Buffer.concat([Buffer.alloc(frameHeadBytes, type), ...parts])
  message.writeUInt32BE(message.length - 1, 1)
  return message
}

export const text = (value: string): Buffer => Buffer.from(`${value}\0`)

export const typeOf = (message: Buffer): string => message.toString('latin1', 0, 1)

/** The text that bytes begin with, and what follows it. */
export function takeText(bytes: Buffer): [value: string, rest: Buffer] {
  const end = bytes.indexOf(0)
  return [bytes.toString('utf8', 0, end), bytes.subarray(end + 1)]
}

export function splitFrames(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let start = 0; start + frameHeadBytes <= bytes.length;) {
    const end = start + 1 + bytes.readUInt32BE(start + 1)
    messages.push(bytes.subarray(start, end))
    start = end
  }
  return messages
}

const sqlstates: Partial<Record<CratonError['code'], string>> = {
  unauthenticated: '28000',
  forbidden: '28000',
  wrong_region: '08004',
  invalid_request: '08P01',
  rate_limited: '53400',
  unavailable: '57P03',
}

export function errorFrame(
  { code, message, fields: { sqlstate } }: CratonError,
  severity = 'ERROR',
): Buffer {
  const state = typeof sqlstate === 'string' ? sqlstate : (sqlstates[code] ?? 'XX000')
  return frame('E', ...[`S${severity}`, `V${severity}`, `C${state}`, `M${message}`, ''].map(text))
}

export const warningFrame = (message: string, state = '01000'): Buffer =>
  frame('N', ...['SWARNING', 'VWARNING', `C${state}`, `M${message}`, ''].map(text))

export const only = (types: string, messages: readonly Buffer[]): Buffer[] =>
  messages.filter((message) => types.includes(typeOf(message)))

/** A field of an error or a notice, by its letter: C is the SQLSTATE, M the message, H the hint. */
export const fieldOf = (message: Buffer, letter: string): string | undefined =>
  message
    .toString('utf8', frameHeadBytes)
    .split('\0')
    .find((field) => field.startsWith(letter))
    ?.slice(1)

/** @throws the error among messages, if there is one. */
export function throwIfFailed(messages: readonly Buffer[]): void {
  const [error] = only('E', messages)
  if (error === undefined) return
  const hint = fieldOf(error, 'H')
  const fields = { sqlstate: fieldOf(error, 'C'), ...(hint === undefined ? {} : { hint }) }
  throw new CratonError('sql_failed', fieldOf(error, 'M') ?? '', fields)
}

/** The names and types in a RowDescription. */
export function columnsOf(description: Buffer | undefined): { name: string; type: number }[] {
  let rest = description?.subarray(frameHeadBytes + 2) ?? Buffer.alloc(0)
  const columns = []
  while (rest.length > 0) {
    const [name, after] = takeText(rest)
    columns.push({ name, type: after.readUInt32BE(6) })
    rest = after.subarray(18)
  }
  return columns
}

/** The values of a DataRow in text format. */
export function valuesOf(row: Buffer): (string | null)[] {
  const values = []
  for (let at = frameHeadBytes + 2; at < row.length;) {
    const length = row.readInt32BE(at)
    at += 4 + Math.max(0, length)
    values.push(length < 0 ? null : row.toString('utf8', at - length, at))
  }
  return values
}

export const sqlError = (sqlstate: string, message: string): CratonError =>
  new CratonError('sql_failed', message, { sqlstate })

export const unsupported = (message: string): CratonError =>
  new CratonError('sql_unsupported', message, { sqlstate: '0A000' })

export const snapshotLost = (): CratonError =>
  sqlError(
    '40001',
    'the snapshot of this transaction was lost to a migration, an erasure or a restart of the database; retry the transaction',
  )

/** The limit for a result that is held in memory whole, in the thread of Raft. */
export const resultBytesMax = 64 * 1024 * 1024

export const tooLarge = (): CratonError =>
  new CratonError(
    'limit_exceeded',
    `the result has more than ${resultBytesMax} bytes; fetch it in parts with a cursor, WHERE or LIMIT`,
    { sqlstate: '54000' },
  )
