/** Classifies a statement that a library has sent, and rewrites what the engine cannot run as it is. */
import { mayWrite } from '../../sqlite/driver/compiled-statement.js'
import { Parameters } from '../../sqlite/driver/parameters.js'
import { controlOf } from '../../sqlite/driver/savepoints.js'
import {
  pragmaOf,
  statementsOf,
  tuningPragmas,
  unquoteName,
  wordsOf,
} from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { newestRules } from '../../machine/storage/rules.js'

export type ClientSql =
  | {
      readonly kind: 'read' | 'write'
      readonly statement: Statement
      readonly parameters: Parameters
    }
  | {
      readonly kind: 'begin'
      readonly mode: 'write' | 'read'
      /** In SQLite such a `BEGIN` takes no lock, and so never fails. */
      readonly isDeferred: boolean
    }
  | { readonly kind: 'savepoint'; readonly sql: string }
  | { readonly kind: 'set-keys'; readonly areOff: boolean }
  | { readonly kind: 'commit' | 'rollback' | 'get-keys' | 'defer-keys' | 'nothing' }
  | { readonly kind: 'refused'; readonly reason: string }

const cachedCountMax = 1_000
const cachedLengthMax = 4_096
const cache = new Map<string, ClientSql>()

/** These have a table-valued function, which a command or query may use. */
const schemaPragma = /^(TABLE_(X?INFO|LIST)|INDEX_(X?INFO|LIST)|FOREIGN_KEY_(LIST|CHECK))$/
/** The tables that list the engine's own, each with its column that names a table. */
const catalogs = new Map([
  ['sqlite_master', 'tbl_name'],
  ['sqlite_schema', 'tbl_name'],
  ['pragma_table_list', 'name'],
])

export function classify(sql: string): ClientSql {
  const cached = cache.get(sql)
  if (cached !== undefined) return cached
  // SQLite would stop there, and run a shorter statement than the one that is checked.
  if (sql.includes('\0'))
    return { kind: 'refused', reason: 'the SQL has a NUL character; pass such text as a parameter' }
  const [statement, another] = splitScript(sql)
  const result: ClientSql =
    another !== undefined
      ? {
          kind: 'refused',
          reason: 'the SQL has several statements; send them as a batch or a script',
        }
      : statement === undefined
        ? { kind: 'nothing' }
        : classifyOne(statement)
  if (cache.size === cachedCountMax) cache.clear()
  if (sql.length <= cachedLengthMax) cache.set(sql, result)
  return result
}

export const splitScript = (sql: string): Statement[] =>
  [...statementsOf(sql, newestRules)].filter(({ tokens }) => tokens.length > 0)

function classifyOne(statement: Statement): ClientSql {
  const control = controlOf(statement)
  if (control !== null && control.name !== null) return { kind: 'savepoint', sql: statement.text }
  if (control?.action === 'open') {
    const isDeferred = !/ (IMMEDIATE|EXCLUSIVE)\b/.test(wordsOf(statement))
    return { kind: 'begin', mode: 'write', isDeferred }
  }
  if (control !== null) return { kind: control.action === 'release' ? 'commit' : 'rollback' }
  const first = statement.tokens[0]?.word
  // This form is libSQL's own.
  if (first === 'BEGIN' && /^BEGIN( TRANSACTION)? READONLY$/.test(wordsOf(statement)))
    return { kind: 'begin', mode: 'read', isDeferred: true }
  if (first === 'PRAGMA') return classifyPragma(statement)
  if (mayWrite(statement))
    return { kind: 'write', statement, parameters: new Parameters(statement.text) }
  return { kind: 'read', statement, parameters: new Parameters(hidingEngineTables(statement)) }
}

function classifyPragma(statement: Statement): ClientSql {
  const { name = '', value = '' } = pragmaOf(statement) ?? {}
  if (name === 'FOREIGN_KEYS') {
    if (value === '') return { kind: 'get-keys' }
    return { kind: 'set-keys', areOff: ['OFF', '0', 'NO', 'FALSE'].includes(value) }
  }
  if (name === 'DEFER_FOREIGN_KEYS' && value !== '')
    return { kind: ['OFF', '0', 'NO', 'FALSE'].includes(value) ? 'nothing' : 'defer-keys' }
  if (tuningPragmas.has(name)) return { kind: 'nothing' }
  if (!schemaPragma.test(name)) {
    const reason = `PRAGMA ${name.toLowerCase().slice(0, 100)} is not available in a replicated database; docs/reference/sql-access.md lists those that are`
    return { kind: 'refused', reason }
  }
  // A name with a doubled quote is several tokens.
  const nameAt = statement.tokens.findIndex(({ text }) => unquoteName(text).toUpperCase() === name)
  const pieces = statement.tokens.slice(nameAt + 1).filter(({ word }) => word !== '(')
  const argument = unquoteName(pieces.map(({ text }) => text).join(''))
  const call = pieces.length === 0 ? '' : `('${argument.replaceAll("'", "''")}')`
  return classify(`SELECT * FROM pragma_${name.toLowerCase()}${call}`)
}

/** A tool that compares schemas would try to drop the engine's tables. So a common table expression without them shadows each
 *  catalog that a query names. */
function hidingEngineTables({ text, tokens }: Statement): string {
  if (tokens[0]?.word === 'EXPLAIN') return text
  const used = new Set<string>()
  let sql = text
  for (const [at, token] of [...tokens.entries()].reverse()) {
    const name = unquoteName(token.text).toLowerCase()
    if (!catalogs.has(name)) continue
    if (tokens[at + 1]?.word === '(') {
      const end = token.offset + token.text.length
      const [noArguments] = /^\s*\(\s*\)/.exec(sql.slice(end)) ?? []
      // With an argument, the function lists only the table that it names.
      if (noArguments === undefined) continue
      sql = `${sql.slice(0, end)} ${sql.slice(end + noArguments.length)}`
    }
    used.add(name)
    const schema = tokens[at - 1]?.word === '.' ? tokens[at - 2] : undefined
    if (schema !== undefined && unquoteName(schema.text).toLowerCase() === 'main')
      sql = sql.slice(0, schema.offset) + sql.slice(token.offset)
  }
  if (used.size === 0) return text
  const hasRowId = tokens.some(({ word }) => word === 'ROWID')
  const tables = [...used].map(
    (name) =>
      `${name} AS (SELECT *${hasRowId ? ', rowid' : ''} FROM main.${name} WHERE ${catalogs.get(name)} NOT GLOB '[_]clustor*')`,
  )
  if (tokens[0]?.word !== 'WITH') return `WITH ${tables.join(', ')} ${sql}`
  const start = tokens[tokens[1]?.word === 'RECURSIVE' ? 2 : 1]?.offset ?? sql.length
  return `${sql.slice(0, start)}${tables.join(', ')}, ${sql.slice(start)}`
}
