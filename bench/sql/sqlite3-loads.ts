/** The loads of mount-loads.ts through the package `sqlite3`, if the working directory has it. */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { promisify } from 'node:util'

import { fileSettings, randomId, requestReadCount, schema, statements } from './mount-loads.js'
import type { Calls } from './mount-loads.js'

type Callback = (error: Error | null) => void

interface Connection {
  exec(sql: string, callback: Callback): void
  /** Unlike `get`, `all` ends its statement. */
  prepare(sql: string): { all(id: number, callback: Callback): void }
}

const require = createRequire(resolve('package.json'))

export function hasSqlite3(): boolean {
  try {
    require('sqlite3')
    return true
  } catch {
    return false
  }
}

/** Creates the tables of a new database. A mount ignores the settings of the file. */
export async function callsOfSqlite3(path: string): Promise<Calls> {
  const { Database } = require('sqlite3') as { Database: new (path: string) => Connection }
  const connection = new Database(path)
  const exec = promisify(connection.exec.bind(connection))
  await exec(`${fileSettings}; ${schema}`)
  const callOf = (sql: string): Calls['read'] => {
    const statement = connection.prepare(sql)
    return promisify(statement.all.bind(statement))
  }
  const [read, write] = [callOf(statements.read), callOf(statements.write)]
  const request = async (id: number): Promise<void> => {
    for (let count = 0; count < requestReadCount; count++) await read(randomId())
    await exec('BEGIN')
    await read(id)
    await write(id)
    await exec('COMMIT')
  }
  return { read, write, request }
}
