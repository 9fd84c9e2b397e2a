/** The requests of libSQL's clients that releases 0.4.0 and 0.5.0 answer differently. */
import { libsql } from '../../src/sqlite.js'
import type { LibsqlConfig } from '../../src/sqlite.js'

interface Habits {
  readonly readBlob: unknown
  readonly writtenBlob: unknown
  /** Whether foreign keys are on after a script that turned them off and then failed. */
  readonly hasKeysAfterFailure: boolean
  /** The error of a batch, and of an interactive transaction, that leaves an orphan with foreign keys off. */
  readonly orphanErrors: readonly unknown[]
  readonly orphanCount: number
}

export const legacyHabits: Habits = {
  readBlob: 'AQ==',
  writtenBlob: 'AQI=',
  hasKeysAfterFailure: true,
  orphanErrors: ['SQLITE_CONSTRAINT', 'SQLITE_CONSTRAINT'],
  orphanCount: 0,
}

export const currentHabits: Habits = {
  readBlob: 'AQ',
  writtenBlob: 'AQI',
  hasKeysAfterFailure: false,
  orphanErrors: [undefined, undefined],
  orphanCount: 2,
}

interface Result {
  readonly error?: { readonly code: string }
  readonly response?: { readonly result?: { readonly rows: Record<string, string>[][] } }
}

const family = `
  DROP TABLE IF EXISTS children; DROP TABLE IF EXISTS parents;
  CREATE TABLE parents (id INTEGER PRIMARY KEY);
  CREATE TABLE children (parent REFERENCES parents ON DELETE CASCADE);
  INSERT INTO parents VALUES (1), (2); INSERT INTO children VALUES (1), (2)`
const keysOff = 'PRAGMA foreign_keys=OFF'

/** Each probe has a new client, which has not heard from the database yet. */
export async function habitsOf(handle: Parameters<typeof libsql>[0]): Promise<Habits> {
  const errorOf = async (scripts: string[], client = libsql(handle)): Promise<unknown> => {
    const results = await send(
      client,
      scripts.map((sql) => ({ type: 'sequence', sql })),
    )
    return results.find(({ error }) => error !== undefined)?.error?.code
  }
  const valueOf = async (sql: string, client = libsql(handle)): Promise<unknown> => {
    const [result] = await send(client, [{ type: 'execute', stmt: { sql } }])
    const cell = result?.response?.result?.rows[0]?.[0]
    return cell?.['base64'] ?? cell?.['value'] ?? result
  }
  await errorOf([family])
  const migrator = libsql(handle)
  await errorOf([`${keysOff}; ALTER TABLE parents ADD id; PRAGMA foreign_keys=ON`], migrator)
  return {
    readBlob: await valueOf("SELECT x'01'"),
    writtenBlob: await valueOf("INSERT INTO parents VALUES (3) RETURNING x'0102'"),
    hasKeysAfterFailure: (await valueOf('PRAGMA foreign_keys', migrator)) === '1',
    orphanErrors: [
      await errorOf([`${keysOff}; BEGIN; DELETE FROM parents WHERE id = 1; COMMIT`]),
      await errorOf([keysOff, 'BEGIN', 'DELETE FROM parents WHERE id = 2', 'COMMIT']),
    ],
    orphanCount: Number(await valueOf('SELECT count(*) FROM children WHERE parent NOT IN parents')),
  }
}

async function send({ url, fetch }: LibsqlConfig, requests: object[]): Promise<Result[]> {
  const body = JSON.stringify({ requests: [...requests, { type: 'close' }] })
  const response = await fetch(new Request(`${url}/v2/pipeline`, { method: 'POST', body }))
  return ((await response.json()) as { results: Result[] }).results
}
