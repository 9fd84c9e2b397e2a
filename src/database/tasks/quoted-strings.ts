/** A default build of SQLite, such as Prisma's, reads "text" as a string where no column has that name. Both drivers refuse it. */
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import type { Statement, Token } from '../../sqlite/driver/sql-statements.js'
import { assertDeterministic } from '../../machine/state/run-handler.js'

/** The statement is compiled once for each quoted word. */
const quotedCountMax = 500

/** The text of a statement that changes rows, with single quotes around each double-quoted word that is not a name. */
export function withStandardStrings(database: SqlDatabase, { text, tokens }: Statement): string {
  // A word with a doubled quote is several tokens, and stays as it is.
  const strings = new Set(
    tokens.filter(
      (token) =>
        token.text.startsWith('"') &&
        text[token.offset - 1] !== '"' &&
        text[token.offset + token.text.length] !== '"',
    ),
  )
  const rewritten = (): string =>
    requote(
      text,
      tokens.filter((token) => strings.has(token)),
    )
  const changesRows = /^(INSERT|REPLACE|UPDATE|DELETE|WITH)$/.test(tokens[0]?.word ?? '')
  if (!changesRows || strings.size > quotedCountMax || compiles(database, text)) return text
  // SQLite also accepts single quotes where only a name can stand.
  if (!compiles(database, rewritten())) return text
  for (const token of [...strings]) {
    strings.delete(token)
    if (!compiles(database, rewritten())) strings.add(token)
  }
  return rewritten()
}

function requote(sql: string, strings: readonly Token[]): string {
  let result = ''
  let start = 0
  for (const { text, offset } of strings) {
    result += `${sql.slice(start, offset)} '${text.slice(1, -1).replaceAll("'", "''")}' `
    start = offset + text.length
  }
  return result + sql.slice(start)
}

function compiles(database: SqlDatabase, sql: string): boolean {
  try {
    database.prepare(sql)
    return true
  } catch (error) {
    assertDeterministic(error)
    return false
  }
}
