// The schemas that show the tables as they were: one for each span of positions in which the tables had the same columns.
import type { Engine } from './database.js'
import { asOwner, selectValue } from './database.js'
import { unsupported } from './frames.js'
import { eraOf, showEra } from './history.js'
import type { Era } from './messages.js'
import { quote } from './quoting.js'
import { is, replaceNames } from './tokens.js'

/** Finds the schema for a position, and creates it when it is missing. */
export async function openEra(database: Engine, position: number): Promise<Era> {
  const since = await eraOf(database, position)
  const schema = `as_of_${since + 1}`
  if (await selectValue<boolean>(database, `to_regnamespace('${schema}') IS NULL`)) {
    await asOwner(database, async (runner) => {
      await showEra(runner, since)
      await runner.exec(`ALTER SCHEMA as_of RENAME TO ${schema}`)
    })
  }
  const { rows } = await database.query<{ schema: string; name: string }>(`
    SELECT nspname::text AS schema, relname::text AS name FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'v', 'm', 'p') AND relnamespace >= 2200 AND nspname <> 'information_schema'`)
  return { schema, relations: rows }
}

/** `AS OF` works by the search path, so a name with its schema would silently show the rows of today. @throws sql_unsupported. */
export function refuseQualified(sql: string, era: Era): void {
  replaceNames(sql, (schema, name, next) => {
    if (!has(era, schema, name) || is(next, '(')) return undefined
    throw unsupported(`with AS OF, name tables without their schema (${schema ?? ''})`)
  })
}

/** Leads the names that have the schema `public` to the era. */
export const qualifyWith = (sql: string, era: Era): string =>
  replaceNames(sql, (schema, name, next) =>
    schema === 'public' && has(era, era.schema, name) && !is(next, '(')
      ? `${era.schema}.${quote(name)}`
      : undefined,
  )

const has = ({ relations }: Era, schema: string | null, name: string): boolean =>
  schema !== null && relations.some((each) => each.schema === schema && each.name === name)
