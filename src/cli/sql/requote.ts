/** A default build of SQLite reads "text" as a string where no column has that name, and both of our drivers refuse it. Only SQLite's
 *  compiler can tell such a string from a name, so this file asks it. */
import { newestRules } from '../../machine/storage/rules.js'
import { quoteText, statementsOf, unquoteName } from '../../sqlite/driver/sql-statements.js'

export interface Requoted {
  readonly sql: string
  /** Why it still does not compile, or null. */
  readonly error: string | null
}

interface QuotedWord {
  readonly start: number
  readonly end: number
  readonly value: string
}

const unknownColumn = /no such column: (?:"(.*)" - should this be a string literal.*|(.*))$/s

/** Puts single quotes around each double-quoted word of a definition that is not a name.
 *  @param errorOf compiles a definition, and returns SQLite's message or null.
 *  @param literalOf writes a string. */
export function requote(
  sql: string,
  errorOf: (sql: string) => string | null,
  literalOf = quoteText,
): Requoted {
  const words = quotedWordsOf(sql)
  const strings = new Set<QuotedWord>()
  const rewritten = (): string =>
    replaceWords(
      sql,
      words.filter((word) => strings.has(word)),
      literalOf,
    )
  let error = errorOf(sql)
  while (error !== null) {
    const [, quoted, plain] = unknownColumn.exec(error) ?? []
    const named = words.filter((word) => word.value === (quoted ?? plain) && !strings.has(word))
    if (named.length === 0) break
    // SQLite also accepts single quotes where only a name can stand.
    for (const word of named) strings.add(word)
    error = errorOf(rewritten())
  }
  // The same word may be a string in one place and a column in another.
  for (const word of [...strings]) {
    strings.delete(word)
    if (errorOf(rewritten()) !== error) strings.add(word)
  }
  return { sql: rewritten(), error }
}

/** Leaves out the words that are certainly names: those of functions, and the parts of a qualified name. */
function quotedWordsOf(sql: string): QuotedWord[] {
  const [statement] = statementsOf(sql, newestRules)
  const spans: { start: number; end: number }[] = []
  for (const { text, offset } of statement?.tokens ?? []) {
    if (!text.startsWith('"')) continue
    const last = spans.at(-1)
    // A word with a doubled quote is several tokens.
    if (last?.end === offset) last.end += text.length
    else spans.push({ start: offset, end: offset + text.length })
  }
  return spans
    .filter(({ start, end }) => sql[start - 1] !== '.' && !/^\s*[.(]/.test(sql.slice(end)))
    .map((span) => ({ ...span, value: unquoteName(sql.slice(span.start, span.end)) }))
}

function replaceWords(
  sql: string,
  words: readonly QuotedWord[],
  literalOf: (value: string) => string,
): string {
  // Without a space, the string would merge with another one, or become a blob after an x.
  const spaceAt = (offset: number): string => (/['x]/i.test(sql[offset] ?? '') ? ' ' : '')
  let result = ''
  let offset = 0
  for (const { start, end, value } of words) {
    result += sql.slice(offset, start) + spaceAt(start - 1) + literalOf(value) + spaceAt(end)
    offset = end
  }
  return result + sql.slice(offset)
}
