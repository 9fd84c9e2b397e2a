import { createRequire } from 'node:module'
import type { SqliteConnection } from 'clustor/sqlite'

type Driver = new (path: string) => SqliteConnection

/** Node.js has SQLite built in from version 22.13 on. */
export function connect(path: string): SqliteConnection {
  const builtIn = process.getBuiltinModule('node:sqlite') as { DatabaseSync: Driver } | undefined
  const Database =
    builtIn?.DatabaseSync ?? (createRequire(import.meta.url)('better-sqlite3') as Driver)
  return new Database(path)
}
