// In earlier releases `events` had seven columns. A migration written for those may mean something else by `*` or by `source`, so it runs
// while the three later columns are absent. PostgreSQL binds the names in its rules and views then, and they keep that meaning.
import type { Runner } from './database.js'

const columns = 'source, attributes, binary_data'

/** Whether the metadata columns may change the meaning of a text: it has one of their names, or may ask for all columns. */
export const maySeeMetadata = (sql: string): boolean =>
  /\b(source|attributes|binary_data|natural)\b|\b(like|table)\s+("?public"?\.)?"?events\b|\*/i.test(
    sql.replaceAll('(*)', ''),
  )

/** Runs work while `events` has its first seven columns only. This rewrites every row. */
export async function withoutMetadata(runner: Runner, work: () => Promise<void>): Promise<void> {
  await runner.exec(`
    CREATE TABLE craton.metadata AS SELECT position, ${columns} FROM public.events;
    ALTER TABLE public.events DROP source, DROP attributes, DROP binary_data`)
  await work()
  await runner.exec(`
    ALTER TABLE public.events ADD source text, ADD attributes jsonb, ADD binary_data bytea;
    ALTER TABLE public.events ALTER attributes SET STATISTICS 0, ALTER binary_data SET STATISTICS 0;
    UPDATE public.events e SET (${columns}) = (m.source, m.attributes, m.binary_data)
      FROM craton.metadata m WHERE m.position = e.position;
    DROP TABLE craton.metadata`)
}
