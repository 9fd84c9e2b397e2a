import { CratonError } from '../core/errors.js'
import { sqlError, unsupported } from './frames.js'
import type { Token } from './tokens.js'
import { is, isName, replaceNames, splitAt, tokenize } from './tokens.js'

/** The `AS OF` clause of a statement. Its value is a literal or a parameter such as `$1`. */
export interface AsOf {
  readonly unit: 'position' | 'time'
  readonly value: Token
}

/** One statement of a client, without its `AS OF` clause. */
export interface ClientStatement {
  readonly sql: string
  /** With offsets into `sql`. */
  readonly tokens: readonly Token[]
  /** The first keyword; `select` for everything that returns rows and needs no session. */
  readonly command: string
  readonly asOf: AsOf | null
}

const words = (list: string): ReadonlySet<string> => new Set(list.split(' '))
const reading = words('select with values table explain show (')
const ofSession = words(
  'copy set reset discard begin start commit end rollback abort savepoint release prepare execute deallocate declare fetch move close lock unlisten',
)
const writing = words(
  'alter analyse analyze call checkpoint cluster comment create delete do drop grant import insert listen load merge notify reassign refresh reindex revoke security truncate update vacuum',
)

/** Views that hide the constraints of tables from a role that can only read them; the schema `craton` has the owner's view of each. */
export const constraintViews = [
  'table_constraints',
  'constraint_column_usage',
  'constraint_table_usage',
  'referential_constraints',
  'check_constraints',
]

/** The statements of a text. @throws sql_unsupported for one that writes; sql_failed for an unknown command. */
export function readStatements(text: string): ClientStatement[] {
  return splitAt(tokenize(text), ';')
    .filter((tokens) => tokens.length > 0)
    .map((all) => {
      const { asOf, length } = readAsOf(all)
      const given = text.slice(all[0]?.start, all[length - 1]?.end)
      const sql = /information_schema|advisory|set_config/i.test(given)
        ? replaceNames(given, redirect)
        : given
      const tokens = tokenize(sql)
      return { sql, tokens, command: commandOf(tokens), asOf }
    })
}

/** @returns undefined for an empty text. @throws as `readStatements` does, and for several statements. */
export function readStatement(text: string): ClientStatement | undefined {
  const [statement, ...others] = readStatements(text)
  if (others.length === 0) return statement
  throw new CratonError('invalid_request', 'one statement at a time', { sqlstate: '42601' })
}

export const syntaxError = (token: Token | undefined): CratonError =>
  sqlError(
    '42601',
    `syntax error at ${token === undefined ? 'end of input' : `or near "${token.value}"`}`,
  )

/** @throws a syntax error unless the token is a name. */
export function nameOf(token: Token | undefined): string {
  if (!isName(token)) throw syntaxError(token)
  return token.value
}

function commandOf(tokens: readonly Token[]): string {
  const command = tokens[0]?.value ?? ''
  if (reading.has(command)) return 'select'
  const isCopyToClient = is(splitAt(tokens, 'to')[1]?.[0], 'stdout')
  if (ofSession.has(command) && (command !== 'copy' || isCopyToClient)) return command
  if (command !== 'copy' && !writing.has(command)) throw syntaxError(tokens[0])
  throw unsupported(
    'only SELECT is answered here; events are written by POST /v1/tenants/ID/events, tables by migrations',
  )
}

/** @returns also the number of tokens before the clause. */
function readAsOf(tokens: readonly Token[]): { asOf: AsOf | null; length: number } {
  const value = tokens.at(-1)
  for (const clause of ['as of position', 'as of timestamp', 'as of system time']) {
    const keywords = clause.split(' ')
    const length = tokens.length - keywords.length - 1
    const isClause = length > 0 && keywords.every((word, at) => is(tokens[length + at], word))
    if (isClause && value !== undefined)
      return { asOf: { unit: clause.endsWith('position') ? 'position' : 'time', value }, length }
  }
  return { asOf: null, length: tokens.length }
}

function redirect(
  schema: string | null,
  name: string,
  next: Token | undefined,
): string | undefined {
  if (schema === 'information_schema' && constraintViews.includes(name)) return `craton.${name}`
  if ((schema !== null && schema !== 'pg_catalog') || !is(next, '(')) return undefined
  if (/^pg_(try_)?advisory_(?!unlock_all)/.test(name)) {
    throw unsupported(
      `${name} is not supported: each node has its own tables, so an advisory lock would not exclude the clients of other nodes; append with "expect" instead`,
    )
  }
  return name === 'set_config' ? 'craton.set_config' : undefined
}
