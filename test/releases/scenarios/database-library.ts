/** What a library does to the database of the release fixtures, in libSQL's protocol. */
import type * as Sqlite from '../../../src/sqlite.js'
import type { Place } from './database-shop.js'
import type { Orders } from './storages.js'

/** Runs one statement. @returns its rows. */
export type LibraryConnection = (sql: string) => Promise<unknown>

interface Answer {
  readonly baton: string | null
  readonly results: readonly {
    readonly response?: { readonly result: { readonly rows: unknown } }
  }[]
}

export async function connectLibrary({ build }: Place, orders: Orders): Promise<LibraryConnection> {
  const { libsql } = await build.import<typeof Sqlite>('dist/src/sqlite.js')
  const { url, fetch } = libsql(orders)
  let baton: string | null = null
  return async (sql) => {
    const body = JSON.stringify({ baton, requests: [{ type: 'execute', stmt: { sql } }] })
    const response = await fetch(new Request(`${url}/v2/pipeline`, { method: 'POST', body }))
    const answer = (await response.json()) as Answer
    baton = answer.baton
    const result = answer.results[0]?.response?.result
    if (result === undefined) throw new Error(`${sql}: ${JSON.stringify(answer)}`)
    return result.rows
  }
}

/** A committed transaction that changes the schema, one that is rolled back, and a write outside a transaction. */
export async function writeNotes(run: LibraryConnection, label: string): Promise<void> {
  const statements = [
    'BEGIN',
    'CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, label, at DEFAULT CURRENT_TIMESTAMP, token)',
    `INSERT INTO notes (label, token) VALUES ('${label}', randomblob(6000)) RETURNING id`,
    `UPDATE notes SET label = label || ' of ' || (SELECT count(*) FROM orders) WHERE label = '${label}'`,
    'COMMIT',
    'BEGIN',
    'DELETE FROM notes',
    'ROLLBACK',
    `INSERT INTO notes (label, token) VALUES ('${label} alone', random())`,
  ]
  for (const sql of statements) await run(sql)
}

export const readNotes = (run: LibraryConnection): Promise<unknown> =>
  run('SELECT id, label, at, length(token), hex(substr(token, -8)) FROM notes ORDER BY id')
