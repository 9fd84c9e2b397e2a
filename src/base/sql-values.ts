/** Removes the values from SQL and from SQLite's messages, for texts that are stored or shown without the data's protection. */

/** Comments, quoted names, blobs and strings, words, and numbers. An unclosed quote or comment reaches to the end. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|"[^"]*"|`[^`]*`|\[[^\]]*\]|[xX]?(?:'[^']*(?:'|$))+|[A-Za-z_$:@?\u0080-\uffff][\w$\u0080-\uffff]*|\.?\d(?:[eE][+-]|[\w.])*/g

/** The statement on one line, without its comments, and with `?` for each literal. */
export function withoutValues(sql: string): string {
  const replace = (token: string): string => {
    if (/^(--|\/\*)/.test(token)) return ' '
    return /^([xX]?'|\.?\d)/.test(token) ? '?' : token
  }
  return sql.replace(tokenPattern, replace).replace(/\s+/g, ' ').trim()
}

/** SQLite does not escape what it quotes, so everything between the first and the last quote goes. */
export const withoutQuoted = (message: string): string => message.replace(/['"][^]*['"]/, '?')

const nameLengthMax = 200

/** One short text for all statements that differ only in their values, or in how many they list. Libraries name every column, so the
 *  end of a long statement says more than its middle. */
export function nameOfStatement(sql: string): string {
  const text = withoutValues(sql.slice(0, 50 * nameLengthMax))
    .replace(/^(CREATE [^(]*)\(.*/i, '$1…')
    .replace(/\?(, ?\?)+/g, '?, …')
    .replace(/(\([^()]*\))(, ?\1)+/g, '$1')
  if (text.length <= nameLengthMax) return text
  return `${text.slice(0, nameLengthMax / 2)} … ${text.slice(-nameLengthMax / 2)}`
}
