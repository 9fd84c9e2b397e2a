/** The rows of a history in a database. Each kind of write takes another way: a batch, a single statement, or a transaction. */
import { randomInt } from 'node:crypto'

import { defineDatabase } from '../../src/sqlite.js'
import type { SqlClient, SqlResultSet } from '../../src/sqlite.js'
import { connect } from '../sqlite/fixtures/driver.js'
import type { Call, Result } from './recorder.js'

export const rowsPartition = 'rows'
export const rowsDatabase = defineDatabase({
  connect,
  migrations: [{ name: 'rows', sql: 'CREATE TABLE rows (key TEXT PRIMARY KEY, value, version)' }],
})

const versionIn = ({ rows }: SqlResultSet): number => Number(rows[0]?.['version'] ?? 0)

/** @throws an error whose `outcome` says whether the call may have had an effect. */
export async function performInSql(client: SqlClient, call: Call): Promise<Result> {
  try {
    return await perform(client, call)
  } catch (error) {
    const isUnknown = (error as { code?: unknown }).code === 'OUTCOME_UNKNOWN'
    throw Object.assign(error as Error, { outcome: isUnknown ? 'unknown' : 'not-applied' })
  }
}

async function perform(client: SqlClient, { op, key, value, expected }: Call): Promise<Result> {
  const version = randomInt(1, 2 ** 48)
  const select = { sql: 'SELECT value, version FROM rows WHERE key = ?', args: [key] }
  const replace = { sql: 'REPLACE INTO rows VALUES (?, ?, ?)', args: [key, value, version] }
  if (op === 'get') {
    const found = await client.execute(select)
    return { value: (found.rows[0]?.['value'] ?? null) as string | null, version: versionIn(found) }
  }
  if (op === 'delete') {
    const deleted = await client.execute('DELETE FROM rows WHERE key = ? RETURNING version', [key])
    return { done: true, previousVersion: versionIn(deleted), version: 0 }
  }
  if (op === 'put') {
    const [found] = await client.batch([select, replace], 'write')
    return { done: true, previousVersion: versionIn(found!), version }
  }
  const transaction = await client.transaction()
  try {
    const previousVersion = versionIn(await transaction.execute(select))
    const done = previousVersion === expected
    if (done) await transaction.execute(replace)
    await transaction.commit()
    return { done, previousVersion, version: done ? version : previousVersion }
  } finally {
    transaction.close()
  }
}
