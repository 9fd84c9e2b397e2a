/** What each pragma of a library means: docs/reference/sql-access.md. */
import { quoteText, tuningPragmas, unquoteName } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { optimizingAllTables } from '../../sqlite/guard/maintenance-pragmas.js'

/** The switches that belong to a connection, apart from `foreign_keys`. A baton depends on their order. */
export const switchNames = [
  'case_sensitive_like',
  'defer_foreign_keys',
  'ignore_check_constraints',
  'legacy_alter_table',
  'query_only',
  'read_uncommitted',
  'recursive_triggers',
  'reverse_unordered_selects',
] as const

export type SwitchName = (typeof switchNames)[number]

/** Those that a connection has set. */
export type Switches = Readonly<Partial<Record<SwitchName, boolean>>>

/** A query that has the rows of a pragma. */
export interface PragmaQuery {
  readonly kind: 'query'
  readonly sql: string
  /** The boolean pragma that the query reads. A value that the client's connection has set takes precedence. */
  readonly reads?: SwitchName
  /** If set, the pragma returns no rows instead of an error when the database refuses `sql` or its writes. */
  readonly isOptional?: true
}

export type PragmaEffect =
  | { readonly kind: 'set-keys'; readonly areOff: boolean }
  | { readonly kind: 'set-switch'; readonly name: SwitchName; readonly isOn: boolean }
  | { readonly kind: 'get-keys' | 'nothing' }
  | { readonly kind: 'refused'; readonly reason: string; readonly code?: string }

/** Their argument names what they describe. */
const describing =
  /^(table_(x?info|list)|index_(x?info|list)|foreign_key_(list|check)|(quick|integrity)_check)$/
const stored = /^(user_version|application_id)$/
const readOnly =
  /^((collation|function|module|pragma)_list|compile_options|(freelist|page)_count|schema_version)$/
/** These tuning pragmas are actions, or have no table-valued function. */
const unreadable = /^(incremental_vacuum|mmap_size|optimize|wal_\w+)$/

/** What a file in the mode WAL would answer, without the node's path. */
const fixedAnswers = new Map([
  ['journal_mode', "SELECT 'wal' AS journal_mode"],
  ['database_list', "SELECT 0 AS seq, 'main' AS name, '' AS file"],
])

/** @returns `write` for a pragma that changes the database, and runs as it is. */
export function meaningOfPragma(statement: Statement): PragmaEffect | PragmaQuery | 'write' {
  const { schema, name, argument } = partsOf(statement)
  const isOn = !/^(off|0|no|false)$/i.test(argument ?? '')
  const call = `SELECT * FROM pragma_${name}`
  const fixed = fixedAnswers.get(name)
  if (fixed !== undefined) return { kind: 'query', sql: fixed }
  if (name === 'foreign_keys')
    return argument === null ? { kind: 'get-keys' } : { kind: 'set-keys', areOff: !isOn }
  const known = switchNames.find((each) => each === name)
  if (known !== undefined)
    return argument === null ? readOfSwitch(known) : { kind: 'set-switch', name: known, isOn }
  // Like a SELECT whose function writes, it goes to the leader once SQLite tries to write.
  if (name === 'optimize' && schema === 'main')
    return {
      kind: 'query',
      sql: optimizingAllTables(statement) ?? statement.text,
      isOptional: true,
    }
  if (tuningPragmas.has(name.toUpperCase())) {
    const isIgnored = argument !== null || unreadable.test(name)
    return isIgnored ? { kind: 'nothing' } : { kind: 'query', sql: call, isOptional: true }
  }
  if (stored.test(name) && argument !== null && schema === 'main') return 'write'
  // The table-valued function would take a limit for the name of a table.
  if (/^(quick|integrity)_check$/.test(name) && /^\d+$/.test(statement.tokens.at(-1)?.text ?? ''))
    return { kind: 'query', sql: statement.text }
  if (describing.test(name)) {
    const given = argument === null ? '' : `(${quoteText(argument)})`
    const filter = schema === 'main' ? '' : ` WHERE schema = ${quoteText(schema)}`
    return { kind: 'query', sql: call + given + filter }
  }
  if ((stored.test(name) || readOnly.test(name)) && argument === null && schema === 'main')
    return { kind: 'query', sql: call }
  const reason = `PRAGMA ${name.slice(0, 100)} is not available in a replicated database; docs/reference/sql-access.md lists those that are`
  return { kind: 'refused', reason }
}

function readOfSwitch(name: SwitchName): PragmaEffect | PragmaQuery {
  if (name === 'case_sensitive_like') return { kind: 'nothing' }
  // The node's own connections use the first, and the second has no effect without a shared cache.
  const isOwn = name === 'query_only' || name === 'read_uncommitted'
  const sql = isOwn ? `SELECT 0 AS ${name}` : `SELECT * FROM pragma_${name}`
  return { kind: 'query', sql, reads: name }
}

function partsOf({ tokens }: Statement): { schema: string; name: string; argument: string | null } {
  const texts = tokens.filter(({ word }) => word !== '(').map(({ text }) => text)
  const hasSchema = texts[2] === '.'
  const [name = '', ...pieces] = texts.slice(hasSchema ? 3 : 1)
  return {
    schema: hasSchema ? unquoteName(texts[1] ?? '').toLowerCase() : 'main',
    name: unquoteName(name).toLowerCase(),
    // A name with a doubled quote is several tokens.
    argument: pieces.length === 0 ? null : unquoteName(pieces.join('')),
  }
}
