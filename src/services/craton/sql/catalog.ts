import type { Runner } from './database.js'
import { selectValue } from './database.js'
import type { Column, Projection, Schema } from './messages.js'
import { quote } from './quoting.js'
import { targetsOf } from './statements.js'

/** A table that a migration made. Its `oid` outlives a change of its name. */
export interface Table {
  readonly oid: number
  readonly name: string
  readonly columns: readonly Column[]
}

/** A rule on `events`. */
export interface Rule {
  readonly name: string
  readonly definition: string
  /** Changes when the rule is replaced, and not when something that it uses is renamed. */
  readonly digest: string
  /** The tables that it writes. */
  readonly targets: readonly string[]
  /** The tables and views that it reads or writes, also through views. */
  readonly uses: readonly string[]
  readonly readsEventsByView: boolean
}

export async function readTables(runner: Runner): Promise<Table[]> {
  const { rows } = await runner.query<Table>(`
    SELECT c.oid, c.relname AS name, json_agg(json_build_object(
      'name', a.attname, 'type', format_type(a.atttypid, a.atttypmod), 'nullable', NOT a.attnotnull,
      'key', coalesce(a.attnum = ANY (k.conkey), false)) ORDER BY a.attnum) AS columns
    FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
    LEFT JOIN pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
    WHERE c.relnamespace = 'public'::regnamespace AND c.relkind = 'r' AND c.relname <> 'events'
    GROUP BY c.oid, c.relname ORDER BY c.relname`)
  return rows
}

/** The enabled rules, in the order that PostgreSQL runs them in. */
export async function readRules(runner: Runner): Promise<Rule[]> {
  const { rows } = await runner.query<Omit<Rule, 'targets'>>(`
    SELECT r.rulename AS name, pg_get_ruledef(r.oid) AS definition,
      md5(r.ev_qual::text || r.ev_action::text) AS digest, used.*
    FROM pg_rewrite r, LATERAL (
      WITH RECURSIVE used(relation, by_view) AS (
        SELECT refobjid, false FROM pg_depend WHERE classid = 'pg_rewrite'::regclass AND objid = r.oid
        UNION SELECT d.refobjid, true FROM used JOIN pg_rewrite v ON v.ev_class = relation AND v.ev_type = '1'
          JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = v.oid)
      SELECT array_agg(relname::text) AS uses, bool_or(by_view AND relation = r.ev_class) AS "readsEventsByView"
      FROM used JOIN pg_class c ON c.oid = relation) used
    WHERE r.ev_class = 'public.events'::regclass AND r.ev_enabled <> 'D' ORDER BY r.rulename`)
  return rows.map((rule) => ({ ...rule, targets: targetsOf(rule.definition) }))
}

export const allTargets = (rules: readonly Rule[]): string[] => [
  ...new Set(rules.flatMap(({ targets }) => targets)),
]

/** Tables that get no events any more, because a rule failed. */
export const readFailed = (runner: Runner): Promise<string[]> =>
  selectValue(
    runner,
    'array(SELECT relname::text FROM craton.failures JOIN pg_class c ON c.oid = relation ORDER BY 1)',
  )

export async function readSchema(runner: Runner): Promise<Schema> {
  const { rows: migrations } = await runner.query<Schema['migrations'][number]>(`
    SELECT name, checksum, position::text, error,
      to_char(applied_at, 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS "appliedAt"
    FROM craton.migrations m ORDER BY m.position`)
  const tables = (await readTables(runner)).map(({ name, columns }) => ({ name, columns }))
  return { migrations, tables }
}

export async function readProjections(runner: Runner): Promise<Projection[]> {
  const { rows } = await runner.query<Omit<Projection, 'rows'>>(
    `SELECT c.relname AS name,
       CASE WHEN f.error IS NOT NULL THEN 'failed' WHEN c.relname = ANY (backfilled) THEN 'backfilling' ELSE 'live' END AS state,
       coalesce(f.position - 1, CASE WHEN c.relname = ANY (backfilled) THEN backfill_position ELSE projected END)::text AS position,
       f.error, pg_total_relation_size(c.oid) AS bytes,
       (SELECT count(*)::int FROM craton.parked k WHERE k.relation = c.oid AND NOT is_retried) AS parked
     FROM craton.progress p, pg_class c LEFT JOIN craton.failures f ON f.relation = c.oid
     WHERE c.relnamespace = 'public'::regnamespace AND c.relname = ANY ($1::text[]) ORDER BY 1`,
    [allTargets(await readRules(runner))],
  )
  const count = (name: string): Promise<number> =>
    selectValue(runner, `count(*) FROM public.${quote(name)}`)
  return Promise.all(rows.map(async (row) => ({ ...row, rows: await count(row.name) })))
}
