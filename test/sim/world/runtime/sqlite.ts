/** Connections of the real SQLite driver to databases on simulated disks. */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'

import type { SqliteConnection } from '../../../../src/sqlite/driver/connection.js'
import { connect as connectReal } from '../../../sqlite/fixtures/driver.js'
import type { Disk } from './disk.js'
import type { Inode } from './inodes.js'
import { isConnectingPaged, sqlTimeLeftMs } from './native-pages.js'
import type { SimulatedProcess } from './process.js'
import { SqliteFiles } from './sqlite-files.js'
import { open } from './syscalls.js'
import { isSystemError } from './system-error.js'
import { currentWorld } from './world.js'
import type { World } from './world.js'

interface OpenDatabase {
  readonly files: SqliteFiles
  readonly process: SimulatedProcess
  connectionCount: number
}

const databases = new WeakMap<Inode, OpenDatabase>()

/** A write outside a transaction is mirrored with the next of these statements. */
const changesFiles = /\b(COMMIT|VACUUM|wal_checkpoint)\b/i
const opensDatabase = /CREATE TABLE IF NOT EXISTS _clustor_header/
/** A real commit cannot be taken back, so it fails beforehand if the disk has less room than this. */
const commitBytes = 16 * 1024
const synchronousFull = 2

/** The `connect` of a machine on SQLite, for use inside a world. */
export function connectSimulated(file: string): SqliteConnection {
  if (file === ':memory:') return connectReal(file)
  const world = currentWorld()!
  if (isConnectingPaged()) return connectPaged(world, file)
  const database = withSqliteErrors(() => openDatabase(world, file))
  const connection = connectReal(database.files.realPath)
  database.connectionCount += 1
  const release = world.current.hold(file)
  const close = connection.close.bind(connection)
  connection.close = () => {
    connection.close = () => undefined
    forgetExit()
    release()
    close()
    if (--database.connectionCount === 0) database.files.close()
  }
  const forgetExit = world.current.onExit(() => connection.close())
  try {
    // Small pages are cheaper to mirror. Reading the version recovers the write-ahead log.
    connection.exec('PRAGMA page_size = 1024; PRAGMA schema_version')
    withSqliteErrors(() => database.files.mirror('unsynced'))
  } catch (error) {
    connection.close()
    throw error
  }
  mirrorCommits(connection, database.files)
  return connection
}

/** As a function of SQL, it blocks its process for that much virtual time, or until the watchdog interrupts it. */
export function runSqlFor(durationMs: unknown): null {
  const world = currentWorld()!
  const leftMs = sqlTimeLeftMs(world)
  world.current.block(Math.min(Number(durationMs), leftMs))
  if (Number(durationMs) > leftMs) interruptSql()
  return null
}

/** As a function of SQL, it fails its statement with the error that the watchdog causes. */
export function interruptSql(): never {
  throw sqliteError('INTERRUPT', 'interrupted')
}

/** The page store does its own writing on the simulated disk. */
function connectPaged(world: World, file: string): SqliteConnection {
  const connection = connectReal(file)
  const release = world.current.hold(file)
  const close = connection.close.bind(connection)
  const forgetExit = world.current.onExit(() => connection.close())
  connection.close = () => {
    connection.close = () => undefined
    forgetExit()
    release()
    close()
  }
  connection.exec('PRAGMA page_size = 1024')
  // SQLite seeds its own from the operating system.
  const varying = { deterministic: false, varargs: true }
  connection.function('random', varying, () => randomBytes(8).readBigInt64LE())
  connection.function('randomblob', varying, (count) => randomBytes(Number(count)))
  const { disk } = world.locate(file)
  wrapCommits(connection, (run, sql) => {
    failRandomly(disk, sql)
    return run()
  })
  return connection
}

function failRandomly(disk: Disk, sql: string): void {
  if (disk.sqliteFailureRate === 0 || Math.random() >= disk.sqliteFailureRate) return
  const isFull = Math.random() < 0.5
  // On a full disk a replica repeats its batch. It stops after an I/O error, and after any error while it opens its database.
  if (!isFull || opensDatabase.test(sql)) disk.sqliteFailureCount += 1
  throw isFull
    ? sqliteError('FULL', 'database or disk is full')
    : sqliteError('IOERR', 'disk I/O error')
}

function openDatabase(world: World, file: string): OpenDatabase {
  const { inode } = open(world, file, 'a')
  const known = databases.get(inode)
  if (known?.process === world.current && known.connectionCount > 0) return known
  const files = new SqliteFiles(world, file)
  const database = { files, process: world.current, connectionCount: 0 }
  databases.set(inode, database)
  return database
}

function mirrorCommits(connection: SqliteConnection, files: SqliteFiles): void {
  const prepare = connection.prepare.bind(connection)
  wrapCommits(connection, (run, sql) => {
    failRandomly(files.disk, sql)
    if (files.disk.failing !== 'nothing') throw sqliteError('IOERR', 'disk I/O error')
    if (!files.disk.hasRoomToGrow(0, commitBytes)) {
      throw sqliteError('FULL', 'database or disk is full')
    }
    const result = run()
    const { synchronous } = prepare('PRAGMA synchronous').get() as { synchronous: number }
    withSqliteErrors(() => files.mirror(synchronous >= synchronousFull ? 'synced' : 'unsynced'))
    return result
  })
  const prepareMirrored = connection.prepare.bind(connection)
  connection.prepare = (sql) => {
    if (sql !== 'VACUUM INTO ?') return prepareMirrored(sql)
    const statement = prepare(sql)
    const run = statement.run.bind(statement)
    statement.run = (target: string) => {
      const copy = `${files.realPath}.copy`
      fs.rmSync(copy, { force: true })
      const result = run(copy)
      withSqliteErrors(() => fs.writeFileSync(target, fs.readFileSync(copy)))
      return result
    }
    return statement
  }
}

function wrapCommits(
  connection: SqliteConnection,
  commit: <Result>(run: () => Result, sql: string) => Result,
): void {
  const exec = connection.exec.bind(connection)
  const prepare = connection.prepare.bind(connection)
  connection.exec = (sql) => (changesFiles.test(sql) ? commit(() => exec(sql), sql) : exec(sql))
  connection.prepare = (sql) => {
    const statement = prepare(sql)
    if (!changesFiles.test(sql)) return statement
    const run = statement.run.bind(statement)
    const get = statement.get.bind(statement)
    return Object.assign(statement, { run: () => commit(run, sql), get: () => commit(get, sql) })
  }
}

function withSqliteErrors<Result>(call: () => Result): Result {
  try {
    return call()
  } catch (error) {
    throw isSystemError(error) ? sqliteError('IOERR', 'disk I/O error') : error
  }
}

const sqliteError = (code: string, message: string): Error =>
  Object.assign(new Error(message), { code: `SQLITE_${code}` })
