/** The SQL that a command or query may not use, because it escapes its transaction or differs between replicas. */

/** Comments, quoted text, words, and the signs that the rules look at. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|[\w$:@\u0080-\uffff]+|[;(.]/g

const ownTransaction = 'each command is a transaction already; throw to roll it back'
const notReplicated = 'it is not part of the replicated state'

/** Each rule looks at one statement: its tokens in upper case, with single spaces between them. */
const rules: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/^(BEGIN|COMMIT|END|SAVEPOINT|RELEASE)\b/, ownTransaction],
  [/(?<=^| )(ROLLBACK)(?= |$)/, ownTransaction],
  [/^(?:EXPLAIN (?:QUERY PLAN )?)?(PRAGMA|ATTACH|DETACH|VACUUM)\b/, notReplicated],
  [/^CREATE (TEMP|TEMPORARY) /, notReplicated],
  [/^CREATE (?:\w+ ){1,5}"?(TEMP) \. /, notReplicated],
  [/ (INITIALLY DEFERRED)\b/, 'a constraint must be checked within its command'],
  [/[ "](_CLUSTOR\w*)/, "names that begin with _clustor are the engine's"],
  [
    /[ "](TOTAL_CHANGES|SQLITE_VERSION|SQLITE_SOURCE_ID|SQLITE_COMPILEOPTION_\w+|SQLITE_OFFSET) \(/,
    'its result differs between replicas',
  ],
  [/[ "](DBSTAT|PRAGMA_(?!TABLE_|INDEX_|FOREIGN_KEY_)\w+)\b/, 'its rows differ between replicas'],
]

/** @throws TypeError naming what is refused, and why. */
export function assertAllowed(sql: string): void {
  for (const statement of statementsOf(sql)) {
    for (const [pattern, reason] of rules) {
      const [, found] = pattern.exec(statement) ?? []
      if (found !== undefined) throw new TypeError(`a state machine cannot use ${found}: ${reason}`)
    }
  }
}

function* statementsOf(sql: string): Generator<string, void> {
  let words: string[] = []
  for (const [token] of sql.matchAll(tokenPattern)) {
    if (token.startsWith('--') || token.startsWith('/*')) continue
    if (token !== ';' || isInsideTrigger(words)) words.push(normalized(token))
    else {
      yield words.join(' ')
      words = []
    }
  }
  yield words.join(' ')
}

/** The statements of a trigger end with semicolons too; the trigger ends with `; END`. */
const isInsideTrigger = (words: readonly string[]): boolean =>
  words[0] === 'CREATE' &&
  words[1] === 'TRIGGER' &&
  !(words.at(-1) === 'END' && words.at(-2) === ';')

/** Text loses its contents. A quoted name begins with `"`, so that it is not taken for a keyword. */
function normalized(token: string): string {
  if (token.startsWith("'")) return "'"
  const isQuoted = /^["`[]/.test(token)
  return (isQuoted ? `"${token.slice(1, -1).replace(/\W/g, '-')}` : token).toUpperCase()
}
