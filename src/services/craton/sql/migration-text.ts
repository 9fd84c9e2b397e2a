// What editors and operating systems change in the file of a migration.
import { migrationStatements } from './statements.js'
import type { Token } from './tokens.js'
import { is, splitAt, tokenize } from './tokens.js'

/** What a decoder puts in the place of bytes that it cannot read. */
const replacement = '\ufffd'

/** Whether two texts differ at most in line ends, a byte order mark, and white space around them. */
export const isSameText = (left: string, right: string): boolean => plain(left) === plain(right)

/** Whether U+FFFD changes what the statements do. In comments and in `COMMENT ON` it does not. The parser must be loaded.
 *  @throws what `migrationStatements` throws. */
export const hasUndecodedCode = (text: string): boolean =>
  text.includes(replacement) && migrationStatements(text).some(({ sql }) => isUndecoded(sql))

function isUndecoded(sql: string): boolean {
  if (!sql.includes(replacement)) return false
  for (const statement of splitAt(tokenize(sql), ';')) {
    if (is(statement[0], 'comment')) continue
    for (const [at, token] of statement.entries()) {
      const text = sql.slice(token.start, token.end)
      if (!text.includes(replacement)) continue
      const isCode = text.startsWith('$') && isBody(statement, at)
      if (!isCode || isUndecoded(token.value)) return true
    }
  }
  return false
}

/** Whether a string is the code of a function or of `DO`, which may have comments of its own. */
const isBody = (statement: readonly Token[], at: number): boolean =>
  is(statement[0], 'do') || (is(statement[0], 'create') && is(statement[at - 1], 'as'))

const plain = (text: string): string => text.replaceAll(/\r\n?/g, '\n').trim()
