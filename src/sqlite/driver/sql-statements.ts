/** Splits SQL text into statements and tokens. */
import type { Rules } from '../../machine/storage/rules.js'

export interface Statement {
  readonly text: string
  /** Without comments. */
  readonly tokens: readonly Token[]
}

export interface Token {
  readonly text: string
  /** Its position in the text of its statement. */
  readonly offset: number
  /** In upper case. A string is only `'`. A quoted name begins with `"`, so that it is not taken for a keyword. */
  readonly word: string
}

/** Comments, quoted text, words, and the signs that the rules look at. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|[\w$:@\u0080-\uffff]+|[;(.]/g

/** SQLite skips a byte order mark before a token. Older logs depend on its being read as part of a word. */
const tokenPatternSkippingMarks = new RegExp(`(?!\\ufeff)(?:${tokenPattern.source})`, 'g')

export function* statementsOf(sql: string, rules: Rules): Generator<Statement, void> {
  const pattern = rules.skipsByteOrderMarks ? tokenPatternSkippingMarks : tokenPattern
  let tokens: Token[] = []
  let start = 0
  for (const { 0: text, index } of sql.matchAll(pattern)) {
    if (text.startsWith('--') || text.startsWith('/*')) continue
    if (text !== ';' || isInsideTrigger(tokens, rules)) {
      tokens.push({ text, offset: index - start, word: wordOf(text) })
    } else {
      yield { text: sql.slice(start, index), tokens }
      tokens = []
      start = index + 1
    }
  }
  yield { text: sql.slice(start), tokens }
}

/** What SQLite skips before a statement. It stops reading at a NUL, and a vertical tab can only continue white space. */
const skippedPattern =
  /[ \t\n\f\r][ \t\n\v\f\r]*|[;\ufeff]+|--[^\n\0]*|\/\*[^\0]*?(?:\*\/|(?=\0)|$)/gy

/** Whether SQLite finds no statement in the text. */
export const isBlank = (sql: string): boolean => /^(\0|$)/.test(sql.replace(skippedPattern, ''))

/** The words of a statement, with single spaces between them. */
export const wordsOf = ({ tokens }: Statement): string => tokens.map(({ word }) => word).join(' ')

/** The pragmas that tune the file or the connection. The engine manages both, so it skips them. */
export const tuningPragmas: ReadonlySet<string> = new Set([
  ...['ANALYSIS_LIMIT', 'AUTO_VACUUM', 'BUSY_TIMEOUT', 'CACHE_SIZE', 'ENCODING', 'OPTIMIZE'],
  ...['INCREMENTAL_VACUUM', 'JOURNAL_MODE', 'JOURNAL_SIZE_LIMIT', 'MMAP_SIZE', 'PAGE_SIZE'],
  ...['SYNCHRONOUS', 'TEMP_STORE', 'WAL_AUTOCHECKPOINT', 'WAL_CHECKPOINT'],
])

/** The name and the value of a pragma, in upper case and without quotes. Null for any other statement. */
export function pragmaOf({ tokens }: Statement): { name: string; value: string } | null {
  if (tokens[0]?.word !== 'PRAGMA') return null
  const words = tokens
    .filter(({ word }) => word !== '(')
    .map(({ text }) => unquoteName(text).toUpperCase())
  const [name = '', value = ''] = words.slice(words[1] === 'MAIN' && words[2] === '.' ? 3 : 1)
  return { name, value }
}

/** The `word` of a token that is a quoted name. */
export const quotedWord = (text: string): string =>
  `"${text.slice(1, -1).replace(/\W/g, '-')}`.toUpperCase()

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`

export const quoteText = (text: string): string => `'${text.replaceAll("'", "''")}'`

export function unquoteName(text: string): string {
  const quote = /^["'`]/.exec(text)?.[0]
  if (quote !== undefined) return text.slice(1, -1).replaceAll(quote + quote, quote)
  return text.startsWith('[') ? text.slice(1, -1) : text
}

/** The statements of a trigger end with semicolons too; the trigger ends with `; END`. */
function isInsideTrigger(tokens: readonly Token[], rules: Rules): boolean {
  if (tokens[0]?.word !== 'CREATE') return false
  const isTemporary = rules.extendsMigrationSql && /^TEMP(ORARY)?$/.test(tokens[1]?.word ?? '')
  const hasEnded = tokens.at(-1)?.word === 'END' && tokens.at(-2)?.word === ';'
  return tokens[isTemporary ? 2 : 1]?.word === 'TRIGGER' && !hasEnded
}

function wordOf(text: string): string {
  if (text.startsWith("'")) return "'"
  return /^["`[]/.test(text) ? quotedWord(text) : text.toUpperCase()
}
