// The schemas that show the tables as they were: one for each span of positions in which the tables had the same columns.
import type { Engine } from './database.js'
import { asOwner, selectValue } from './database.js'
import { sqlError, unsupported } from './frames.js'
import { eraOf, showEra } from './history.js'
import type { Era } from './messages.js'
import { quote } from './quoting.js'
import { readViewsAndFunctions, withReaders } from './readers.js'
import type { Read } from './reading.js'
import { searchPath } from './reading.js'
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
  const { rows } = await database.query<Era['relations'][number]>(`
    SELECT nspname::text AS schema, relname::text AS name, relkind = 'v' AS "isView"
    FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'v', 'm', 'p') AND relnamespace >= 2200 AND nspname <> 'information_schema'`)
  const { views, functions } = await readViewsAndFunctions(database)
  const readers = [...views, ...functions]
  const inPublic = rows.filter((row) => row.schema === 'public').map(({ name }) => name)
  const changing = withReaders(inPublic, readers)
  const bound = functions
    .filter(
      ({ isBound, uses, targets }) =>
        isBound && uses.some((name) => changing.includes(name) && !targets.includes(name)),
    )
    .flatMap(({ targets }) => targets)
  return { schema, relations: rows, bound: withReaders(bound, readers) }
}

/** The first view or function of a statement that an era cannot redirect. */
function findBound({ before = '', sql }: Read, era: Era): string | undefined {
  let found: string | undefined
  replaceNames(`${before}\n${sql}`, (_, name, next) => {
    if (era.bound.includes(name) && (is(next, '(') || has(era, 'public', name))) found ??= name
    return undefined
  })
  return found
}

const whyBound =
  'it is or calls a function that is bound to the present tables by a schema name, SET search_path or an unquoted body'

/** `AS OF` works by the search path and for the schema `public`, so other names would silently show the rows of today.
 *  @throws sql_unsupported. */
export function refuseUnreached(read: Read, era: Era): void {
  const found = named(read, era).find(
    ({ schema, isQualified }) => isQualified || schema !== 'public',
  )
  if (found !== undefined)
    throw unsupported(
      `with AS OF, name tables of the schema public, without their schema (${found.schema}.${found.name})`,
    )
  const bound = findBound(read, era)
  if (bound !== undefined)
    throw unsupported(`${bound} cannot be used with AS OF: ${whyBound}; query the tables instead`)
}

/** The same for a pinned transaction. Rules write only in `public`, so the tables of other schemas are as they were. */
export function refuseForeignViews(read: Read, era: Era): void {
  const found = named(read, era).find(
    ({ schema, isView }) => isView && schema !== 'public' && schema !== 'craton',
  )
  if (found !== undefined)
    throw sqlError(
      '40001',
      `the view ${found.schema}.${found.name} cannot be shown at this transaction's position, since it is outside the schema public; retry the transaction`,
    )
  const bound = findBound(read, era)
  if (bound !== undefined)
    throw sqlError(
      '40001',
      `${bound} cannot be shown at this transaction's position: ${whyBound}; retry the transaction`,
    )
}

/** The relations that a statement names, with their schema or by its search path. */
function named(
  { before = '', sql, settings }: Read,
  { relations }: Era,
): (Era['relations'][number] & { isQualified: boolean })[] {
  const path = searchPath(settings)
  const byName = new Map(relations.map((each) => [`${each.schema}\0${each.name}`, each]))
  const found: ReturnType<typeof named> = []
  replaceNames(`${before}\n${sql}`, (qualifier, name, next) => {
    const [relation] = (qualifier === null ? path : [qualifier]).flatMap(
      (schema) => byName.get(`${schema}\0${name}`) ?? [],
    )
    if (relation !== undefined && !is(next, '('))
      found.push({ ...relation, isQualified: qualifier !== null })
    return undefined
  })
  return found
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
