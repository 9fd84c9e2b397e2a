// Which projections must be filled together, since each needs the others as they were at every event. A backfill, a parking and the
// replay after an erasure all ask this one graph.
import { allTargets, readRules } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import type { Links } from './messages.js'
import { withCompany } from './projections.js'
import { quote } from './quoting.js'

/** The tables, and all projections that are linked to one of them, directly or through others. */
export async function withDependencies(
  runner: Runner,
  tables: readonly string[],
  links: Links,
): Promise<string[]> {
  const rules = await readRules(runner)
  const projections = allTargets(rules)
  const keys = links === 'constraints' ? await readForeignKeys(runner) : []
  const groups = [...rules.map(({ uses }) => uses), ...keys]
  return withCompany(
    tables,
    groups.map((group) => group.filter((name) => projections.includes(name))),
  )
}

/** The empty tables that refer to these, directly or through each other. PostgreSQL truncates a table only together with all that
 *  refer to it, and these may have no rule yet. */
export async function findEmptyReferrers(
  runner: Runner,
  tables: readonly string[],
): Promise<string[]> {
  const keys = await readForeignKeys(runner)
  const found = new Set(tables)
  for (const table of found) {
    for (const [referrer, referred] of keys) {
      if (referred !== table || found.has(referrer)) continue
      if (await selectValue<boolean>(runner, `NOT EXISTS (TABLE public.${quote(referrer)})`))
        found.add(referrer)
    }
  }
  return [...found].filter((name) => !tables.includes(name))
}

export async function readForeignKeys(
  runner: Runner,
): Promise<[referrer: string, referred: string][]> {
  const { rows } = await runner.query<[string, string]>(
    `SELECT a.relname::text, b.relname::text FROM pg_constraint JOIN pg_class a ON a.oid = conrelid JOIN pg_class b ON b.oid = confrelid
     WHERE a.relnamespace = 'public'::regnamespace AND b.relnamespace = a.relnamespace ORDER BY 1, 2`,
    [],
    { rowMode: 'array' },
  )
  return rows
}
