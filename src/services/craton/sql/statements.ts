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
  readonly whereClause?: unknown
  readonly objtype?: string
  /** Of `CREATE TABLE AS`, and of `SELECT INTO`. */
  readonly into?: IntoClause
  readonly intoClause?: IntoClause
  readonly onConflictClause?: { readonly action?: string; readonly whereClause?: unknown }
  readonly actions?: readonly Readonly<Record<string, SyntaxNode>>[]
}

interface IntoClause {
  readonly rel?: { readonly relname?: string }
  /** `WITH NO DATA`. */
  readonly skipData?: boolean
}

/** A table that a statement writes once, with the relations that it reads. */
interface Copy {
  readonly table: string
  readonly sources: readonly string[]
  /** The statement also creates the table. */
  readonly isCreated: boolean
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

/** Whether each row that a rule writes depends only on the event and on that row, and every insert shows in the table's history. */
export function isRowLocal(definition: string): boolean {
  const { actions = [], whereClause } = parse(definition)[0]?.node ?? {}
  const nodes = [...descendants([actions, whereClause])]
  const mayDropInsert = ({ onConflictClause: clause }: SyntaxNode): boolean =>
    clause !== undefined &&
    (clause.action !== 'ONCONFLICT_UPDATE' || clause.whereClause !== undefined)
  const namesOnlyTargets = nodes.filter((node) => 'relname' in node).length === actions.length
  return namesOnlyTargets && !nodes.some(mayDropInsert)
}

/** Whether a rule reads the table `events`, beyond its own event. */
export function readsEvents(definition: string): boolean {
  const { actions, whereClause } = parse(definition)[0]?.node ?? {}
  return [...descendants([actions, whereClause])].some(
    (node) => 'relname' in node && node.relname === 'events',
  )
}

/** What the statements of a migration write while it runs. Rules, functions and `DO` are not looked into. */
export function copiesOf(text: string): Copy[] {
  return parse(text).flatMap(({ kind, node }) => {
    if (!/^(Insert|Update|Merge|Select|CreateTableAs)Stmt$/.test(kind)) return []
    const into = node.into ?? node.intoClause
    if (node.objtype === 'OBJECT_MATVIEW' || into?.skipData === true) return []
    const nodes = [...descendants(node)]
    const sources = nodes.flatMap((each) =>
      'RangeVar' in each ? ((each.RangeVar as SyntaxNode['relation'])?.relname ?? []) : [],
    )
    const written = [into?.rel, ...nodes.map(({ relation }) => relation)]
    return written
      .flatMap((relation) => relation?.relname ?? [])
      .map((table) => ({ table, sources, isCreated: table === into?.rel?.relname }))
  })
}

function* descendants(value: unknown): Generator<SyntaxNode> {
  if (typeof value !== 'object' || value === null) return
  yield value
  for (const child of Object.values(value)) yield* descendants(child)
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
