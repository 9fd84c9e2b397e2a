/** `clustor/sqlite`: replicated SQLite databases. */
export { defineDatabase } from './machine/define-database.js'
export type { DatabaseOptions } from './machine/define-database.js'
export { libsql } from './machine/libsql.js'
export type { LibsqlConfig } from './machine/libsql.js'
export type { SqlGrants } from './machine/metadata/machine-code.js'
export type { SqlMigration } from './machine/migrations/migration.js'
export { sqlite } from './machine/sqlite/store.js'
export type {
  ReadonlySqlDatabase,
  ReadonlySqlStatement,
  SqlColumn,
  SqlDatabase,
  SqliteConnection,
  SqlStatement,
} from './machine/sqlite/database-types.js'
export type { SqliteStorage } from './machine/storage/storage.js'
