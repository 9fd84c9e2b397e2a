/** What an error of SQLite means for a replica, for both drivers. */
import { messageOf } from '../../base/errors.js'
import { CallStopped, databaseFailed, StorageFault } from '../../machine/storage/storage.js'
import type { FaultKind } from '../../machine/storage/storage.js'

/** `rejection` follows from the statement and the data, so every replica gets it. */
type Outcome = 'rejection' | FaultKind

/** An extended result code takes precedence over its primary one. A code that is not listed is a `failure`. */
const resultCodes: readonly (readonly [name: string, number: number, outcome: Outcome])[] = [
  ['ERROR', 1, 'rejection'],
  ['TOOBIG', 18, 'rejection'],
  ['CONSTRAINT', 19, 'rejection'],
  ['MISMATCH', 20, 'rejection'],
  ['RANGE', 25, 'rejection'],
  // A statement of the same command is in the way, as with DROP TABLE in a loop over `iterate`.
  ['LOCKED', 6, 'rejection'],
  // A full-text index does not match its content table.
  ['CORRUPT_VTAB', 267, 'rejection'],
  ['READONLY', 8, 'failure'],
  ['INTERRUPT', 9, 'stopped'],
  ['BUSY', 5, 'locked'],
  ['PROTOCOL', 15, 'locked'],
  // SQLite also uses this code when AUTOINCREMENT has no id left; `OpenDatabase` tells the two apart.
  ['FULL', 13, 'full'],
  ['IOERR_SHMSIZE', 4874, 'full'],
  ['IOERR_GETTEMPPATH', 6410, 'no-temporary-directory'],
  ['CORRUPT', 11, 'damaged'],
  ['NOTADB', 26, 'damaged'],
  ['IOERR_SHORT_READ', 522, 'damaged'],
  ['IOERR_CORRUPTFS', 8458, 'damaged'],
]

/** better-sqlite3 gives the name of the extended code, and `node:sqlite` its number. An error of JavaScript is a rejection. */
export function outcomeOf(error: unknown): Outcome {
  if (error instanceof CallStopped) return error.kind
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  if (typeof errcode === 'number') return lookUp(errcode) ?? lookUp(errcode & 0xff) ?? 'failure'
  const [, extended, primary] = /^SQLITE_(([A-Z]+)\w*)/.exec(String(code)) ?? []
  if (extended === undefined) return 'rejection'
  return lookUp(extended) ?? lookUp(primary) ?? 'failure'
}

/** Whether SQLite could not open, read or write a file. */
export function isFileError(error: unknown): boolean {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  if (typeof errcode === 'number') return fileErrorCodes.includes(errcode & 0xff)
  return /^SQLITE_(IOERR|CANTOPEN)/.test(String(code))
}

/** SQLITE_IOERR and SQLITE_CANTOPEN. */
const fileErrorCodes = [10, 14]

/** The negated primary code of an error of SQLite; null for an error of JavaScript. */
export function failedOutcome(error: unknown): number | null {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  if (typeof errcode === 'number') return -(errcode & 0xff)
  const [, primary] = /^SQLITE_([A-Z]+)/.exec(String(code)) ?? []
  return primary === undefined ? null : -(resultCodes.find(([name]) => name === primary)?.[1] ?? 1)
}

/** The name of an error's primary result code, such as `SQLITE_CONSTRAINT`. An error of JavaScript counts as `SQLITE_ERROR`. */
export function resultCodeOf(error: unknown): string {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  if (typeof errcode !== 'number') return /^SQLITE_[A-Z]+/.exec(String(code))?.[0] ?? 'SQLITE_ERROR'
  return `SQLITE_${resultCodes.find(([, number]) => number === (errcode & 0xff))?.[0] ?? 'ERROR'}`
}

/** The extended codes of SQLITE_CONSTRAINT, in the order of their numbers. */
const constraintKinds = [
  ...['CHECK', 'COMMITHOOK', 'FOREIGNKEY', 'FUNCTION', 'NOTNULL', 'PRIMARYKEY', 'TRIGGER'],
  ...['UNIQUE', 'VTAB', 'ROWID', 'PINNED', 'DATATYPE'],
].map((kind, at) => [`SQLITE_CONSTRAINT_${kind}`, 19 + 256 * (at + 1)] as const)

/** The name of a violated constraint's extended code, such as `SQLITE_CONSTRAINT_UNIQUE`. */
export function extendedCodeOf(error: unknown): string | undefined {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  return constraintKinds.find(([name, number]) => code === name || errcode === number)?.[0]
}

/** SQLite's number for a name from `resultCodeOf` or `extendedCodeOf`. */
export const numberOfCode = (code: string): number | undefined =>
  (constraintKinds.find(([name]) => name === code) ??
    resultCodes.find(([name]) => `SQLITE_${name}` === code))?.[1]

/** Whether SQLite has already undone the failed statement, or kept its first rows because of `OR FAIL`. That holds for every
 *  violated constraint but the column types of a STRICT table. */
export function followsConflictClause(error: unknown): boolean {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown }
  const isOfType = errcode === dataTypeCode || code === 'SQLITE_CONSTRAINT_DATATYPE'
  return !isOfType && resultCodeOf(error) === 'SQLITE_CONSTRAINT'
}

/** SQLITE_CONSTRAINT_DATATYPE. */
const dataTypeCode = 3091

const unsupportedPattern =
  /^(no such (function|module|collation sequence|tokenizer)|unknown function|wrong number of arguments to function|unrecognized token|near ".*": syntax error)/

/** Whether the connection lacks a function, an extension or a syntax. SQLite has no result code for that. */
export const isUnsupported = (error: unknown): boolean => unsupportedPattern.test(messageOf(error))

/** Wraps an error of this replica alone, or of the engine's own statements, so that it is not mistaken for a rejection. */
export function asFault(cause: unknown): StorageFault {
  if (cause instanceof StorageFault) return cause
  const outcome = outcomeOf(cause)
  const kind = outcome === 'rejection' ? 'failure' : outcome
  return new StorageFault(kind, `${databaseFailed}: ${messageOf(cause)}`, cause)
}

/** Runs statements of the engine, whose failure must not pass for a rejection by the command. @throws StorageFault */
export function own<Value>(run: () => Value): Value {
  try {
    return run()
  } catch (cause) {
    throw asFault(cause)
  }
}

/** Runs statements of the engine that store a call's result, events or timers. A value beyond the connection's length limit
 *  rejects that call. */
export function storeForCall(run: () => void): void {
  try {
    run()
  } catch (error) {
    const isTooBig = error instanceof StorageFault && resultCodeOf(error.cause) === 'SQLITE_TOOBIG'
    throw isTooBig ? error.cause : error
  }
}

/** Whether a repetition that works in memory may succeed. */
export const lacksFiles = (error: unknown): boolean =>
  error instanceof StorageFault &&
  (error.kind === 'full' || error.kind === 'no-temporary-directory')

export const idsExhausted =
  'a table has no row id left: an AUTOINCREMENT table has held the id 9223372036854775807'

const lookUp = (code: string | number | undefined): Outcome | undefined =>
  resultCodes.find(([name, number]) => code === name || code === number)?.[2]
