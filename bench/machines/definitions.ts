/** The machines that `npm run bench:machines` measures. */
import { createRequire } from 'node:module'
import { defineMachine, memory } from '../../src/index.js'
import { sqlite } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'

export function connect(path: string): SqliteConnection {
  const Database = createRequire(import.meta.url)('better-sqlite3') as new (
    path: string,
  ) => SqliteConnection
  return new Database(path)
}

export const schema = 'CREATE TABLE docs (id INTEGER PRIMARY KEY, body)'
export const insertion = 'INSERT INTO docs (body) VALUES (?)'
export const accountCount = 100_000

type Accounts = Map<number, { cents: number }>

const bank = {
  initial: (): Accounts =>
    new Map(Array.from({ length: accountCount }, (_, id) => [id, { cents: 1_000 }])),
  commands: {
    transfer(accounts: Accounts, { from, to }: { from: number; to: number }): number {
      const [source, target] = [accounts.get(from), accounts.get(to)]
      if (source === undefined || target === undefined) throw new Error('there is no such account')
      target.cents += 1
      return (source.cents -= 1)
    },
  },
}

export const machines = {
  plain: defineMachine(bank),
  memory: defineMachine({ storage: memory(), ...bank }),
  sqlite: defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec(schema),
    commands: {
      insert: (db, body: string) => db.prepare(insertion).run(body).lastInsertRowid,
      /** Adds a MiB. */
      fill: (db) =>
        db.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 256)
          INSERT INTO docs (body) SELECT zeroblob(4000) FROM n`),
    },
  }),
}
