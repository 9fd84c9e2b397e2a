/** Finds the SQLite drivers of this thread, and prepares each for mounts. */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'

import { loadAddon } from '../../native/addon.js'
import { mountResultCodes } from '../../native/mounts.js'
import { loadThrough } from '../../sqlite/driver/extension.js'
import type { Extensible } from '../../sqlite/driver/extension.js'
import { guardBetterBackups, guardNodeBackups } from './backups.js'
import { DriverGuard } from './driver-guard.js'
import { attachOtherDriver } from './other-drivers.js'

type ConnectionClass = new (...settings: unknown[]) => Extensible

/** The exports of better-sqlite3's binary. */
interface BetterSqliteAddon {
  Database: ConnectionClass
  readonly Statement: { readonly prototype: object }
  readonly StatementIterator: { readonly prototype: object }
}

interface NodeSqlite {
  readonly DatabaseSync?: ConnectionClass
}

interface NodeSqliteConnection {
  prepare(sql: string): { iterate?(): object }
}

/** On the global object, because a program may load this module from the package and from its own bundle. */
const isAttached = Symbol.for('clustor.driversAttached')

/** Lets the connections of this thread use mounts, also those of drivers that are loaded later. */
export function attachDrivers(): void {
  if (isAttached in globalThis) return
  loadAddon()
  Object.defineProperty(globalThis, isAttached, { value: true })
  attachNodeSqlite()
  for (const [, addon] of loadedAddons()) watchAddon(addon)
  attachLoadedOtherDrivers()
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (module: { readonly exports?: unknown }, file, ...rest) => {
    dlopen(module, file, ...rest)
    watchAddon(module.exports)
    attachOtherDriver(module.exports, file)
  }
}

/** Call it after mounting, because those drivers are attached only while a mount has `otherDrivers`. */
export function attachLoadedOtherDrivers(): void {
  for (const [file, addon] of loadedAddons()) attachOtherDriver(addon, file)
}

const loadedAddons = (): (readonly [file: string, exports: unknown])[] =>
  Object.entries(createRequire(resolve('package.json')).cache)
    .filter(([file]) => file.endsWith('.node'))
    .map(([file, module]) => [file, module?.exports])

function attachNodeSqlite(): void {
  // Other runtimes may lack the module, or its extensions.
  const sqlite = (process.getBuiltinModule('node:sqlite') as NodeSqlite | undefined) ?? {}
  const { DatabaseSync } = sqlite
  if (DatabaseSync === undefined || !('loadExtension' in (DatabaseSync.prototype as object))) return
  const sample = new DatabaseSync(':memory:', { allowExtension: true })
  const connection = sample as NodeSqliteConnection
  const statement = connection.prepare('SELECT 1')
  const guard = new DriverGuard(({ code, message }) =>
    Object.assign(new Error(message), {
      code: 'ERR_SQLITE_ERROR',
      errcode: code,
      errstr: message.split(':')[0],
    }),
  )
  guard.guardStatements(prototypeOf(statement))
  const iterator = statement.iterate?.()
  if (iterator !== undefined && !Object.hasOwn(iterator, 'next'))
    guard.guardIterators(prototypeOf(iterator))
  guard.guardConnections(prototypeOf(sample))
  guardNodeBackups(sqlite, (...source) => guard.isMounted(...source))
  loadAddon().mounts.attach(loadThrough(sample))
}

/** better-sqlite3 initializes its binary just before its first connection. */
function watchAddon(addon: unknown): void {
  if (!isBetterSqlite(addon)) return
  const { Database } = addon
  addon.Database = new Proxy(Database, {
    construct(_, settings: unknown[]) {
      addon.Database = Database
      attachBetterSqlite(addon, settings.length)
      return new Database(...settings)
    },
  })
}

const isBetterSqlite = (addon: unknown): addon is BetterSqliteAddon =>
  typeof addon === 'object' &&
  addon !== null &&
  ['Database', 'Statement', 'StatementIterator', 'Backup'].every((name) => name in addon)

function attachBetterSqlite(
  { Database, Statement, StatementIterator }: BetterSqliteAddon,
  settingCount: number,
): void {
  // Two names, three flags (in memory, read-only, must exist) and a timeout. Each version adds optional settings.
  const settings = [':memory:', ':memory:', true, false, false, 0]
  const sample = new Database(
    ...Array.from({ length: settingCount }, (_, at) => settings[at] ?? null),
  )
  const SqliteError = errorClassOf(sample)
  const guard = new DriverGuard(({ code, message }) => new SqliteError(message, nameOfCode(code)))
  guard.guardStatements(Statement.prototype)
  guard.guardIterators(StatementIterator.prototype)
  guard.guardConnections(prototypeOf(sample))
  guardBetterBackups(prototypeOf(sample), (...source) => guard.isMounted(...source))
  loadAddon().mounts.attach(loadThrough(sample))
}

function errorClassOf(connection: Extensible): new (message: string, code: string) => Error {
  try {
    connection.exec('not SQL')
  } catch (error) {
    return (error as Error).constructor as ReturnType<typeof errorClassOf>
  }
  throw new TypeError('the SQLite driver has accepted invalid SQL')
}

function nameOfCode(code: number): string {
  const find = (wanted: number): string | undefined =>
    Object.entries(mountResultCodes).find(([, each]) => each === wanted)?.[0]
  return find(code) ?? find(code & 0xff) ?? 'SQLITE_ERROR'
}

const prototypeOf = (object: object): object => Object.getPrototypeOf(object) as object
