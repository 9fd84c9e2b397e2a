/** Classifies a statement that a library has sent, and rewrites what the engine cannot run as it is. */
import { nameOfInvalid, nameOfStatement } from '../../base/sql-values.js'
import { changesRows, mayWrite } from '../../sqlite/driver/compiled-statement.js'
import { Parameters } from '../../sqlite/driver/parameters.js'
import { controlOf } from '../../sqlite/driver/savepoints.js'
import type { TransactionControl } from '../../sqlite/driver/savepoints.js'
import { statementsOf, unquoteName, wordsOf } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { newestRules } from '../../machine/storage/rules.js'
import { beyondHeap, requestHeapBytes, tokensFit } from './memory.js'
import { meaningOfPragma } from './pragmas.js'
import type { PragmaEffect, PragmaQuery } from './pragmas.js'
import type { Counters } from './steps.js'

export type ClientSql =
  | RunnableSql
  | PragmaEffect
  | {
      readonly kind: 'begin'
      readonly mode: 'write' | 'read'
      /** In SQLite such a `BEGIN` takes no lock, and so never fails. */
      readonly isDeferred: boolean
    }
  | {
      readonly kind: 'savepoint'
      readonly sql: string
      readonly action: TransactionControl['action']
      readonly name: string
    }
  | { readonly kind: 'commit' | 'rollback' }

/** A statement that SQLite runs. It keeps no tokens, which take much more memory than their text. */
export class RunnableSql {
  readonly kind: 'read' | 'write'
  readonly parameters: Parameters
  /** An INSERT, UPDATE or DELETE. */
  readonly countsRows: boolean
  /** Its first keyword, such as `EXPLAIN`. */
  readonly verb: string | undefined
  /** Whether it calls `changes()` or `last_insert_rowid()` when it runs. */
  readonly readsCounters: boolean
  /** Null unless it begins with DROP. */
  readonly drop: Statement | null
  /** Set if the client sent a PRAGMA, and this statement is the query that replaces it. */
  readonly pragma: PragmaQuery | undefined
  /** Whether SQLite has accepted its text. */
  hasCompiled = false
  readonly #text: string
  #name: string | undefined

  constructor(statement: Statement, pragma?: PragmaQuery) {
    const first = statement.tokens[0]?.word
    this.kind = pragma === undefined && mayWrite(statement) ? 'write' : 'read'
    const isRead = this.kind === 'read'
    this.countsRows = changesRows(statement)
    const hasQuery =
      isRead || (this.countsRows && statement.tokens.some(({ word }) => word === 'SELECT'))
    this.parameters = new Parameters(
      hasQuery ? hidingEngineTables(statement, isRead) : hidingInCreateTable(statement),
    )
    this.verb = first
    this.readsCounters = (isRead || this.countsRows) && callsOf(statement, counterNames).length > 0
    this.drop = first === 'DROP' ? statement : null
    this.pragma = pragma
    this.#text = statement.text
  }

