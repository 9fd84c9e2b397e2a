// In earlier releases `events` had seven columns. A migration written for those may mean something else by `*` or by `source`, so it runs
// while the three later columns are absent. PostgreSQL binds the names in its rules and views then, and they keep that meaning.
import type { Runner } from './database.js'
import { errorOf } from './database.js'
import { is, isName, tokenize } from './tokens.js'

const columns = 'source, attributes, binary_data'
const aliases =
  '(position, stream, version, type, time, id, data, "$source", "$attributes", "$binary_data")'
/** Keywords that can follow a table, and so are no alias. */
const afterTable =
  /^(where|join|inner|left|right|full|cross|natural|on|using|group|having|window|order|limit|offset|fetch|for|union|intersect|except|tablesample|returning|into|loop)$/

/** Whether the metadata columns may change the meaning of a text: it has one of their names, or may ask for all columns. */
export const maySeeMetadata = (sql: string): boolean =>
  /\b(source|attributes|binary_data|natural)\b|\b(like|table)\s+("?public"?\.)?"?events\b|\*/i.test(
    sql.replaceAll('(*)', ''),
  )

/** Runs work while `events` has its first seven columns only. This rewrites every row. */
export async function withoutMetadata(runner: Runner, work: () => Promise<void>): Promise<void> {
  const known = (await readFunctions(runner)).map(({ definition }) => definition)
  await runner.exec(`
    CREATE TABLE craton.metadata AS SELECT position, ${columns} FROM public.events;
    ALTER TABLE public.events DROP source, DROP attributes, DROP binary_data`)
  await work()
  await runner.exec(`
    ALTER TABLE public.events ADD source text, ADD attributes jsonb, ADD binary_data bytea;
    ALTER TABLE public.events ALTER attributes SET STATISTICS 0, ALTER binary_data SET STATISTICS 0;
    UPDATE public.events e SET (${columns}) = (m.source, m.attributes, m.binary_data)
      FROM craton.metadata m WHERE m.position = e.position;
    DROP TABLE craton.metadata`)
  for (const { definition, body } of await readFunctions(runner)) {
    if (known.includes(definition)) continue
    await runner.exec('SAVEPOINT function')
    const replaced = runner.exec(definition.replace(body, () => withAliases(body)))
    if ((await errorOf(replaced)) !== null) await runner.exec('ROLLBACK TO function')
  }
}

/** The functions whose bodies have the name of a metadata column. PostgreSQL binds those at each call. */
async function readFunctions(runner: Runner): Promise<{ definition: string; body: string }[]> {
  const { rows } = await runner.query<{ definition: string; body: string }>(`
    SELECT pg_get_functiondef(p.oid) AS definition, prosrc AS body FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
    WHERE p.oid >= 16384 AND nspname NOT IN ('craton', 'history') AND prokind IN ('f', 'p')
      AND prosrc ~* '\\mevents\\M' AND prosrc ~* '\\m(source|attributes|binary_data)\\M' ORDER BY p.oid`)
  return rows
}

/** Gives the metadata columns other names wherever FROM or JOIN has `events`, so that they hide no parameter or other column. */
function withAliases(body: string): string {
  const tokens = tokenize(body)
  return tokens.reduceRight((text, token, at) => {
    const before = tokens[is(tokens[at - 1], '.') && is(tokens[at - 2], 'public') ? at - 3 : at - 1]
    if (!isName(token) || token.value !== 'events' || !(is(before, 'from') || is(before, 'join')))
      return text
    const aliasAt = is(tokens[at + 1], 'as') ? at + 2 : at + 1
    const alias = tokens[aliasAt]
    const hasAlias = isName(alias) && !afterTable.test(alias.value)
    const next = tokens[hasAlias ? aliasAt + 1 : at + 1]
    if (is(next, '(') || is(next, '.')) return text
    const { end } = hasAlias ? alias : token
    return `${text.slice(0, end)} ${hasAlias ? '' : 'events '}${aliases} ${text.slice(end)}`
  }, body)
}
