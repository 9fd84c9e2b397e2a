// PostgreSQL's lexical rules: enough to split a client's text into statements and to find its keywords and names. The grammar is left to
// PostgreSQL, which gets each statement in a Parse message of its own and so refuses one that is really two.
import { CratonError } from '../core/errors.js'

export interface Token {
  readonly kind: 'word' | 'quoted' | 'string' | 'number' | 'parameter' | 'symbol'
  /** A word in lower case; a quoted name or a plain string without its quotes. */
  readonly value: string
  readonly start: number
  readonly end: number
}

/** Statements are read in the thread of Raft, which must not stall. */
const tokensMax = 200_000
/** A long run of values, as after IN, counts as one token. */
const list = String.raw`(?:(?:-?\d{1,40}(?:\.\d{1,40})?|\$\d{1,5}|'[^']{0,200}') ?,\s?){32,1000}`
const letter = 'A-Za-z_\\u0080-\\uffff'
const lexeme = new RegExp(
  [
    '(?<space>[ \\t\\n\\r\\f\\v]+|--[^\\n\\r]*)',
    '(?<comment>/\\*)',
    list,
    `(?<quote>[eE]?'|")`,
    `(?<dollar>\\$(?:[${letter}][${letter}\\d]*)?\\$)`,
    '(?<parameter>\\$\\d+)',
    `(?<word>[${letter}][${letter}\\d$]*)`,
    '(?<number>\\d+(?:\\.\\d*)?)',
    '::|[^]',
  ].join('|'),
  'y',
)

/** @throws limit_exceeded for a text with too many tokens. */
export function tokenize(sql: string): Token[] {
  const tokens: Token[] = []
  for (let start = 0; start < sql.length;) {
    if (tokens.length > tokensMax) throw tooLong()
    lexeme.lastIndex = start
    const match = lexeme.exec(sql)
    const found = match?.[0] ?? ''
    const { space, comment, quote, dollar, parameter, word, number } = match?.groups ?? {}
    let end = start + found.length
    if (comment !== undefined) {
      const close = endOfComment(sql, end)
      // An unterminated comment stays in the statement, for PostgreSQL to report.
      if (close === null) tokens.push({ kind: 'symbol', value: found, start, end: sql.length })
      end = close ?? sql.length
    } else if (quote !== undefined) {
      const mark = quote.slice(-1)
      const bodyStart = end
      end = endOfQuote(sql, end, mark, quote.length > 1)
      const value = sql.slice(bodyStart, end - 1).replaceAll(mark + mark, mark)
      tokens.push({ kind: mark === '"' ? 'quoted' : 'string', value, start, end })
    } else if (dollar !== undefined) {
      const close = sql.indexOf(dollar, end)
      const value = sql.slice(end, close)
      end = close < 0 ? sql.length : close + dollar.length
      tokens.push({ kind: 'string', value, start, end })
    } else if (word !== undefined) {
      const value = word.replace(/[A-Z]+/g, (upper) => upper.toLowerCase())
      tokens.push({ kind: 'word', value, start, end })
    } else if (space === undefined) {
      const kind = number === undefined ? 'symbol' : 'number'
      tokens.push({ kind: parameter === undefined ? kind : 'parameter', value: found, start, end })
    }
    start = end
  }
  return tokens
}

const tooLong = (): CratonError =>
  new CratonError(
    'limit_exceeded',
    `the SQL has more than ${tokensMax} tokens; pass long lists as an array or JSON parameter`,
    { sqlstate: '54001' },
  )

export const isName = (token: Token | undefined): token is Token =>
  token?.kind === 'word' || token?.kind === 'quoted'

/** Whether a token is this keyword or symbol. */
export const is = (token: Token | undefined, value: string): boolean =>
  token?.value === value && (token.kind === 'word' || token.kind === 'symbol')

/** Splits at a keyword or symbol outside parentheses and brackets. */
export function splitAt(tokens: readonly Token[], separator: string): Token[][] {
  const parts: Token[][] = [[]]
  let depth = 0
  for (const token of tokens) {
    if (is(token, '(') || is(token, '[')) depth += 1
    if (is(token, ')') || is(token, ']')) depth -= 1
    if (depth <= 0 && is(token, separator)) parts.push([])
    else parts.at(-1)?.push(token)
  }
  return parts
}

/** Replaces names. @param replace gets a name with its qualifier, if it has one, and the token that follows; it returns the text that
 *  stands for both, or undefined. */
export function replaceNames(
  sql: string,
  replace: (qualifier: string | null, name: string, next: Token | undefined) => string | undefined,
): string {
  const tokens = tokenize(sql)
  let result = ''
  let copied = 0
  for (const [at, token] of tokens.entries()) {
    const qualifier = is(tokens[at - 1], '.') ? tokens[at - 2] : undefined
    const { start } = qualifier ?? token
    if (!isName(token) || start < copied) continue
    const replacement = replace(qualifier?.value ?? null, token.value, tokens[at + 1])
    if (replacement === undefined) continue
    result += sql.slice(copied, start) + replacement
    copied = token.end
  }
  return result + sql.slice(copied)
}

/** Comments nest. */
function endOfComment(sql: string, from: number): number | null {
  const marks = /\/\*|\*\//g
  marks.lastIndex = from
  for (let depth = 1; depth > 0;) {
    const mark = marks.exec(sql)
    if (mark === null) return null
    depth += mark[0] === '/*' ? 1 : -1
  }
  return marks.lastIndex
}

function endOfQuote(sql: string, from: number, mark: string, hasEscapes: boolean): number {
  for (let at = from; at < sql.length; at += 1) {
    if (hasEscapes && sql[at] === '\\') at += 1
    else if (sql[at] === mark) {
      if (sql[at + 1] !== mark) return at + 1
      at += 1
    }
  }
  return sql.length
}
