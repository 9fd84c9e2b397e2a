/** `clustor/sqlite`: replicated SQLite databases. */
export { defineDatabase } from './database/define-database.js'
export type { DatabaseOptions } from './database/define-database.js'
export { libsql } from './database/libsql.js'
export type { LibsqlConfig } from './database/libsql.js'
export { prismaAdapter } from './database/client/prisma-adapter.js'
export type { PrismaAdapter, PrismaAdapterOptions } from './database/client/prisma-adapter.js'
export { sqlClient } from './database/client/sql-client.js'
export type { SqlClientOptions } from './database/client/sql-client.js'
export type {
  SqlClient,
  SqlClientParameter,
  SqlClientParameters,
  SqlClientRow,
  SqlClientStatement,
  SqlClientValue,
  SqlResultSet,
  SqlTransaction,
  SqlTransactionMode,
} from './database/client/client-types.js'
export type { SqlReadOptions } from './database/sessions/handle-arguments.js'
export type { SqlGrants } from './machine/metadata/machine-code.js'
export type { SqlMigration } from './database/migrations/migration.js'
export { sqlite } from './sqlite/store.js'
export type {
  ReadonlySqlDatabase,
  ReadonlySqlStatement,
  SqlColumn,
  SqlDatabase,
  SqlStatement,
} from './machine/storage/sql-database.js'
export type { SqliteConnection } from './sqlite/driver/connection.js'
export type { SqliteStorage } from './machine/storage/storage.js'