  /** Under which it is counted. */
  get name(): string {
    if (!this.hasCompiled) return nameOfInvalid(this.#text)
    return (this.#name ??= nameOfStatement(this.#text))
  }

  /** Its SQL with the values of the counters, since SQLite cannot set `changes()`. A write keeps `last_insert_rowid()`, which may
   *  change while it runs. */
  sqlWith([lastRowId, changes]: Counters): string {
    let sql = this.parameters.portableSql
    const [statement] = splitScript(sql)
    const calls = statement === undefined ? [] : callsOf(statement, counterNames)
    for (const { word, start, end } of calls.toReversed()) {
      if (word !== 'CHANGES' && this.kind === 'write') continue
      // ORDER BY would take a plain number for the position of a column.
      sql = `${sql.slice(0, start)}(${word === 'CHANGES' ? changes : lastRowId} + 0)${sql.slice(end)}`
    }
    return sql
  }
}

const cachedCountMax = 1_000
const cachedLengthMax = 4_096
const cachedTotalMax = requestHeapBytes / 128
const cache = new Map<string, ClientSql>()
let cachedTotal = 0

const counterNames = ['CHANGES', 'LAST_INSERT_ROWID']
/** SQLite ignores the name of a transaction. */
const namedTransaction =
  /^(BEGIN( DEFERRED| IMMEDIATE| EXCLUSIVE)?|COMMIT|END|ROLLBACK) TRANSACTION (?!TO\b)\S+( ["']\S*)*$/
/** The tables that list the engine's own, each with its column that names a table. */
const catalogs = new Map([
  ['sqlite_master', 'tbl_name'],
  ['sqlite_schema', 'tbl_name'],
  ['pragma_table_list', 'name'],
  ['sqlite_stat1', 'tbl'],
  ['sqlite_stat4', 'tbl'],
])
const createTableAs = /^CREATE (TEMP |TEMPORARY )?TABLE [^(]*? AS /
const hiddenColumns = new Set(['rowid', '_rowid_', 'oid', 'arg'])

export function classify(sql: string): ClientSql {
  const cached = cache.get(sql)
  if (cached !== undefined) return cached
  // SQLite would stop there, and run a shorter statement than the one that is checked.
  if (sql.includes('\0'))
    return { kind: 'refused', reason: 'the SQL has a NUL character; pass such text as a parameter' }
  if (!tokensFit(sql)) {
    const { code, message } = beyondHeap('the statement', 'send its values in several statements')
    return { kind: 'refused', reason: message, code }
  }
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
  if (sql.length > cachedLengthMax) return result
  if (cache.size === cachedCountMax || cachedTotal > cachedTotalMax) {
    cache.clear()
    cachedTotal = 0
  }
  cache.set(sql, result)
  cachedTotal += sql.length
  return result
}

export function* splitScript(sql: string): Generator<Statement, void> {
  for (const statement of statementsOf(sql, newestRules))
    if (statement.tokens.length > 0) yield statement
}

function classifyOne(statement: Statement): ClientSql {
  const first = statement.tokens[0]?.word ?? ''
  if (/^(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE)$/.test(first))
    return classifyControl(statement) ?? new RunnableSql(statement)
  if (callsOf(statement, ['TOTAL_CHANGES']).length > 0) {
    const reason =
      'a replicated database cannot use total_changes(): callers share its connections; add up the row counts of your statements'
    return { kind: 'refused', reason }
  }
  const pragma = first === 'PRAGMA' ? meaningOfPragma(statement) : 'write'
  if (pragma === 'write') return new RunnableSql(statement)
  if (pragma.kind !== 'query') return pragma
  const [query = statement] = splitScript(pragma.sql)
  return new RunnableSql(query, pragma)
}

function classifyControl(statement: Statement): ClientSql | null {
  const words = wordsOf(statement)
  // This form is libSQL's own.
  if (/^BEGIN( TRANSACTION)? READONLY$/.test(words))
    return { kind: 'begin', mode: 'read', isDeferred: true }
  const unnamed = namedTransaction.exec(words)?.[1]
  if (unnamed !== undefined) return classify(unnamed)
  const control = controlOf(statement)
  if (control === null) return null
  const { action, name } = control
  if (name !== null)
    return { kind: 'savepoint', sql: statement.text, action, name: savepointNameOf(statement) }
  if (action !== 'open') return { kind: action === 'release' ? 'commit' : 'rollback' }
  return { kind: 'begin', mode: 'write', isDeferred: !/ (IMMEDIATE|EXCLUSIVE)\b/.test(words) }
}

/** SQLite ignores the case of ASCII letters only. */
export const savepointNameOf = ({ tokens }: Statement): string =>
  unquoteName(tokens.at(-1)?.text ?? '').replace(/[a-z]+/g, (letters) => letters.toUpperCase())

/** Where a statement calls these functions without arguments. */
function callsOf(
  { text, tokens }: Statement,
  names: readonly string[],
): { readonly word: string; readonly start: number; readonly end: number }[] {
  const noArguments = /\s*\(\s*\)/y
  return tokens
    .filter(({ word }) => names.includes(word))
    .flatMap(({ word, offset }) => {
      noArguments.lastIndex = offset + word.length
      return noArguments.test(text) ? { word, start: offset, end: noArguments.lastIndex } : []
    })
}

/** Applies `hidingEngineTables` to the query of `CREATE TABLE … AS`. Any other statement stays as it is. */
function hidingInCreateTable(statement: Statement): string {
  const { text, tokens } = statement
  if (tokens[0]?.word !== 'CREATE' || !createTableAs.test(wordsOf(statement))) return text
  const start = tokens[tokens.findIndex(({ word }) => word === 'AS') + 1]?.offset ?? text.length
  const [query] = splitScript(text.slice(start))
  return query === undefined ? text : text.slice(0, start) + hidingEngineTables(query, false)
}

/** A tool that compares schemas would try to drop the engine's tables. So a common table expression without them shadows each
 *  catalog that a query names.
 *
 *  Such an expression has no hidden columns. A statement that names one keeps the real catalog, unless it only reads the schema. */
export function hidingEngineTables({ text, tokens }: Statement, isRead: boolean): string {
  if (tokens[0]?.word === 'EXPLAIN') return text
  const names = tokens.map((token) => unquoteName(token.text).toLowerCase())
  const hasHiddenColumn = names.some((name) => hiddenColumns.has(name))
  const used = new Set<string>()
  let sql = text
  for (const [at, token] of [...tokens.entries()].reverse()) {
    const name = names[at] ?? ''
    if (!catalogs.has(name)) continue
    if (hasHiddenColumn && (!isRead || name.startsWith('sqlite_stat'))) continue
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

/** Names any text of a client for operators, without its values. */
export function nameOfSql(text: string): string {
  const sql = classify(text)
  return sql instanceof RunnableSql ? sql.name : nameOfInvalid(text)
}
