import { derivedFunctionsSql } from './determinism.js'
import { parkingSql } from './parking.js'
import { projectorSql } from './projector.js'
import { sequencesSql } from './sequences.js'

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
  data jsonb,
  source text,
  attributes jsonb,
  binary_data bytea
);
CREATE INDEX events_by_stream ON events (stream, version);
ALTER TABLE events ALTER data SET STATISTICS 0, ALTER attributes SET STATISTICS 0, ALTER binary_data SET STATISTICS 0;

CREATE SCHEMA craton;
CREATE SCHEMA history;

-- The log is in "events" up to "stored", and the rules have seen it up to "projected"; those of "backfilled" tables up to "backfill_position".
-- "erasure" is the position of the last erasure.
CREATE TABLE craton.progress (
  stored bigint NOT NULL, projected bigint NOT NULL,
  backfilled text[], backfill_position bigint, backfill_cause bigint, backfill_mode text,
  erasure bigint NOT NULL DEFAULT -1, stopped_at_erasure jsonb NOT NULL DEFAULT '[]'
);
INSERT INTO craton.progress VALUES (-1, -1);
CREATE TABLE craton.migrations (
  position bigint PRIMARY KEY, name text NOT NULL, checksum text NOT NULL, applied_at timestamptz NOT NULL, error text
);
CREATE TABLE craton.failures (relation oid PRIMARY KEY, position bigint NOT NULL, error text NOT NULL, rule text NOT NULL);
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

${derivedFunctionsSql}
${sequencesSql}
${parkingSql}
${projectorSql('live', [], { hasSequences: false, hasDeferrable: false })}
`

/** The events up to the position that a rule is at, or that a query asks for. */
export const eventsSoFar = 'SELECT * FROM public.events WHERE position <= craton.position()'
