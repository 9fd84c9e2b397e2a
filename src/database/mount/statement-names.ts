/** Names the SQL of mounted connections without its values, and says what of an error may be shown. */
import {
  nameOfInvalid,
  nameOfStatement,
  withoutEchoes,
  withoutQuoted,
  withoutValues,
} from '../../base/sql-values.js'

/** Each text is empty if it does not apply. See StatementFailure in call-table.ts. */
export interface ShownError {
  readonly fault: string
  readonly violation: string
}

/** Names depend on no more of a text. */
export const namedLengthMax = 10_000
const scriptStatementsMax = 3
/** Libraries number their savepoints. */
const namesSavepoint = /^(SAVEPOINT|RELEASE|ROLLBACK( TRANSACTION)? TO)\b/i
const sqliteConstraint = 19
/** By the upper bits of SQLite's extended result code. */
const violations = [
  ...['', '_CHECK', '_COMMITHOOK', '_FOREIGNKEY', '_FUNCTION', '_NOTNULL', '_PRIMARYKEY'],
  ...['_TRIGGER', '_UNIQUE', '_VTAB', '_ROWID', '_PINNED', '_DATATYPE'],
]

export const noShownError: ShownError = { fault: '', violation: '' }

/** A driver runs a script in one call, so that has one name, from its first statements. */
export function nameOfScript(sql: string): string {
  const statements = statementsIn(sql)
  if (statements.length <= 1 && !namesSavepoint.test(statements[0] ?? ''))
    return statements.length === 0 ? nameOfInvalid('') : nameOfStatement(sql)
  // The body of a trigger looks like further statements, but SQLite has not checked its quoted texts.
  const createAt = statements.findIndex((each) => /^CREATE\b/i.test(each))
  const shownCount = Math.min(scriptStatementsMax, createAt < 0 ? Infinity : createAt + 1)
  const names = statements
    .slice(0, shownCount)
    .map((each) => (namesSavepoint.test(each) ? nameOfInvalid(each) : nameOfStatement(each)))
  return [...new Set(names), ...(statements.length > shownCount ? ['…'] : [])].join('; ')
}

/** For SQL that was compiled by the call that has failed. Only a violation shows that SQLite has accepted a statement's text. */
export const nameOfFailed = (sql: string, { violation }: ShownError): string =>
  violation !== '' && statementsIn(sql).length === 1 ? nameOfScript(sql) : nameOfInvalid(sql)

/** @param error of either driver, or of a SQL function of the application, whose message is never shown. */
export function shownErrorOf(error: unknown, sql: string): ShownError {
  const { code, errcode, message } = Object(error) as Readonly<Record<string, unknown>>
  const isOfNode = code === 'ERR_SQLITE_ERROR' && typeof errcode === 'number'
  if (isOfNode && (errcode & 0xff) === sqliteConstraint)
    return { fault: '', violation: `SQLITE_CONSTRAINT${violations[errcode >> 8] ?? ''}` }
  if (typeof code !== 'string' || typeof message !== 'string') return noShownError
  if (code.startsWith('SQLITE_CONSTRAINT')) return { fault: '', violation: code }
  const isOfSqlite = isOfNode || code.startsWith('SQLITE_')
  return isOfSqlite
    ? { fault: withoutQuoted(withoutEchoes(message, sql)), violation: '' }
    : noShownError
}

const statementsIn = (sql: string): string[] =>
  withoutValues(sql.slice(0, namedLengthMax))
    .split(';')
    .map((each) => each.trim())
    .filter((each) => each !== '')
