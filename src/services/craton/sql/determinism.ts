// Every node runs the rules for itself, and again in each rebuild. So a migration is rewritten to call functions of the schema `craton`
// in place of the clock and the random generator. In a rule or a migration they derive their value from the event; in a query, as
// through a view, they are PostgreSQL's own.
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import { literal } from './quoting.js'
import { tokenize } from './tokens.js'

interface Token {
  readonly start: number
  readonly end: number
  readonly text: string
  /** In lower case, and without the quotes of an identifier. */
  readonly word: string
}

/** A statement of a migration, with the name of its node in PostgreSQL's syntax tree. */
export interface MigrationStatement {
  readonly sql: string
  readonly kind: string
}

const clockCalls = ['now', 'transaction_timestamp', 'statement_timestamp', 'clock_timestamp']
/** The keywords that read the clock, and their types. */
const clockKeywords: Readonly<Record<string, string>> = {
  current_timestamp: 'timestamptz',
  localtimestamp: 'timestamp',
  current_time: 'timetz',
  localtime: 'time',
  current_date: 'date',
}
const derivedCalls = [...clockCalls, 'random', 'gen_random_uuid', 'uuidv4', 'uuidv7']
/** What follows these words is the name of an object, and no call. */
const beforeName = 'function procedure routine table into references exists view'.split(' ')
const statementsWithoutCalls = /^(Drop|Grant|Comment|Rename|AlterFunction|AlterOwner)Stmt$/

/** Volatile, but repeatable here. */
const repeatableCalls = ['nextval', 'setval', 'currval', 'set_config', 'pg_sleep', 'pg_notify']
/** Not volatile to PostgreSQL, but different on each node. */
const localCalls =
  /^(version|current_database|pg_backend_pid|pg_postmaster_start_time|inet_(client|server)_\w+|txid_\w+|pg_current_\w+)$/
const localKeywords = /^(current_user|session_user|current_role|current_catalog|tablesample|ctid)$/
const clockLiteral = /^'\s*(now|today|tomorrow|yesterday)\s*'$/

const inRule = `current_setting('craton.rule', true) <> ''`
/** Null while a migration is rehearsed, since its event is not written yet. */
const eventTime = '(SELECT time FROM public.events WHERE position = craton.position())'

const clockFunctions = [
  ...clockCalls.map(
    (name) => `CREATE FUNCTION craton.${name}() RETURNS timestamptz LANGUAGE plpgsql STABLE AS $$
      BEGIN
        IF ${inRule} THEN RETURN coalesce(${eventTime}, pg_catalog.now()); END IF;
        RETURN pg_catalog.${name}();
      END $$;`,
  ),
  ...Object.entries(clockKeywords).map(([name, type]) => {
    const rounded = [0, 1, 2, 3, 4, 5].map((n) => `WHEN ${n} THEN craton.now()::${type}(${n})`)
    const exact = `craton.now()::${type}`
    const value = type === 'date' ? exact : `CASE $1 ${rounded.join(' ')} ELSE ${exact} END`
    return `CREATE FUNCTION craton."${name}"(int = 6) RETURNS ${type} LANGUAGE sql STABLE AS $$ SELECT ${value} $$;`
  }),
]

/** Random bytes hash the event's position, the rule, and how many the rule has drawn for that event. The id of the tenant's first
 *  migration makes them differ between tenants, and unpredictable without access to the tenant's events. */
