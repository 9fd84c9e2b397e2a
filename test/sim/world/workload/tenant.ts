/** The database of the partitions that sleep. Each write adds a row with an id of its own. */
import { defineDatabase } from '../../../../src/sqlite.js'
import { connectSimulated } from '../runtime/sqlite.js'

export const tenantMachine = 'tenant'

export interface TenantRow {
  readonly id: number
  readonly atMs: number
}

/** @param deployCount each deployment has brought another migration. */
// eslint-disable-next-line @typescript-eslint/explicit-module-boundary-types -- The handle's types are inferred from the definition.
export const tenantAfter = (deployCount: number) =>
  defineDatabase({
    connect: connectSimulated,
    migrations: [
      { name: 'schema', sql: 'CREATE TABLE rows (id, atMs)' },
      ...Array.from({ length: deployCount }, (_, at) => ({
        name: `deploy-${at}`,
        sql: `CREATE TABLE deploy${at} (v)`,
      })),
    ],
    commands: {
      add: (db, id: number, { now }) =>
        db.prepare('INSERT INTO rows VALUES (?, ?)').run(id, now).changes,
      /** @returns when the timer is due. */
      addLater: (
        _db,
        { id, afterMs }: { id: number; afterMs: number },
        { schedule, now },
      ): number => {
        schedule('add', id, { afterMs })
        return now + afterMs
      },
    },
    queries: { rows: (db) => db.prepare<TenantRow>('SELECT id, atMs FROM rows').all() },
  })
