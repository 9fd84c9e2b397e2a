// Migrations that PostgreSQL accepts, but whose tables will not show what their author expects.
import { allTargets, readRules } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import { hasUndecodedCode } from './migration-text.js'
import type { Reader } from './readers.js'
import { readViews, readViewsAndFunctions, withReaders } from './readers.js'
import { copiesOf } from './statements.js'

/** What follows the events, before or after a migration. */
export interface Flow {
  /** The tables that rules fill. */
  readonly projections: readonly string[]
  /** `events`, the projections, and the views and functions that read them. */
  readonly changing: readonly string[]
  /** The materialized views that read one of those. */
  readonly staleViews: readonly string[]
}

export async function readFlow(runner: Runner): Promise<Flow> {
  const projections = allTargets(await readRules(runner))
  const { views, functions } = await readViewsAndFunctions(runner)
  const materialized = await readViews(runner, 'm')
  const readers: Reader[] = [...views, ...functions, ...materialized]
  const changing = withReaders(['events', ...projections], readers)
  const staleViews = materialized
    .flatMap(({ targets }) => targets)
    .filter((name) => changing.includes(name))
  return { projections, changing, staleViews }
}

/** Call it after the statements of a migration have run. */
export async function findWrongTables(
  runner: Runner,
  sql: string,
  before: Flow,
): Promise<string[]> {
  const after = await readFlow(runner)
  const stale = after.staleViews
    .filter((name) => !before.staleViews.includes(name))
    .map(
      (name) =>
        `materialized view ${name} keeps the rows that it has during this migration, because nothing refreshes it; use a view, or a table with a rule`,
    )
  const text = hasUndecodedCode(sql)
    ? ['the SQL has the character U+FFFD, so it was probably read in the wrong encoding']
    : []
  return [...text, ...stale, ...(await findCopies(runner, sql, { before, after }))]
}

/** A backfill begins with the rows that a table has when it gets its first rule, whichever migration has put them there. */
async function findCopies(
  runner: Runner,
  sql: string,
  { before, after }: { readonly before: Flow; readonly after: Flow },
): Promise<string[]> {
  const copiesIn = (text: string): ReturnType<typeof copiesOf> =>
    copiesOf(text).filter(({ table, sources }) =>
      sources.some((source) => source !== table && after.changing.includes(source)),
    )
  const added = after.projections.filter((name) => !before.projections.includes(name))
  const earlier = added.length === 0 ? [] : await readAppliedSql(runner)
  const own = copiesIn(sql)
  const doubled = [...earlier.flatMap(copiesIn), ...own].filter(({ table }) =>
    added.includes(table),
  )
  const frozen = own.filter(({ table, isCreated }) => isCreated && !added.includes(table))
  const warnings = [
    ...doubled.map(
      ({ table }) =>
        `table ${table} is filled from past events by a statement, and its rule then runs for all of them, so they may count twice; let only the rule fill it`,
    ),
    ...frozen.map(
      ({ table }) =>
        `table ${table} is a copy that later events do not change; use a view, or an empty table with a rule`,
    ),
  ]
  return [...new Set(warnings)]
}

const readAppliedSql = (runner: Runner): Promise<string[]> =>
  selectValue(
    runner,
    `array(SELECT data->>'sql' FROM craton.migrations JOIN public.events USING (position) WHERE error IS NULL)`,
  )
