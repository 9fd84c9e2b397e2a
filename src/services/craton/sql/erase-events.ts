// Takes erased events out of a copy of a tenant's database, so that the log need not be replayed.
import { readTables } from './catalog.js'
import type { Engine } from './database.js'
import { asOwner, selectValue } from './database.js'
import type { ErasurePlan } from './erasure-plan.js'
import { anyOf, writtenAt } from './erasure-plan.js'
import { newestHistory, resumeHistory, suspendHistories } from './history.js'
import { asMigration, restart } from './migrations.js'
import { armRules } from './projections.js'
import { quote } from './quoting.js'

/** Deletes the events and their rows, and begins the backfill of the plan.
 *  @param retained lines of COPY for what takes their place. @returns the relations whose files still have deleted rows. */
export function eraseEvents(
  database: Engine,
  { pruned, refilled }: ErasurePlan,
  {
    positions,
    retained,
  }: { readonly positions: readonly number[]; readonly retained: readonly string[] },
): Promise<string[]> {
  return asOwner(database, async (runner) => {
    const relations = ['events']
    await runner.exec(`DELETE FROM events WHERE position = ${anyOf(positions)}`)
    if (retained.length > 0) await database.copy('COPY events FROM STDIN', retained.join(''))
    await suspendHistories(runner, pruned)
    for (const table of pruned) {
      const [name, history] = [`public.${quote(table.name)}`, await newestHistory(runner, table)]
      await runner.exec(`DELETE FROM ${name} WHERE ${await writtenAt(runner, table, positions)};
        DELETE FROM ${history} WHERE "$position" = ${anyOf(positions)}`)
      await resumeHistory(runner, table)
      relations.push(name, history)
    }
    if (refilled.length > 0) {
      const cause = await selectValue<number>(runner, 'max(position) FROM craton.migrations')
      await runner.exec(asMigration(cause))
      await restart(runner, { names: refilled, links: 'constraints', cause })
      await armRules(runner)
    }
    return relations
  })
}

/** Rewrites the files that hold deleted rows, and the planner's statistics, which quote values.
 *  @returns false if old statistics remain: ANALYZE keeps those of an empty table or index. */
export async function scrub(database: Engine, relations: readonly string[]): Promise<boolean> {
  const tables = (await readTables(database)).map(({ name }) => `public.${quote(name)}`)
  await database.exec(`VACUUM FULL ${relations.join()}`)
  await database.exec(`ANALYZE ${[...new Set([...relations, ...tables])].join()}`)
  await database.exec('VACUUM FULL pg_statistic')
  return selectValue(
    database,
    `NOT EXISTS (SELECT FROM pg_stats JOIN pg_class ON relname = tablename AND relnamespace = to_regnamespace(schemaname)
    WHERE schemaname IN ('public', 'history') AND reltuples <= 0)`,
  )
}
