import { is, replaceNames } from './tokens.js'

/** Columns of the catalog by the names that `psql` 15 and 16 know. */
const renamed = new Map([
  ['daticulocale', 'datlocale'],
  ['colliculocale', 'colllocale'],
])

/** Parts of `pg_dump`'s query for columns. The default statistics target was -1 and is null now, and PGlite gives every column an
 *  option that other servers refuse. */
const ofDump = [
  ['\na.attstattarget,\n', '\ncoalesce(a.attstattarget, -1) AS attstattarget,\n'],
  [
    `array_to_string(a.attoptions, ', ') AS attoptions`,
    `array_to_string(array(SELECT o FROM unnest(a.attoptions) o WHERE o !~ '^pg_attver='), ', ') AS attoptions`,
  ],
] as const

/** Adapts the catalog queries of older versions of `psql` and `pg_dump` to the embedded PostgreSQL. */
export function forCurrentCatalog(sql: string): string {
  if (!sql.includes('pg_')) return sql
  const adapted = ofDump.reduce((text, [before, after]) => text.replace(before, after), sql)
  return replaceNames(adapted, (qualifier, name, next) => {
    const current = renamed.get(name)
    if (current === undefined) return undefined
    if (qualifier !== null) return `${qualifier}.${current}`
    return is(next, 'as') ? current : `${current} AS ${name}`
  })
}