export const derivedFunctionsSql = `
${clockFunctions.join('\n')}

CREATE FUNCTION craton.draw() RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE place text; last text; count int := 1;
BEGIN
  IF (${inRule}) IS NOT TRUE THEN RETURN sha256(uuid_send(pg_catalog.gen_random_uuid())); END IF;
  place := craton.position() || ' ' || current_setting('craton.rule');
  last := current_setting('craton.draws', true);
  IF substr(last, strpos(last, ' ') + 1) = place THEN count := split_part(last, ' ', 1)::int + 1; END IF;
  last := set_config('craton.draws', count || ' ' || place, true);
  RETURN sha256(convert_to(concat((SELECT id FROM public.events WHERE stream = '$schema' AND version = 1), last), 'UTF8'));
END $$;

CREATE FUNCTION craton.random() RETURNS float8 LANGUAGE sql
  AS $$ SELECT ('x' || left(encode(craton.draw(), 'hex'), 13))::bit(52)::bigint / 4503599627370496::float8 $$;

CREATE FUNCTION craton.to_uuid(bytes bytea, version int) RETURNS uuid LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
  bytes := set_byte(bytes, 6, (get_byte(bytes, 6) & 15) | (version << 4));
  RETURN encode(substr(set_byte(bytes, 8, (get_byte(bytes, 8) & 63) | 128), 1, 16), 'hex');
END $$;
CREATE FUNCTION craton.gen_random_uuid() RETURNS uuid LANGUAGE sql AS $$ SELECT craton.to_uuid(craton.draw(), 4) $$;
CREATE FUNCTION craton.uuidv4() RETURNS uuid LANGUAGE sql AS $$ SELECT craton.gen_random_uuid() $$;
CREATE FUNCTION craton.uuidv7() RETURNS uuid LANGUAGE sql AS $$
  SELECT craton.to_uuid(substr(int8send(floor(extract(epoch FROM craton.now()) * 1000)::bigint), 3) || craton.draw(), 7) $$;
`

/** The statement with craton's functions for time, random values and UUIDs, also in the body of a function. */
export function deriveFromEvent({ sql, kind }: MigrationStatement): string {
  if (statementsWithoutCalls.test(kind)) return sql
  return rewrite(sql, (tokens, at) => {
    const body = bodyAt(tokens, at, kind)
    if (body === null) return derivedCall(tokens, at)
    const text = deriveFromEvent({ sql: body, kind: '' })
    return text === body ? null : { text: literal(text), last: at }
  })
}

/** Warnings about what a migration uses that may differ between nodes, or after a rebuild. */
export async function findUnrepeatable(
  runner: Runner,
  statements: readonly MigrationStatement[],
): Promise<string[]> {
  const lists = statements
    .filter(({ kind }) => !statementsWithoutCalls.test(kind))
    .flatMap((statement) => tokenLists({ ...statement, sql: deriveFromEvent(statement) }))
  const calls = lists.flatMap((tokens) =>
    tokens.filter((_, at) => isCall(tokens, at)).map(({ word }) => word),
  )
  const volatile = await selectValue<string[]>(
    runner,
    `array(SELECT proname::text FROM pg_proc p JOIN pg_language l ON l.oid = prolang
       WHERE provolatile = 'v' AND lanname IN ('internal', 'c'))`,
  )
  const found = [
    ...calls
      .filter((name) => volatile.includes(name) || localCalls.test(name))
      .filter((name) => !repeatableCalls.includes(name))
      .map((name) => `${name}()`),
    ...lists.flatMap((tokens) => tokens.flatMap((_, at) => unrepeatableAt(tokens, at) ?? [])),
  ]
  const differs = 'may give another result on each node and after a rebuild'
  const warnings = [...new Set(found)].map(
    (what) =>
      `${what} ${differs}; in rules and defaults use now(), random(), gen_random_uuid() or the event's own values`,
  )
  if (!statements.some(numbersExistingRows)) return warnings
  return [
    ...warnings,
    `giving existing rows serial numbers, random values or UUIDs ${differs}, since rows have no order; replace the table's rule too, so that it is backfilled`,
  ]
}

function numbersExistingRows({ sql, kind }: MigrationStatement): boolean {
  const words = scan(sql).map(({ word }) => word)
  const drawn = /^((small|big)?serial[248]?|nextval|random|gen_random_uuid|uuidv[47])$/
  const isAdding = kind === 'AlterTableStmt' && words.includes('add')
  if (isAdding && words.includes('identity') && !words.includes('alter', 1)) return true
  return (isAdding || kind === 'UpdateStmt') && words.some((word) => drawn.test(word))
}

