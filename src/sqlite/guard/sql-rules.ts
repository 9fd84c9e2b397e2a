/** The SQL that a command or query may not use, because it escapes its transaction or differs between replicas. */
import type { Rules } from '../../machine/storage/rules.js'
import { quotedWord, wordsOf } from '../driver/sql-statements.js'
import type { Statement, Token } from '../driver/sql-statements.js'

const ownTransaction = 'each command is a transaction already; throw to roll it back'
const notReplicated = 'it is not part of the replicated state'
const temporaryKeyword = /^CREATE (TEMP|TEMPORARY) /
const temporarySchema = /^CREATE (?:\w+ ){1,5}"?(TEMP) \. /
const deferredKey = / (INITIALLY DEFERRED)\b/

/** Each pattern looks at one statement: its tokens in upper case, with single spaces between them. */
const refusals: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/^(BEGIN|COMMIT|END|SAVEPOINT|RELEASE)\b/, ownTransaction],
  [/(?<=^| )(ROLLBACK)(?= |$)/, ownTransaction],
  [/^(?:EXPLAIN (?:QUERY PLAN )?)?(PRAGMA|ATTACH|DETACH|VACUUM)\b/, notReplicated],
  [temporaryKeyword, notReplicated],
  [temporarySchema, notReplicated],
  [deferredKey, 'a constraint must be checked within its command'],
  [/[ "](_CLUSTOR\w*)/, "names that begin with _clustor are the engine's"],
  [
    /[ "](TOTAL_CHANGES|SQLITE_VERSION|SQLITE_SOURCE_ID|SQLITE_COMPILEOPTION_\w+|SQLITE_OFFSET) \(/,
    'its result differs between replicas',
  ],
  [/[ "](DBSTAT|PRAGMA_(?!TABLE_|INDEX_|FOREIGN_KEY_)\w+)\b/, 'its rows differ between replicas'],
]

const reservedText = /^'(_clustor|pragma_|dbstat'|temp')/i

/** @throws TypeError naming what is refused, and why. */
export function assertAllowed(
  statement: Statement,
  rules: Rules,
  { allowsTemporary = false } = {},
): void {
  const words = wordsOf(statement)
  // Its sqlite_sequence could not be dropped, and would hide that of the database.
  if (allowsTemporary && createsTemporaryObject(statement) && / AUTOINCREMENT\b/.test(words))
    throw new TypeError(
      'a temporary table cannot use AUTOINCREMENT; INTEGER PRIMARY KEY alone numbers its rows',
    )
  for (const [pattern, reason] of refusals) {
    if (pattern === deferredKey && rules.checksDeferredKeys) continue
    if ((pattern === temporaryKeyword || pattern === temporarySchema) && allowsTemporary) continue
    const [, found] = pattern.exec(words) ?? []
    if (found !== undefined) throw new TypeError(`a state machine cannot use ${found}: ${reason}`)
  }
}

export const createsTemporaryObject = (statement: Statement): boolean =>
  [temporaryKeyword, temporarySchema].some((pattern) => pattern.test(wordsOf(statement)))

export const hasReservedString = ({ tokens }: Statement): boolean =>
  tokens.some(({ text }) => reservedText.test(text))

/** SQLite also takes a string for a name, as in `DROP TABLE 'name'`. A string is a name where NULL would be a syntax error.
 *  @param isSyntaxError asks SQLite's parser. @throws as `assertAllowed`. */
export function assertStringsAllowed(
  { text: sql, tokens }: Statement,
  rules: Rules,
  isSyntaxError: (sql: string) => boolean,
): void {
  // A string with a doubled quote is several tokens, and no reserved name.
  const suspects = tokens.filter(
    ({ text, offset }) =>
      reservedText.test(text) && sql[offset - 1] !== "'" && sql[offset + text.length] !== "'",
  )
  const hasName = (strings: readonly Token[]): boolean => isSyntaxError(withNulls(sql, strings))
  if (suspects.length === 0 || !hasName(suspects) || isSyntaxError(sql)) return
  const names = new Set(suspects.filter((token) => hasName([token])))
  const asParsed = tokens.map((token) =>
    names.has(token) ? { ...token, word: quotedWord(token.text) } : token,
  )
  assertAllowed({ text: sql, tokens: asParsed }, rules)
}

function withNulls(sql: string, tokens: readonly Token[]): string {
  const starts = [0, ...tokens.map(({ offset, text }) => offset + text.length)]
  return starts.map((start, at) => sql.slice(start, tokens[at]?.offset)).join(' NULL ')
}
