/** Removes the values from SQL and from SQLite's messages, for texts that are stored or shown without the data's protection. */

/** Comments, quoted names, blobs and strings, words, and numbers. An unclosed quote or comment reaches to the end. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|"[^"]*"|`[^`]*`|\[[^\]]*\]|[xX]?(?:'[^']*(?:'|$))+|[A-Za-z_$:@?\u0080-\uffff][\w$\u0080-\uffff]*|\.?\d(?:[eE][+-]|[\w.])*/g

/** What precedes a value, unless that is in a list. */
const operatorPattern =
  /(?:[=<>|]|\b(?:LIKE|GLOB|MATCH|REGEXP|IS|IS NOT|BETWEEN|THEN|ELSE|DEFAULT))\s*$/i
/** From `VALUES (` or `IN (` to the next clause. */
const listPattern =
  /\b(?:VALUES|IN) ?\((?:"[^"]*"|(?!\b(?:SELECT|RETURNING|ON|AND|OR|ORDER|GROUP|FROM)\b)[^;])*/gi
const quotedPattern = /(?:"[^"]*(?:"|$))+/g
const wordPattern = /[\w$\u0080-\uffff]+/g
/** SQLite looks up the names of these statements when it compiles them. */
const resolvedPattern = /^(?:SELECT|INSERT|REPLACE|UPDATE|DELETE|WITH)\b/i
/** The head and the body of a statement that compiles whatever its body has in double quotes. */
const unresolvedPattern =
  /^(CREATE (?:TEMP\w* )?(?:VIEW|TRIGGER|VIRTUAL)\b.*?\b(?:AS|WHEN|BEGIN|USING)\b)(.*)/i

/** A pragma takes any quoted word for a text, such as a key. SQLite never looks into an unused common table expression. */
const uncheckedPattern = /^(?:PRAGMA|EXPLAIN)\b|\bWITH\b/i
/** A column's default and a key may be a word without quotes, or with those of a name. */
const bareValuePattern =
  /(\bDEFAULT |^PRAGMA (?:\w+\.)?\w*key ?[=(] ?)(?!(?:NULL|TRUE|FALSE|VALUES|CURRENT_\w+)\b)(?:`[^`]*`|\[[^\]]*\]|[\w$\u0080-\uffff]+)/gi
/** What precedes the name of a table or an index, and never a value. */
const tableKeywordPattern =
  /(?:\.|\b(?:(?<!DISTINCT )FROM|JOIN|(?<!^VACUUM (?:\S+ )?)INTO|UPDATE|TABLE|INDEX) )$/i

/** Whether a connection of this thread takes a word in double quotes for a string if no column has that name. */
let isQuotedTextAccepted = false

/** From now on, `withoutValues` keeps a word in double quotes only where it cannot be a string. */
export function noteQuotedText(): void {
  isQuotedTextAccepted = true
}

/** For SQL whose connection may accept strings in double quotes: replaces each of them that could be one by `?`. */
export const withoutQuotedText = (sql: string): string => hideQuotedText(withoutLiterals(sql))

/** The part of a text that one call of `prepare` compiles, or of a trigger its beginning. SQLite does not check the rest. */
export function firstStatementOf(sql: string): string {
  const [text = ''] = sql.split('\0', 1)
  const masked = text.replace(tokenPattern, (token) =>
    (/^(--|\/\*)/.test(token) ? ' ' : '_').repeat(token.length),
  )
  const [first = ''] = /^[\s;]*[^;]*/.exec(masked) ?? []
  return text.slice(0, first.length)
}

/** The statement on one line, without its comments, and with `?` for each literal and each text in double quotes that may be one. */
export function withoutValues(sql: string, { hasCompiled = false } = {}): string {
  const bare = withoutLiterals(sql)
  const line = isQuotedTextAccepted || uncheckedPattern.test(bare) ? hideQuotedText(bare) : bare
  const isResolved = hasCompiled && resolvedPattern.test(line)
  const hide = (quoted: string): string => (isResolved && /^"\w+"$/.test(quoted) ? quoted : '?')
  const hideAll = (text: string): string => text.replace(quotedPattern, hide)
  const hideOperand = (quoted: string, at: number, text: string): string => {
    const isOperand = operatorPattern.test(text.slice(Math.max(0, at - 10), at))
    return isOperand && text[at + quoted.length] !== '.' ? hide(quoted) : quoted
  }
  return line
    .replace(bareValuePattern, '$1?')
    .replace(unresolvedPattern, (_, head: string, body: string) => head + hideAll(body))
    .replace(listPattern, hideAll)
    .replace(quotedPattern, hideOperand)
}

/** A name may hold control characters, which must not reach a terminal or a label. */
function withoutLiterals(sql: string): string {
  const replace = (token: string): string => {
    if (/^(--|\/\*)/.test(token)) return ' '
    return /^([xX]?'|\.?\d)/.test(token) ? '?' : token
  }
  return sql
    .replace(tokenPattern, replace)
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
}

function hideQuotedText(line: string): string {
  // A quote inside a name in other quotes must not pair with a later one.
  return line.replace(/`[^`]*`|\[[^\]]*\]|(?:"[^"]*(?:"|$))+/g, (quoted: string, at: number) => {
    if (!quoted.startsWith('"') || line[at + quoted.length] === '.') return quoted
    return tableKeywordPattern.test(line.slice(Math.max(0, at - 100), at)) ? quoted : '?'
  })
}

/** SQLite's messages end with a name, such as that of a missing column. It may be a parameter, or a value that lacks its quotes. So it
 *  stays only if the statement has it where no value is expected. */
export function withoutEchoes(message: string, sql: string): string {
  const [, cause, echo = ''] = /^(.*?: )([^]*)$/.exec(withoutQuoted(message)) ?? []
  if (cause === undefined) return message
  const names = withoutValues(sql.slice(0, 50 * nameLengthMax))
    .replace(listPattern, '')
    .replace(/[=<>|] ?\S+/g, '')
  const known = new Set(['main', 'syntax', 'error', ...(names.match(wordPattern) ?? [])])
  return (echo.match(wordPattern) ?? []).every((word) => known.has(word)) ? message : `${cause}?`
}

/** SQLite does not escape what it quotes, so everything between the first and the last quote goes. */
export const withoutQuoted = (message: string): string =>
  message.replace(/['"][^]*['"]/, '?').replace(/\p{Cc}+/gu, ' ')

const nameLengthMax = 200

/** One short text for all statements that differ only in their values, or in how many they list. Libraries name every column, so the
 *  end of a long statement says more than its middle. */
export function nameOfStatement(sql: string): string {
  const text = withoutValues(sql.slice(0, 50 * nameLengthMax), { hasCompiled: true })
    .replace(/^(CREATE [^(]*)\(.*/i, '$1…')
    // SQLite takes any name there for a text, such as a key.
    .replace(/^(ATTACH)\b.*/i, '$1 …')
    .replace(/\?(, ?\?)+/g, '?, …')
    .replace(/(\([^()]*\))(, ?\1)+/g, '$1')
  if (text.length <= nameLengthMax) return text
  return `${text.slice(0, nameLengthMax / 2)} … ${text.slice(-nameLengthMax / 2)}`
}

const verbPattern =
  /^(?:SELECT|INSERT|REPLACE|UPDATE|DELETE|WITH|CREATE|ALTER|DROP|PRAGMA|BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE|EXPLAIN|ANALYZE|REINDEX|VACUUM|ATTACH)\b/i
/** Text in quotes is skipped, and the search ends at the first literal, whose quotes may be wrong. */
const tablePattern = /^(?:"\w*"|[^"?])*?\b(?:INTO|FROM|UPDATE(?: OR \w+)?) ([\w."`[\]]{1,64})/i

/** Any word of a statement that does not compile may be part of a value, so its name has only its verb and its table. */
export function nameOfInvalid(sql: string): string {
  const text = withoutValues(sql.slice(0, 50 * nameLengthMax))
  const verb = verbPattern.exec(text)?.[0].toUpperCase()
  if (verb === undefined) return '(not SQL)'
  const table = tablePattern.exec(text)?.[1]
  return table === undefined ? `${verb} …` : `${verb} … ${table} …`
}
