/** `clustor/sqlite`: the state of a typed machine in a SQLite database. */
export { sqlite } from './machine/sqlite/store.js'
export type {
  ReadonlySqlDatabase,
  ReadonlySqlStatement,
  SqlDatabase,
  SqliteConnection,
  SqlStatement,
} from './machine/sqlite/database-types.js'
export type { SqliteStorage } from './machine/storage.js'
