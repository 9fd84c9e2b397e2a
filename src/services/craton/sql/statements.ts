import { loadModule, parseSync } from 'libpg-query'
import { CratonError } from '../core/errors.js'
import { unsupported } from './frames.js'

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

/** Loads the parser; once, before anything is parsed. */
export const loadParser: () => Promise<void> = loadModule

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
