// Two databases of a tenant are compared to tell what an erasure changes. Rows fall into buckets by their key. The buckets whose digests
// differ are read from the history at one position, since both databases go on taking events.
import { readSchema, readTables } from './catalog.js'
import type { Runner } from './database.js'
import { selectValue } from './database.js'
import type { BucketRow, Digests, RequestOf } from './messages.js'
import { quote, quoteAll } from './quoting.js'

const bucketOf = (identity: string): string => `(hashtext(${identity}) & 4095)`
const identityOf = (columns: readonly string[]): string => `ROW(${quoteAll(columns)})::text`

export async function readDigests(runner: Runner): Promise<Digests> {
  const tables: Digests['tables'][number][] = []
  for (const { name, columns } of await readTables(runner)) {
    const all = columns.map((column) => column.name)
    const key = columns.filter((column) => column.key).map((column) => column.name)
    const { rows } = await runner.query<{ bucket: number; digest: string; count: number }>(`
      SELECT ${bucketOf(identityOf(key.length > 0 ? key : all))} AS bucket,
        sum(hashtextextended(${identityOf(all)}, 0))::text AS digest, count(*)::int
      FROM public.${quote(name)} GROUP BY 1`)
    tables.push({
      name,
      key,
      rowCount: rows.reduce((sum, { count }) => sum + count, 0),
      buckets: Object.fromEntries(rows.map(({ bucket, digest }) => [bucket, digest])),
    })
  }
  const { rows: parked } = await runner.query<Digests['parked'][number]>(
    'SELECT "table", position::text, error FROM craton.parked_events p ORDER BY p.position, 1',
  )
  const { migrations } = await readSchema(runner)
  return { tables, parked, migrations }
}

/** The rows that some buckets of a table had at a position. */
export async function readBuckets(
  runner: Runner,
  { table, buckets, position }: RequestOf<'buckets'>,
): Promise<BucketRow[]> {
  const { rows: histories } = await runner.query<{ id: number; columns: string[]; key: string[] }>(
    'SELECT id, columns, key FROM craton.histories WHERE relation = to_regclass($1) ORDER BY id DESC',
    [`public.${quote(table)}`],
  )
  const [newest] = histories
  if (newest === undefined) return []
  const { id, columns, key } = newest
  const identity = identityOf(key.length > 0 ? key : columns)
  const changes = (history: number): string =>
    `history.h${history} h WHERE "$position" <= ${position} AND ${bucketOf(identity)} IN (${buckets.join()})`
  const row = `(SELECT jsonb_object_agg(key, value) FROM jsonb_each_text(to_jsonb(l) - '{$position,$sign,$order,$identity}'::text[]))`
  if (key.length === 0) {
    return selectValue(
      runner,
      `coalesce(jsonb_agg(jsonb_build_object('identity', "$identity", 'row', ${row} - '$rank' - '$count', 'position', "$position")), '[]')
       FROM (SELECT h.*, ${identity} AS "$identity", row_number() OVER (w ORDER BY "$sign" DESC, "$order" DESC) AS "$rank", sum("$sign") OVER w AS "$count"
         FROM ${changes(id)} WINDOW w AS (PARTITION BY ${identity})) l WHERE "$rank" <= "$count"`,
    )
  }
  // A migration that changes a table begins another history, so an older one may know where a row came from.
  const origins = histories
    .filter((history) => history.key.join() === key.join())
    .map((history) => `SELECT ${identity} AS "$identity", "$position" FROM ${changes(history.id)}`)
  return selectValue(
    runner,
    `coalesce(jsonb_agg(jsonb_build_object('identity', "$identity", 'row', ${row}, 'position', "$first")), '[]')
     FROM (SELECT DISTINCT ON (${identity}) h.*, ${identity} AS "$identity" FROM ${changes(id)} ORDER BY ${identity}, "$order" DESC) l
     JOIN (SELECT "$identity", min("$position") AS "$first" FROM (${origins.join(' UNION ALL ')}) o GROUP BY 1) f USING ("$identity")
     WHERE "$sign" = 1`,
  )
}
