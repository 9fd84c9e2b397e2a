// An application that knows only its SQLite driver. It runs each statement that its parent sends, on the file that the parent names.
import type { SqliteConnection } from '../../../src/sqlite.js'
import { connect } from '../../sqlite/fixtures/driver.js'

export interface Request {
  readonly id: number
  readonly file: string
  readonly sql: string
}

const connections = new Map<string, SqliteConnection>()

process.on('message', ({ id, file, sql }: Request) => {
  const connection = connections.get(file) ?? connect(file)
  connections.set(file, connection)
  if (sql.startsWith('SELECT')) process.send!({ id, rows: connection.prepare(sql).all() })
  else {
    connection.exec(sql)
    process.send!({ id, rows: [] })
  }
})
process.send!('ready')
