// What an empty embedded database holds.
import { createHash } from 'node:crypto'
import { readerSetupSql } from './reading.js'
import { setupSql } from './setup.js'

/** Advisory locks would belong to the one session that all clients share. No other database is ever made, so the templates go. */
export const embeddedSetupSql = `${setupSql};
${readerSetupSql}
CREATE ROLE reader;
GRANT pg_read_all_data TO reader;
REVOKE EXECUTE ON FUNCTION set_config(text, text, boolean) FROM PUBLIC;
DO $$ DECLARE lock regprocedure; BEGIN
  FOR lock IN SELECT oid FROM pg_proc WHERE proname ~ '^pg_(try_)?advisory_(?!unlock_all)' LOOP
    EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM PUBLIC', lock);
  END LOOP;
END $$;
DELETE FROM pg_database WHERE datistemplate`

/** Databases that were set up otherwise are made again from the log. */
export const setupHash = createHash('sha256').update(embeddedSetupSql).digest('hex').slice(0, 12)
