// Which views and functions read a table. PostgreSQL records nothing about the body of most functions, so its words stand for what it uses.
import type { Rule } from './catalog.js'
import type { Runner } from './database.js'

/** `targets` are computed from `uses`. */
export type Reader = Pick<Rule, 'targets' | 'uses'>

interface FunctionReader extends Reader {
  /** It finds tables of `public` whatever the caller's search path. */
  readonly isBound: boolean
}

/** The views of `public`, and the functions that migrations made. */
export async function readViewsAndFunctions(
  runner: Runner,
): Promise<{ readonly views: Reader[]; readonly functions: FunctionReader[] }> {
  const views = await readViews(runner, 'v')
  const { rows } = await runner.query<{ name: string; body: string; isBound: boolean }>(`
    SELECT proname::text AS name, coalesce(pg_get_function_sqlbody(p.oid), prosrc) AS body,
      prosqlbody IS NOT NULL OR prosrc ~* '\\mpublic"?\\s*\\.' OR coalesce(proconfig::text ~ 'search_path=', false) AS "isBound"
    FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
    WHERE p.oid >= 16384 AND probin IS NULL AND nspname NOT IN ('craton', 'history')`)
  const functions = rows.map(({ name, body, isBound }) => ({
    targets: [name],
    uses: wordsOf(body),
    isBound,
  }))
  return { views, functions }
}

/** The views of `public`. @param kind `v` for ordinary ones, `m` for materialized ones. */
export async function readViews(runner: Runner, kind: 'v' | 'm'): Promise<Reader[]> {
  const { rows } = await runner.query<Reader>(`
    SELECT ARRAY[v.relname::text] AS targets, array_remove(array_agg(coalesce(t.relname, f.proname)::text), NULL) AS uses
    FROM pg_class v JOIN pg_rewrite r ON r.ev_class = v.oid
    JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid
    LEFT JOIN pg_class t ON d.refclassid = 'pg_class'::regclass AND t.oid = d.refobjid
    LEFT JOIN pg_proc f ON d.refclassid = 'pg_proc'::regclass AND f.oid = d.refobjid
    WHERE v.relkind = '${kind}' AND v.relnamespace = 'public'::regnamespace GROUP BY v.relname`)
  return rows
}

/** The names, and all that read one of them, directly or through others. */
export function withReaders(names: readonly string[], readers: readonly Reader[]): string[] {
  const found = new Set(names)
  for (const name of found) {
    const reading = readers.filter(({ uses }) => uses.includes(name))
    for (const reader of reading.flatMap(({ targets }) => targets)) found.add(reader)
  }
  return [...found]
}

const wordsOf = (body: string): string[] =>
  [...body.matchAll(/"([^"]+)"|[\p{L}_][\p{L}\d_$]*/gu)].map(
    ([word, quoted]) => quoted ?? word.toLowerCase(),
  )
