// How a client's statement runs, on both back ends: in a read-only transaction that begins with the client's settings and ends with a
// rollback, so that nothing of one client stays for the next.
import { CratonError } from '../core/errors.js'
import { constraintViews } from './client-statement.js'
import { frame, text, typeOf } from './frames.js'
import { literal, quote } from './quoting.js'
import { isName, tokenize } from './tokens.js'

/** A statement with all that it needs of its session. */
export interface Read {
  readonly sql: string
  readonly settings: ReadonlyMap<string, string>
  readonly asOf: number | null
  /** The end of the Parse message. */
  readonly types?: Buffer
  /** The end of the Bind message; null only describes the statement. */
  readonly values?: Buffer | null
  /** A SET or a PREPARE that runs first. */
  readonly before?: string
  /** The cursor that the statement declares, which a rollback would close. */
  readonly declares?: string
  /** The cursor that the statement fetches from, or moves. */
  readonly fetches?: string
}

/** Takes messages of PostgreSQL's protocol; resolves when there is room for more. */
export type Emit = (messages: readonly Buffer[]) => Promise<void> | void

/** Sends messages, and hands over the answer up to ReadyForQuery. */
export type Exchange = (messages: Buffer, emit: Emit) => Promise<void>

/** The settings that a session may change, as a regular expression of both JavaScript and PostgreSQL. Names with a dot are the application's. */
export const sessionSettings = `^(${[
  'timezone|datestyle|intervalstyle|client_encoding|search_path|application_name|bytea_output|extra_float_digits|client_min_messages',
  '(statement|lock|transaction|idle_session|idle_in_transaction_session)_timeout|default_transaction_(isolation|read_only|deferrable)',
  'standard_conforming_strings|row_security|synchronize_seqscans|restrict_nonsystem_relation_kind|quote_all_identifiers',
  'lc_(monetary|numeric|time)|default_text_search_config|xmloption|xmlbinary|work_mem|jit|plan_cache_mode|enable_[a-z_]+',
  '(?!craton[.]|plpgsql[.])[a-z_][a-z0-9_]*([.][a-z_][a-z0-9_]*)+',
].join('|')})$`

/** The SQLSTATE of the message by which `craton.set_config` tells the session what it has set. */
export const settingChanged = 'CR001'

/** What clients call in place of `set_config` and of some views of `information_schema`. */
export const readerSetupSql = `
CREATE FUNCTION craton.set_config(name text, value text, is_local boolean) RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  name := pg_catalog.lower(name);
  IF name IS NULL OR name !~ '${sessionSettings}' THEN
    RAISE feature_not_supported USING MESSAGE = pg_catalog.format('parameter "%s" is unknown, or cannot be set in craton', name);
  END IF;
  IF name <> 'client_encoding' THEN value := pg_catalog.set_config(name, value, true); END IF;
  RAISE INFO USING ERRCODE = '${settingChanged}', MESSAGE = pg_catalog.json_build_array(name, value, is_local);
  RETURN value;
END $$;
${constraintViews
  .map(
    (view) => `
CREATE FUNCTION craton.${view}() RETURNS SETOF information_schema.${view} LANGUAGE sql STABLE SECURITY DEFINER
  AS 'TABLE information_schema.${view}';
CREATE VIEW craton.${view} AS SELECT * FROM craton.${view}();`,
  )
  .join('')}`

export function setLocal(name: string, value: string): string {
  const values = name === 'search_path' ? schemasOf(value) : [value]
  return `SET LOCAL ${quote(name)} = ${values.map(literal).join(', ') || `''`}`
}

/** The session's settings. @param era the schema that shows the tables as of the statement's position. */
export function settingsSql(
  { settings, asOf }: Pick<Read, 'settings' | 'asOf'>,
  era: string | null,
): string {
  const all = new Map(settings)
  if (era !== null) {
    const path = searchPath(settings)
    const withEra = path.flatMap((schema) => (schema === 'public' ? [era, schema] : schema))
    all.set('search_path', withEra.map(quote).join()).set('craton.position', String(asOf))
    all.delete('restrict_nonsystem_relation_kind')
  }
  return [...all].map(([name, value]) => setLocal(name, value)).join('; ')
}

export const aheadOf = (position: number, last: number): CratonError =>
  new CratonError(
    'position_ahead',
    `position ${position} is ahead of the tables, which are at ${last}`,
    {
      sqlstate: '22023',
      position: String(last),
    },
  )

/** The transaction around one statement. */
export interface Enclosure {
  readonly begin: string
  readonly commit: string
  readonly rollback: string
}

/** Runs a statement, and emits its description, rows, notices and completion, or its error. */
export async function runRead(
  exchange: Exchange,
  read: Read,
  { begin, commit, rollback }: Enclosure,
  emit: Emit,
): Promise<void> {
  const errors: Buffer[] = []
  const run = (messages: Buffer, shown = ''): Promise<void> =>
    exchange(messages, (answer) => {
      errors.push(...answer.filter((message) => typeOf(message) === 'E'))
      const passed = answer.filter((message) => shown.includes(typeOf(message)))
      return passed.length === 0 ? undefined : emit(passed)
    })
  const query = (sql: string): Promise<void> => run(frame('Q', text(sql)))
  if (begin !== '') await query(begin)
  if (errors.length === 0 && read.before !== undefined) await run(messagesOf({ sql: read.before }))
  if (errors.length === 0) await run(messagesOf(read), 'tTDCNHdc')
  const isKept = errors.length === 0 && read.declares !== undefined
  const deallocate = read.before === undefined ? '' : '; DEALLOCATE ALL'
  await query(isKept ? `${commit}; RESET ALL` : rollback + deallocate)
  if (errors.length > 0) await emit(errors.slice(0, 1))
}

const unnamed = text('')

function messagesOf({
  sql,
  types = Buffer.alloc(2),
  values = Buffer.alloc(6),
}: Pick<Read, 'sql' | 'types' | 'values'>): Buffer {
  const steps =
    values === null
      ? [frame('D', text('S'))]
      : [
          frame('B', unnamed, unnamed, values),
          frame('D', text('P')),
          frame('E', unnamed, Buffer.alloc(4)),
        ]
  return Buffer.concat([frame('P', unnamed, text(sql), types), ...steps, frame('S')])
}

export const searchPath = (settings: Read['settings']): string[] =>
  schemasOf(settings.get('search_path') ?? 'public')

function schemasOf(path: string): string[] {
  return tokenize(path.replace(/(?<!")\$user/g, '"$user"'))
    .filter(isName)
    .map(({ value }) => value)
}
