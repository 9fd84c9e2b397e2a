/** How entries are applied: docs/reference/machine-format.md, "Rules". An activation stores a version number, so that old entries
 *  replay to their old results. Only this file knows the versions; all other code tests a named rule. */

/** The number in an activation. The first version has none. */
export type RulesVersion = 2 | 3

/** The version from which each rule applies. */
const firstVersions = {
  /** A migration is a transaction that may be rejected, and may turn foreign keys off. */
  isolatesMigrations: 2,
  /** The count of results starts again when a version adds a storage. */
  restartsResultCount: 2,
  /** A result that differs from the log begins a dispute, instead of stopping the replica. */
  hasVerdicts: 2,
  /** A rejection includes the error's non-enumerable properties and its causes. */
  reportsErrorCauses: 2,
  /** A command sees a Map or Set of a state in memory as a real one, instead of a proxy. */
  usesRealCollections: 2,
  /** The result check covers every writing statement, with its text. */
  hashesSqlText: 2,
  /** `db` has nested transactions, `raw`, `pluck`, `bind`, `columns` and `safeIntegers`, and `run` counts only its own rows. */
  hasFullDriverApi: 2,
  /** Each statement is checked and compiled against the current schema, also within `exec`. */
  checksEachStatement: 2,
  /** A write first reads the remaining rows of open iterators. */
  buffersIterators: 2,
  /** A byte order mark in SQL is skipped, instead of being read as part of a word. */
  skipsByteOrderMarks: 2,
  /** `unixepoch('subsec')` is a REAL at a full second too. */
  keepsSubsecondsReal: 2,
  /** A digest covers the exact bytes of each value, instead of SQLite's text for it. */
  digestsExactValues: 2,
  /** A write is logged with one value for each parameter, and with a hash of its row id and returned rows. */
  checksWrites: 3,
  /** The planner's statistics are read from the file again after each change and each rollback. */
  reloadsStatistics: 3,
  /** A write that reads the clock for an index or a generated column is rejected. */
  guardsClock: 3,
  /** The random numbers of one statement come from one stream, instead of a hash for each. */
  streamsRandomBytes: 3,
  /** A digest covers implicit row ids, and never reads a secondary index. */
  digestsRowIds: 3,
  /** The log of a database names the SQLite that ran each write, and records an undecided dispute. */
  recordsDisputes: 3,
  /** A migration that was planned for a history of another length does nothing. */
  skipsStaleMigrations: 3,
  /** A migration may use temporary tables and more pragmas, and rebuild a table without a pragma. Its errors name the line. */
  extendsMigrationSql: 3,
  /** A foreign key may be deferred, and is then checked at the end of each command. */
  checksDeferredKeys: 3,
  /** An import may write the shadow tables of a virtual table. */
  importsShadowTables: 3,
  /** A database takes SQL from libraries. Its log may hold grants, and transactions without foreign keys. */
  runsClientSql: 3,
  /** A call says how long its caller still waits. */
  sendsCallerTime: 3,
  /** Each replica vacuums on request, without an entry in the log. */
  vacuumsInTurn: 3,
} as const satisfies Record<string, RulesVersion>

export type Rules = { readonly [Name in keyof typeof firstVersions]: boolean }

export const newestRulesVersion: RulesVersion = 3

export const oldestRules = rulesOfVersion(1)
const secondRules = rulesOfVersion(2)
export const newestRules = rulesOfVersion(newestRulesVersion)

/** The rules of an activation. Equal versions give the same object. */
export function rulesOf({ rules }: { readonly rules?: RulesVersion }): Rules {
  if (rules === undefined) return oldestRules
  return rules === 3 ? newestRules : secondRules
}

export type RulesGate = 'machine-rules' | 'exact-replays'

/** The newest version that the open gates allow for a storage. Version 3 changes nothing for a state in memory. */
export function allowedRulesVersion(
  storage: 'memory' | 'sqlite',
  isOpen: (gate: RulesGate) => boolean,
): RulesVersion | undefined {
  if (!isOpen('machine-rules')) return undefined
  return storage === 'sqlite' && isOpen('exact-replays') ? 3 : 2
}

function rulesOfVersion(version: number): Rules {
  const flags = Object.entries(firstVersions).map(([name, first]) => [name, version >= first])
  return Object.fromEntries(flags) as Rules
}
