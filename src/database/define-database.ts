import { ClustorError } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import { keysOf, refuseUnknown } from '../options/check.js'
import { migrationsOf } from './migrations/migration-list.js'
import type { SqlMigration } from './migrations/migration.js'
import { checkedCode, definitionOf, readHandlers, readKeysMax } from '../machine/definition.js'
import type {
  AllSynchronous,
  CallableWith,
  Commands,
  MachineDefinition,
  Queries,
} from '../machine/definition.js'
import { databaseVersion, isDatabase } from '../machine/metadata/machine-code.js'
import type { MachineVersion, SqlGrants } from '../machine/metadata/machine-code.js'
import type { ReadonlySqlDatabase, SqlDatabase } from '../machine/storage/sql-database.js'
import type { SqliteConnection } from '../sqlite/driver/connection.js'
import { registerDatabase } from './runtime/database.js'
import { sqlite } from '../sqlite/store.js'
import { diskStorages } from '../machine/storage/storage.js'

/** A replicated SQLite database: docs/guide/sqlite.md. */
export interface DatabaseOptions<Connection, C, Q> {
  /** Opens a connection, such as `(path) => new Database(path)`. It is called several times. Default: `node:sqlite`. */
  readonly connect?: (path: string) => Connection
  /** A folder of `.sql` files, also as a migration tool writes it, or a list. Each migration runs once. Default: none. */
  readonly migrations?: string | URL | readonly SqlMigration[]
  /** Doubtful files of `migrations` that run as they are, without a warning or a refusal. Default: none. */
  readonly confirmedMigrations?: readonly string[]
  /** Synchronous handlers by name. Each is a transaction, and throws to reject. Default: none. */
  readonly commands?: C
  /** Synchronous handlers by name that only read. Default: none. */
  readonly queries?: Q
  /** Lets callers without the role `admin` use `libsql()` and `clustor sql serve`. Default: none. */
  readonly grants?: SqlGrants
  /** How many idempotency keys a partition remembers; the oldest is forgotten first. Default: 100,000. */
  readonly idempotencyKeysMax?: number
  /** Lets a leader on a slow disk run each waiting write once more beforehand, to fetch its pages. Commands and SQL functions must then
   *  have no effects outside the database. Default: only writes of SQL libraries, and only without `connect`. */
  readonly rehearse?: boolean
  /** A definition with `sqlite()` whose partitions become databases. It runs until every replica has this one. */
  readonly previous?: MachineDefinition<unknown, unknown, unknown>
  /** Required with `previous`: the last migration that its tables already include, or `none`. */
  readonly baseline?: string
}

const optionNames = keysOf<DatabaseOptions<unknown, unknown, unknown>>({
  connect: 0,
  migrations: 0,
  confirmedMigrations: 0,
  commands: 0,
  queries: 0,
  grants: 0,
  idempotencyKeysMax: 0,
  rehearse: 0,
  previous: 0,
  baseline: 0,
})

/** Defines a database whose commands are ordinary code. The leader runs a command, and the log carries what it wrote, so commands
 *  can be edited and deployed at any time. @throws ERR_INVALID_ARGUMENT naming the option. */
export function defineDatabase<
  Connection extends SqliteConnection,
  // With defaults, TypeScript would choose `Connection` before it has looked at `connect`.
  C extends Commands<SqlDatabase & Connection>,
  Q extends Queries<ReadonlySqlDatabase & Connection>,
>(
  options: DatabaseOptions<Connection, C, Q> & AllSynchronous<C, Q>,
): MachineDefinition<
  unknown,
  CallableWith<SqlDatabase, C>,
  string extends keyof Q ? object : CallableWith<ReadonlySqlDatabase, Q>
>
export function defineDatabase(
  options: DatabaseOptions<SqliteConnection, unknown, unknown>,
): object {
  refuseUnknown('defineDatabase', options, optionNames)
  const {
    connect = connectBuiltIn,
    migrations = [],
    commands = {},
    queries = {},
    grants = {},
    previous,
    baseline,
  } = options
  const before = previous === undefined ? undefined : checkedCode(previous, 'previous')
  if (before !== undefined && (before.newest.storage !== 'sqlite' || isDatabase(before.newest))) {
    const message =
      'defineDatabase needs previous to be a result of defineMachine with sqlite(); a database itself is changed in place'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const nothing = (): void => undefined
  const openDisk = diskStorages.get(sqlite(connect)) ?? null
  const readMigrations = migrationsOf(
    migrations,
    before === undefined ? (baseline ?? 'none') : baseline,
    options.confirmedMigrations,
  )
  const newest: MachineVersion = {
    version: databaseVersion,
    storage: 'sqlite',
    openDisk,
    grants: checkedGrants(grants),
    ...rehearsedCalls(options),
    initial: nothing,
    migrate: nothing,
    commands: readHandlers('commands', commands, 'defineDatabase'),
    queries: readHandlers('queries', queries, 'defineDatabase'),
    sources: new Map(),
  }
  registerDatabase(newest, readMigrations)
  const code = {
    newest,
    versions: [...(before?.versions ?? []), newest],
    keysMax: readKeysMax(options.idempotencyKeysMax),
    checksResults: true,
  }
  return definitionOf(code, { version: 1, initial: nothing, commands, queries })
}

function checkedGrants(grants: SqlGrants): SqlGrants {
  refuseUnknown('grants', grants, keysOf<SqlGrants>({ observerReads: 0, clientWrites: 0 }))
  for (const [name, value] of Object.entries(grants))
    if (typeof value !== 'boolean') throw invalidArgument(`grants.${name}`, value, 'true or false')
  return { ...grants }
}

/** A connection from the user's `connect` may run their code in many ways, and not all of them can be detected. */
function rehearsedCalls({
  rehearse,
  connect,
}: DatabaseOptions<SqliteConnection, unknown, unknown>): Pick<MachineVersion, 'rehearses'> {
  if (rehearse === undefined) return connect === undefined ? { rehearses: 'sql' } : {}
  if (typeof rehearse !== 'boolean') throw invalidArgument('rehearse', rehearse, 'true or false')
  return rehearse ? { rehearses: 'all' } : {}
}

function connectBuiltIn(path: string): SqliteConnection {
  const builtIn = process.getBuiltinModule('node:sqlite') as
    { DatabaseSync: new (path: string) => SqliteConnection } | undefined
  if (builtIn !== undefined) return new builtIn.DatabaseSync(path)
  const message = `Node.js ${process.versions.node} has no node:sqlite; install better-sqlite3, and pass connect: (path) => new Database(path) to defineDatabase`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}
