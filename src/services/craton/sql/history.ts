// A trigger appends each change of a row to the history of its table, which has no index and is never updated. A migration that changes
// a table begins another history with a copy of it, so `AS OF` shows the columns that there were.
import type { Table } from './catalog.js'
import type { Runner } from './database.js'
import { errorOf, selectValue } from './database.js'
import { literal, quote, quoteAll } from './quoting.js'
import { eventsSoFar } from './setup.js'

interface History {
  readonly id: number
  readonly name: string
  readonly columns: readonly string[]
  /** Empty for a table without a primary key. */
  readonly key: readonly string[]
}

interface View {
  readonly name: string
  readonly definition: string
}

/** Begins a history with the rows that the table has. @param since the position from which they count. */
export async function beginHistory(runner: Runner, table: Table, since: number): Promise<void> {
  const key = table.columns.filter((column) => column.key).map(({ name }) => name)
  await runner.query(
    'INSERT INTO craton.histories (relation, since, columns, key) VALUES ($1, $2, $3, $4)',
    [table.oid, since, table.columns.map(({ name }) => name), key],
  )
  const history = await newestHistory(runner, table)
  const keyOf = (row: string): string => key.map((name) => `${row}.${quote(name)}`).join(', ')
  const isOtherRow = key.length === 0 ? 'true' : `(${keyOf('OLD')}) <> (${keyOf('NEW')})`
  const body = `BEGIN
    IF TG_OP = 'DELETE' OR TG_OP = 'UPDATE' AND ${isOtherRow} THEN
      INSERT INTO ${history} VALUES (craton.position(), -1, OLD.*);
    END IF;
    IF TG_OP <> 'DELETE' THEN INSERT INTO ${history} VALUES (craton.position(), 1, NEW.*); END IF;
    RETURN NULL;
  END`
  await runner.exec(`
    CREATE TABLE ${history} ("$position" bigint, "$sign" int, LIKE public.${quote(table.name)},
      "$order" bigint GENERATED ALWAYS AS IDENTITY (CACHE 1000));
    INSERT INTO ${history} SELECT ${since}, 1, * FROM public.${quote(table.name)};
    CREATE FUNCTION ${history}() RETURNS trigger LANGUAGE plpgsql AS ${literal(body)}`)
}

/** Drops the histories of all tables but these. */
export async function retainHistories(runner: Runner, tables: readonly Table[]): Promise<void> {
  const { rows } = await runner.query<{ id: number }>(
    'DELETE FROM craton.histories WHERE relation <> ALL ($1::oid[]) RETURNING id',
    [tables.map(({ oid }) => oid)],
  )
  for (const { id } of rows)
    await runner.exec(`DROP TABLE history.h${id}; DROP FUNCTION history.h${id}`)
}

/** Takes triggers and views out of the way of a migration. */
export async function suspendHistories(runner: Runner, tables: readonly Table[]): Promise<void> {
  const eras = await selectValue<string[]>(
    runner,
    `array(SELECT nspname::text FROM pg_namespace WHERE nspname ~ '^as_of(_\\d+)?$')`,
  )
  if (eras.length > 0) await runner.exec(`DROP SCHEMA ${quoteAll(eras)} CASCADE`)
  for (const { name } of tables)
    await runner.exec(`DROP TRIGGER "$history" ON public.${quote(name)}`)
}

export async function resumeHistory(runner: Runner, table: Table): Promise<void> {
  await runner.exec(`
    CREATE TRIGGER "$history" AFTER INSERT OR UPDATE OR DELETE ON public.${quote(table.name)}
    FOR EACH ROW EXECUTE FUNCTION ${await newestHistory(runner, table)}()`)
}

/** The position of the last migration that began a history, up to a position. Positions of one era share the views of `as_of`. */
export const eraOf = (runner: Runner, position: number): Promise<number> =>
  selectValue(runner, `coalesce(max(since), -1) FROM craton.histories WHERE since <= ${position}`)

/** Gives every table and view a namesake in `as_of`, which shows it at `craton.position()`. */
export async function showEra(runner: Runner, era: number): Promise<void> {
  const { rows: histories } = await runner.query<History>(`
    SELECT DISTINCT ON (relation) id, relname AS name, columns, key
    FROM craton.histories JOIN pg_class c ON c.oid = relation ORDER BY relation, since > ${era}, abs(since - (${era}))`)
  const { rows: views } = await runner.query<View>(`
    SELECT relname AS name, coalesce(pg_get_viewdef(oid), '') AS definition FROM pg_class
    WHERE relnamespace = 'public'::regnamespace AND relkind IN ('v', 'm', 'p') ORDER BY oid`)
  await runner.exec(`
    DROP SCHEMA IF EXISTS as_of CASCADE; CREATE SCHEMA as_of; SET LOCAL search_path = as_of, public;
    CREATE VIEW events AS ${eventsSoFar};
    ${histories.map((history) => `CREATE VIEW ${quote(history.name)} AS ${rowsOf(history)};`).join('\n')}
    ${views.map(refusingView).join('\n')}`)
  await copyViews(runner, views)
}

export const newestHistory = (runner: Runner, { oid }: Table): Promise<string> =>
  selectValue(runner, `'history.h' || max(id) FROM craton.histories WHERE relation = ${oid}`)

/** With a key, a row is its last change. Without one, it is there as often as it came, less as often as it went. */
function rowsOf({ id, columns, key }: History): string {
  const list = quoteAll(columns)
  const changes = `history.h${id} WHERE "$position" <= craton.position()`
  if (key.length > 0) {
    return `SELECT ${list} FROM (SELECT DISTINCT ON (${quoteAll(key)}) * FROM ${changes}
      ORDER BY ${quoteAll(key)}, "$order" DESC) h WHERE "$sign" = 1`
  }
  return `SELECT ${list} FROM (SELECT *, row_number() OVER w <= sum("$sign") OVER w AS "$kept" FROM ${changes}
    WINDOW w AS (PARTITION BY ROW(${list})::text)) h WHERE "$kept"`
}

/** Stays where a view cannot be copied, so that its name never leads to the rows of today. */
function refusingView({ name }: View): string {
  const message = `${name} cannot be shown as of that position; ask the tables that it is made of`
  return `CREATE VIEW ${quote(name)} AS SELECT WHERE craton.refuse(${literal(message)});`
}

/** A view may need another one first, so those that fail are tried again for as long as any succeeds. */
async function copyViews(runner: Runner, views: readonly View[]): Promise<void> {
  const left: View[] = []
  for (const view of views) {
    await runner.exec('SAVEPOINT copy')
    const copy = `CREATE OR REPLACE VIEW ${quote(view.name)} AS ${view.definition}`
    if ((await errorOf(runner.exec(copy))) === null) continue
    await runner.exec('ROLLBACK TO copy')
    left.push(view)
  }
  if (left.length < views.length) await copyViews(runner, left)
}
