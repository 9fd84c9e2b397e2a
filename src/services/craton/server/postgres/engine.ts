import type pg from 'pg'
import type { Engine, Rows } from '../../sql/database.js'
import { frame } from '../../sql/frames.js'

/** A connection of `pg` behind the interface that both back ends share. */
export function engineOf(client: pg.Client, warn: Engine['warn']): Engine {
  return {
    query: async <Row>(text: string, values: unknown[] = [], options = {}) =>
      toRows<Row>(await client.query({ text, values, ...options })),
    exec: async (sql) => [await client.query(sql)].flat().map(toRows<object>),
    copy: (statements, lines) =>
      new Promise((resolve, reject) => {
        client.query(copyFrom(statements, lines, resolve, reject))
      }),
    warn,
  }
}

const toRows = <Row>({ rows, rowCount }: pg.QueryResult): Rows<Row> => ({
  rows: rows as Row[],
  affectedRows: rowCount ?? 0,
})

/** `pg` leaves COPY to an object that handles the messages of its query. */
function copyFrom(
  statements: string,
  lines: string,
  handleReadyForQuery: (value: unknown) => void,
  handleError: (error: Error) => void,
): pg.Submittable {
  const ignore = (): void => undefined
  const query = {
    submit: (connection: pg.Connection) => {
      // The rows do not wait to be asked for. After an error PostgreSQL ignores them.
      connection.query(statements)
      connection.stream.write(Buffer.concat([frame('d', Buffer.from(lines)), frame('c')]))
    },
    handleCopyInResponse: ignore,
    handleRowDescription: ignore,
    handleDataRow: ignore,
    handleCommandComplete: ignore,
    handleReadyForQuery,
    handleError,
  }
  return query
}
