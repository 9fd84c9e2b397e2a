/** What a tenant's database begins with. Migrations make their tables beside `events`, in `public`. The other schemas are ours: `craton`
 *  has the bookkeeping, `feed` the rules that run, `history` every version of a row, and `as_of` the tables as they were. */
export const setupSql = `
CREATE TABLE events (
  position bigint PRIMARY KEY,
  stream text NOT NULL,
  version bigint NOT NULL,
  type text NOT NULL,
  time timestamptz NOT NULL,
  id text NOT NULL,
  data jsonb
);
CREATE INDEX events_by_stream ON events (stream, version);
ALTER TABLE events ALTER data SET STATISTICS 0;

CREATE SCHEMA craton;
CREATE SCHEMA history;

-- The log is in "events" up to "stored", and the rules have seen it up to "projected". While tables are backfilled, only their rules run.
CREATE TABLE craton.progress (stored bigint NOT NULL, projected bigint NOT NULL, backfilled text[]);
INSERT INTO craton.progress VALUES (-1, -1, NULL);
CREATE TABLE craton.migrations (
  position bigint PRIMARY KEY, name text NOT NULL, checksum text NOT NULL, applied_at timestamptz NOT NULL, error text
);
CREATE TABLE craton.failures (relation oid PRIMARY KEY, position bigint NOT NULL, error text NOT NULL);
CREATE TABLE craton.seeds (relation oid PRIMARY KEY, columns text[] NOT NULL, rows jsonb);
CREATE TABLE craton.histories (
  id serial PRIMARY KEY, relation oid NOT NULL, since bigint NOT NULL, columns text[] NOT NULL, key text[] NOT NULL
);

CREATE FUNCTION craton.position() RETURNS bigint LANGUAGE sql STABLE
  AS $$ SELECT current_setting('craton.position')::bigint $$;

CREATE FUNCTION craton.refuse(message text) RETURNS boolean LANGUAGE plpgsql STABLE
  AS $$ BEGIN RAISE feature_not_supported USING MESSAGE = message; END $$;

CREATE FUNCTION craton.guard() RETURNS trigger LANGUAGE plpgsql
  AS $$ BEGIN PERFORM craton.refuse('a migration may not write to events; append them'); END $$;

${projectorSql([])};
`

/** The events up to the position that a rule is at, or that a query asks for. */
export const eventsSoFar = 'SELECT * FROM public.events WHERE position <= craton.position()'

export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`

export const quoteAll = (names: readonly string[]): string => names.map(quote).join(', ')

export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}

/** Makes `craton.project(n)`, which takes the steps for each of the next n events, and tells whether those were the last. A plan is kept while
 *  its table grows, hence no scans. A plan for the values of one event would evaluate a rule's casts before its condition, and fail for
 *  events that are not its own. */
export function projectorSql(steps: readonly string[]): string {
  const loop = `FOR event IN SELECT * FROM public.events WHERE position > done ORDER BY position LIMIT wanted LOOP
      setting := set_config('craton.position', event.position::text, true);
      ${steps.join('\n')}
      seen := seen + 1;
    END LOOP;`
  const body = `DECLARE
    event public.events;
    done bigint := (SELECT projected FROM craton.progress);
    setting text := set_config('search_path', 'feed, public', true);
    seen int := 0;
  BEGIN
    ${steps.length === 0 ? '' : loop}
    UPDATE craton.progress SET projected = CASE WHEN seen < wanted THEN stored ELSE event.position END;
    RETURN (SELECT projected = stored FROM craton.progress);
  END`
  return `CREATE OR REPLACE FUNCTION craton.project(wanted int) RETURNS boolean LANGUAGE plpgsql
    SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS ${literal(body)}`
}
