import { loadModule, parseSync } from 'libpg-query'
import { CratonError } from '../core/errors.js'

/** One statement of a client. */
export interface Statement {
  readonly sql: string
  /** `read` is run; `session` is answered and changes nothing, since every statement here reads on its own. */
  readonly kind: 'read' | 'session'
  /** Such as SET or BEGIN. */
  readonly tag: string
}

/** What is read here of a node of PostgreSQL's syntax tree. */
interface SyntaxNode {
  readonly kind?: string
  readonly event?: string
  readonly instead?: boolean
  readonly rulename?: string
  readonly relation?: { readonly schemaname?: string; readonly relname?: string }
  readonly actions?: readonly Readonly<Record<string, SyntaxNode>>[]
}

interface Parsed {
  readonly stmt?: Readonly<Record<string, SyntaxNode>>
  readonly stmt_location?: number
  readonly stmt_len?: number
}

const readKinds = new Set(['SelectStmt', 'ExplainStmt', 'VariableShowStmt'])
const sessionTags: Readonly<Record<string, string>> = {
  VariableSetStmt: 'SET',
  DiscardStmt: 'DISCARD ALL',
  DeallocateStmt: 'DEALLOCATE',
}
const transactionTags: Readonly<Record<string, string>> = {
  TRANS_STMT_BEGIN: 'BEGIN',
  TRANS_STMT_START: 'START TRANSACTION',
  TRANS_STMT_COMMIT: 'COMMIT',
  TRANS_STMT_ROLLBACK: 'ROLLBACK',
}

/** Loads the parser; once, before anything is parsed. */
export const loadParser: () => Promise<void> = loadModule

/** The statements of a text, apart.
 *  @throws sql_failed when PostgreSQL's grammar refuses it; sql_unsupported for what writes. */
export function readStatements(text: string): Statement[] {
  return parse(text).map(({ sql, kind, node }) => {
    if (readKinds.has(kind)) return { sql, kind: 'read', tag: 'SELECT' }
    const tag = kind === 'TransactionStmt' ? transactionTags[node.kind ?? ''] : sessionTags[kind]
    if (tag !== undefined) return { sql, kind: 'session', tag }
    throw unsupported(
      'only SELECT is answered here; events are written by POST /v1/tenants/ID/events, tables by migrations',
    )
  })
}

/** @returns undefined for an empty text. @throws as `readStatements` does, and for several statements. */
export function readStatement(text: string): Statement | undefined {
  const [statement, ...others] = readStatements(text)
  if (others.length === 0) return statement
  throw new CratonError('invalid_request', 'one statement at a time', { sqlstate: '42601' })
}

/** `AS OF` works by the search path, so a name with its schema would silently show the rows of today. @throws sql_unsupported. */
export function refuseQualified({ sql }: Statement): void {
  const [, schema] =
    /"schemaname":"(?!pg_catalog"|information_schema")([^"]*)"/.exec(
      JSON.stringify(parseText(sql)),
    ) ?? []
  if (schema !== undefined)
    throw unsupported(`with AS OF, name tables without their schema (${schema})`)
}

/** A migration without its BEGIN and COMMIT: the whole of it is one transaction, which it must not end. @throws sql_failed, sql_unsupported. */
export function migrationStatements(text: string): { sql: string; kind: string }[] {
  const kept = parse(text).filter(
    ({ node }) => !/^TRANS_STMT_(BEGIN|START|COMMIT)$/.test(node.kind ?? ''),
  )
  const refused = kept.find(({ kind }) => kind === 'TransactionStmt' || kind === 'CopyStmt')
  if (refused !== undefined) {
    throw unsupported(
      `a migration is one transaction, and has no files; remove: ${refused.sql.trim()}`,
    )
  }
  return kept
}

/** The tables that a rule on `events` writes. @throws sql_unsupported for a rule that is no projection. */
export function targetsOf(definition: string): string[] {
  const { rulename = '', event, instead = false, actions = [] } = parse(definition)[0]?.node ?? {}
  const targets = actions
    .flatMap((action) => Object.values(action))
    .map(({ relation }) => [relation?.schemaname, relation?.relname].filter(Boolean).join('.'))
  if (event === 'CMD_INSERT' && !instead && targets.length > 0 && !targets.includes(''))
    return targets
  throw unsupported(
    `rule ${rulename} must be ON INSERT TO events DO ALSO with INSERT, UPDATE or DELETE`,
  )
}

export const unsupported = (message: string): CratonError =>
  new CratonError('sql_unsupported', message, { sqlstate: '0A000' })

function parse(text: string): { sql: string; kind: string; node: SyntaxNode }[] {
  const bytes = Buffer.from(text)
  return parseText(text).map(({ stmt = {}, stmt_location: start = 0, stmt_len: length }) => {
    const sql = bytes.toString('utf8', start, length === undefined ? undefined : start + length)
    const [kind, node] = Object.entries(stmt)[0] ?? ['', {}]
    return { sql, kind, node }
  })
}

function parseText(text: string): readonly Parsed[] {
  if (text.trim() === '') return []
  try {
    return (parseSync(text) as { readonly stmts?: readonly Parsed[] }).stmts ?? []
  } catch (error) {
    throw new CratonError('sql_failed', (error as Error).message, { sqlstate: '42601' })
  }
}