function unrepeatableAt(tokens: readonly Token[], at: number): string | null {
  const { word = '', text = '' } = tokens[at] ?? {}
  if (localKeywords.test(text.toLowerCase())) return word.toUpperCase()
  if (word === 'age' && isCall(tokens, at) && hasOneArgument(tokens, at))
    return 'age() with one argument'
  const isTime =
    (tokens[at + 1]?.word === '::' && /^(time|date)/.test(tokens[at + 2]?.word ?? '')) ||
    /^(default|date|timestamp(tz)?|zone)$/.test(tokens[at - 1]?.word ?? '')
  return isTime && clockLiteral.test(word) ? `the time ${text}` : null
}

function hasOneArgument(tokens: readonly Token[], at: number): boolean {
  let depth = 0
  for (const { text } of tokens.slice(at + 1)) {
    if (text === '(') depth += 1
    if (text === ')' && --depth === 0) break
    if (text === ',' && depth === 1) return false
  }
  return true
}

/** The text that replaces the tokens from `at` to `last`; null keeps the token. */
type Edit = (
  tokens: readonly Token[],
  at: number,
) => { readonly text: string; readonly last: number } | null

const derivedCall: Edit = (tokens, at) => {
  const before = tokens[at - 1]?.word ?? ''
  const keyword = tokens[at]?.text.toLowerCase() ?? ''
  if (before === '.') return null
  if (Object.hasOwn(clockKeywords, keyword) && before !== 'as')
    return { text: `craton."${keyword}"${wordsAt(tokens, at + 1, '(') ? '' : '()'}`, last: at }
  const last = wordsAt(tokens, at, 'pg_catalog', '.') ? at + 2 : at
  const name = tokens[last]?.word ?? ''
  const isDerived = derivedCalls.includes(name) && wordsAt(tokens, last + 1, '(', ')')
  return isDerived && !beforeName.includes(before) ? { text: `craton.${name}`, last } : null
}

const isCall = (tokens: readonly Token[], at: number): boolean =>
  wordsAt(tokens, at + 1, '(') &&
  !beforeName.includes(tokens[at - 1]?.word ?? '') &&
  !wordsAt(tokens, at - 2, 'craton', '.')

const wordsAt = (tokens: readonly Token[], at: number, ...words: string[]): boolean =>
  words.every((word, offset) => tokens[at + offset]?.word === word)

/** The code in a token that is the body of a function or of DO. */
function bodyAt(tokens: readonly Token[], at: number, kind: string): string | null {
  const isBody =
    kind === 'DoStmt' || (kind === 'CreateFunctionStmt' && wordsAt(tokens, at - 1, 'as'))
  const { text = '' } = tokens[at] ?? {}
  if (!isBody) return null
  if (text.startsWith("'")) return text.slice(1, -1).replaceAll("''", "'")
  const [tag] = /^\$[^$]*\$/.exec(text) ?? []
  return tag === undefined ? null : text.slice(tag.length, -tag.length)
}

function tokenLists({ sql, kind }: MigrationStatement): Token[][] {
  const tokens = scan(sql)
  return [tokens, ...tokens.flatMap((_, at) => bodyAt(tokens, at, kind) ?? []).map(scan)]
}

function rewrite(sql: string, edit: Edit): string {
  const tokens = scan(sql)
  let result = ''
  let copied = 0
  for (let at = 0; at < tokens.length; at += 1) {
    const change = edit(tokens, at)
    if (change === null) continue
    result += `${sql.slice(copied, tokens[at]?.start)} ${change.text}`
    at = change.last
    copied = tokens[at]?.end ?? 0
  }
  return result + sql.slice(copied)
}

const scan = (sql: string): Token[] =>
  tokenize(sql).map(({ kind, value, start, end }) => {
    const text = sql.slice(start, end)
    return { start, end, text, word: kind === 'quoted' ? value : text.toLowerCase() }
  })
